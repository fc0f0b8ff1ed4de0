//! Static files: those of the pages, which are part of the binary, and the web client, which is installed beside it.

use std::io::Read;
use std::path::{Path, PathBuf};

use axum::Extension;
use axum::extract::{self, Request};
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_MODIFIED_SINCE,
    IF_NONE_MATCH, VARY,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use data_encoding::BASE64URL_NOPAD;
use flate2::Compression;
use flate2::read::GzEncoder;
use sha2::{Digest, Sha256};
use tower_http::services::ServeDir;

use crate::headers;
use crate::response::Refusal;
use crate::site::CurrentSite;

/// The advice for a node that lacks the web client.
pub const HOW_TO_INSTALL: &str = "run `make web-client` in Warren's source directory, which needs npm, or set \
     --web-client to the directory that `packages/web-client DIR` has filled";

/// The places of the web client relative to the directory of the binary: in the image and the Debian package, in the
/// release archive, and in Cargo's target directory.
const DEFAULT_DIRECTORIES: [&str; 3] = ["../share/warren/web-client", "share/warren/web-client", "../web-client"];

/// Browsers keep the files, but ask whether they have changed.
const REVALIDATE: &str = "no-cache";
/// For the icons, which a browser would revalidate five times during one visit.
const ONE_DAY: &str = "public, max-age=86400";
/// For the files in `assets/`, whose names contain a hash of their content.
const IMMUTABLE: &str = "public, max-age=31536000, immutable";

/// The content security policy of the web client's page and of its service worker.
const CLIENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
     img-src 'self' data: blob:; manifest-src 'self'; worker-src 'self'; form-action 'self'; base-uri 'none'; \
     frame-ancestors 'none'";
/// For the files that are neither a page nor a worker. A first visit pays for the header with each of them.
const RESOURCE_POLICY: &str = "default-src 'none'";

pub(super) async fn builtin(
    extract::Path(name): extract::Path<String>,
    request: HeaderMap,
) -> Result<Response, Refusal> {
    let (content_type, body): (_, &[u8]) = match name.as_str() {
        "account.js" => ("text/javascript; charset=utf-8", include_bytes!("static/account.js")),
        "admin.css" => ("text/css; charset=utf-8", include_bytes!("static/admin.css")),
        "admin.js" => ("text/javascript; charset=utf-8", include_bytes!("static/admin.js")),
        "icon.svg" => ("image/svg+xml", include_bytes!("static/icon.svg")),
        "icon-192.png" => ("image/png", include_bytes!("static/icon-192.png")),
        "login.js" => ("text/javascript; charset=utf-8", include_bytes!("static/login.js")),
        "pages.css" => ("text/css; charset=utf-8", include_bytes!("static/pages.css")),
        "times.js" => ("text/javascript; charset=utf-8", include_bytes!("static/times.js")),
        _ => return Err(Refusal::not_found()),
    };
    let etag = format!("W/\"{}\"", BASE64URL_NOPAD.encode(&Sha256::digest(body)[..12]));
    let lifetime = if name.starts_with("icon") { ONE_DAY } else { REVALIDATE };
    let headers = [
        (ETAG, etag.as_str()),
        (CACHE_CONTROL, lifetime),
        (VARY, "accept-encoding"),
        (CONTENT_SECURITY_POLICY, RESOURCE_POLICY),
    ];
    if headers::lists(headers::text(&request, IF_NONE_MATCH), &etag) {
        return Ok((StatusCode::NOT_MODIFIED, headers).into_response());
    }
    let encodings = headers::text(&request, ACCEPT_ENCODING);
    let mut compressed = Vec::new();
    if encodings.split(',').any(|encoding| encoding.trim() == "gzip")
        && GzEncoder::new(body, Compression::default()).read_to_end(&mut compressed).is_ok()
    {
        return Ok((headers, [(CONTENT_TYPE, content_type), (CONTENT_ENCODING, "gzip")], compressed).into_response());
    }
    Ok((headers, [(CONTENT_TYPE, content_type)], body).into_response())
}

pub(super) async fn web_client(Extension(site): CurrentSite, request: Request) -> Result<Response, Refusal> {
    site.services().web_client.serve(request).await
}

/// The installed web client.
#[derive(Debug)]
pub struct WebClient {
    directories: Vec<PathBuf>,
}

impl WebClient {
    /// Uses `directory`, or else the default places.
    pub fn new(directory: Option<&Path>) -> Self {
        let directories = directory.map_or_else(
            || {
                let binary = std::env::current_exe().unwrap_or_else(|_| "/usr/bin/muc-node".into());
                DEFAULT_DIRECTORIES.iter().map(|relative| binary.with_file_name(relative)).collect()
            },
            |directory| vec![directory.to_owned()],
        );
        Self { directories }
    }

    /// The directory is looked up again each time, so that the client can be installed while the node runs. The
    /// service worker identifies it, because any other web application has an `index.html` too.
    fn directory(&self) -> Option<&PathBuf> {
        self.directories.iter().find(|directory| directory.join("sw.js").is_file())
    }

    /// Whether one of the directories has the web client.
    pub fn is_installed(&self) -> bool {
        self.directory().is_some()
    }

    /// The request's path is relative to the directory. Hidden files are not served.
    pub(super) async fn serve(&self, mut request: Request) -> Result<Response, Refusal> {
        let directory = self.directory().ok_or_else(Refusal::not_found)?;
        if request.uri().path().contains("/.") || request.uri().path().contains('%') {
            return Err(Refusal::not_found());
        }
        let is_asset = request.uri().path().starts_with("/assets/");
        let (caching, policy) = if is_asset { (IMMUTABLE, RESOURCE_POLICY) } else { (REVALIDATE, CLIENT_POLICY) };
        let scope = (request.uri().path() == "/sw.js").then_some([("service-worker-allowed", "/")]);
        // The validators derive from a file's size and time. Both can be equal in two reproducible builds, and a browser
        // would then keep a page whose assets no longer exist.
        request.headers_mut().remove(IF_NONE_MATCH);
        request.headers_mut().remove(IF_MODIFIED_SINCE);
        let headers = [(CACHE_CONTROL, caching), (VARY, "accept-encoding"), (CONTENT_SECURITY_POLICY, policy)];
        let mut files =
            ServeDir::new(directory).precompressed_br().precompressed_gzip().append_index_html_on_directories(false);
        match files.try_call(request).await {
            Ok(file) if file.status() != StatusCode::NOT_FOUND => Ok((headers, scope, file).into_response()),
            _ => Err(Refusal::not_found()),
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[tokio::test]
    async fn only_visible_files_inside_the_directory_are_served() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("client");
        std::fs::create_dir_all(directory.join("images")).unwrap();
        let client = WebClient::new(Some(&directory));
        std::fs::write(directory.join("index.html"), "another application").unwrap();
        assert!(!client.is_installed());
        for name in ["sw.js", "sw.js.gz", ".hidden", "../secret"] {
            std::fs::write(directory.join(name), name).unwrap();
        }

        let absolute = format!("/{}/secret", root.path().display());
        let refused = ["/../secret", &absolute, "/%2e%2e/secret", "/.hidden", "/%2ehidden", "/images", "/absent"];
        for path in refused.into_iter().chain(["/sw.js/x", &format!("/{}", "x".repeat(300))]) {
            let response = client.serve(Request::get(path).body(Body::empty()).unwrap()).await;
            assert_eq!(response.unwrap_err().status, StatusCode::NOT_FOUND, "{path}");
        }
        let script = Request::get("/sw.js").header(ACCEPT_ENCODING, "gzip").body(Body::empty()).unwrap();
        assert_eq!(client.serve(script).await.unwrap().headers()[CONTENT_ENCODING], "gzip");
    }
}
