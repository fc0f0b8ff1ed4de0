//! Uploads (XEP-0363) and downloads, over plain HTTP on loopback.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use image::codecs::jpeg::JpegEncoder;
use image::{Rgb, RgbImage};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use xmpp_parsers::ns;

use super::{DirectClient, DirectConfig};
use crate::peers::Port;
use crate::rng::Rng;

const RESPONSE_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl DirectConfig {
    /// Turns files on, with the HTTP listener at `port`. `entries` are further fields of `spec.files`, in flow style.
    #[must_use]
    pub fn uploads(mut self, port: &Port, entries: &str) -> Self {
        self.args.push(format!("--http={}", port.addr()).into());
        self.clients(&format!("publicUrl: 'http://{}'", port.addr()))
            .service(&format!("files: {{enabled: true, {entries}}}"))
    }
}

/// The URLs of one upload.
#[derive(Debug)]
pub struct Slot {
    /// Accepts the content.
    pub put: String,
    /// Serves the content.
    pub get: String,
}

impl DirectClient {
    /// Asks for a slot. `name` is not escaped. The error of a refusal contains the stanza.
    pub async fn request_slot(&mut self, name: &str, size: usize) -> Result<Slot> {
        self.request_slot_with(&format!("filename='{name}' size='{size}'")).await
    }

    /// Requests a slot with the given attributes.
    pub async fn request_slot_with(&mut self, attributes: &str) -> Result<Slot> {
        let service = format!("upload.{}", self.bare().rsplit('@').next().unwrap_or_default());
        let request = format!("<request xmlns='{}' {attributes}/>", ns::HTTP_UPLOAD);
        let response = self.iq("get", Some(&service), &request).await?;
        let url = |name| {
            let slot = response.get_child("slot", ns::HTTP_UPLOAD);
            let url = slot.and_then(|slot| slot.get_child(name, ns::HTTP_UPLOAD)?.attr("url"));
            url.map(str::to_owned).with_context(|| format!("no slot: {}", String::from(&response)))
        };
        Ok(Slot { put: url("put")?, get: url("get")? })
    }

    /// Uploads a file, and returns its URL.
    pub async fn upload(&mut self, name: &str, content: &[u8]) -> Result<String> {
        let slot = self.request_slot(name, content.len()).await?;
        let response = request("PUT", &slot.put, &[], content).await?;
        ensure!(response.status == 201, "the upload failed with {}: {}", response.status, response.text());
        Ok(slot.get)
    }

    /// Posts an upload in a room, as desktop clients do.
    pub async fn post_file(&mut self, room: &str, url: &str) -> Result<()> {
        let content = format!("<body>{url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>");
        self.send(&format!("<message to='{room}' type='groupchat'>{content}</message>")).await
    }
}

/// An HTTP response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    head: String,
    /// Everything after the headers.
    pub body: Vec<u8>,
}

impl Response {
    /// Reads until the node closes the connection.
    pub async fn read(mut socket: TcpStream) -> Result<Self> {
        let mut bytes = Vec::new();
        // A node that refuses a request before it has read the body resets the connection after its response.
        drop(timeout(RESPONSE_TIMEOUT, socket.read_to_end(&mut bytes)).await.context("the response has not ended")?);
        let end = bytes.windows(4).position(|window| window == b"\r\n\r\n").context("there is no response")?;
        let body = bytes.split_off(end + 4);
        let head = String::from_utf8(bytes)?;
        Ok(Self { status: head.get(9..12).context("there is no status")?.parse()?, head, body })
    }

    /// The value of the header with this lower-case name. It is empty if the header is missing.
    pub fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body as JSON.
    pub fn json(&self) -> Result<Value> {
        serde_json::from_slice(&self.body).with_context(|| format!("status {}: {:.500}", self.status, self.text()))
    }
}

/// Opens a URL as a browser does, so the node responds at once even if the file has not arrived.
pub async fn get(url: &str) -> Result<Response> {
    request("GET", url, &[("Accept", "text/html")], &[]).await
}

/// Polls a URL until it serves its file.
pub async fn download(url: &str, limit: Duration) -> Result<Vec<u8>> {
    poll(url, &[], limit).await
}

async fn poll(url: &str, headers: &[(&str, &str)], limit: Duration) -> Result<Vec<u8>> {
    let deadline = Instant::now() + limit;
    loop {
        let response = request("GET", url, &[headers, &[("Accept", "text/html")]].concat(), &[]).await?;
        if response.status == 200 {
            return Ok(response.body);
        }
        ensure!(Instant::now() < deadline, "{url} still has the status {}: {}", response.status, response.text());
        sleep(POLL_INTERVAL).await;
    }
}

/// The path at which the web client requests the file at `url`, on any site. It keeps the query, and has no signature.
pub fn unsigned_path(url: &str) -> String {
    let rest = url.split_once("/files/").map_or(url, |(_, rest)| rest);
    format!("/files/{}/{}", rest.split('/').next().unwrap_or_default(), rest.rsplit('/').next().unwrap_or_default())
}

/// A browser that is logged in, and requests files as the web client does.
pub struct WebLogin {
    addr: SocketAddr,
    origin: String,
    cookie: String,
}

impl WebLogin {
    /// Logs in at the listener at `addr`, whose public URL is `origin`.
    pub async fn start(addr: SocketAddr, origin: &str, name: &str, password: &str) -> Result<Self> {
        let headers = [("Origin", origin), ("Content-Type", "application/x-www-form-urlencoded")];
        let form = format!("username={name}&password={password}");
        let response = request_at(addr, "POST", &format!("{origin}/login"), &headers, form.as_bytes()).await?;
        ensure!(response.status == 303, "{name} cannot log in at {origin}: {}", response.text());
        let cookie = response.header("set-cookie").split(';').next().unwrap_or_default().to_owned();
        Ok(Self { addr, origin: origin.to_owned(), cookie })
    }

    /// The value of the header `Cookie`.
    pub fn cookie(&self) -> &str {
        &self.cookie
    }

    /// Turns ntfy on at the account page, and returns the topic that the page shows.
    pub async fn create_ntfy_topic(&self) -> Result<String> {
        let url = format!("{}/account", self.origin);
        let form = ("Content-Type", "application/x-www-form-urlencoded");
        let headers = [("Origin", &*self.origin), ("Cookie", &self.cookie), form];
        request_at(self.addr, "POST", &url, &headers, b"ntfy=on").await?;
        let page = request_at(self.addr, "GET", &url, &headers, &[]).await?.text();
        let topic = page.split_once("id=\"ntfy-topic\">").and_then(|(_, rest)| rest.split('<').next());
        Ok(topic.with_context(|| format!("the account page has no topic: {page}"))?.to_owned())
    }

    /// Requests this site's copy of the file at `url`, which may be another site's. It does not wait for the file.
    pub async fn request(&self, method: &str, url: &str) -> Result<Response> {
        let headers = [("Origin", &*self.origin), ("Cookie", &self.cookie), ("Accept", "text/html")];
        request_at(self.addr, method, &format!("{}{}", self.origin, unsigned_path(url)), &headers, &[]).await
    }

    /// Polls until this site serves its copy of the file at `url`.
    pub async fn download(&self, url: &str, limit: Duration) -> Result<Vec<u8>> {
        poll(&format!("{}{}", self.origin, unsigned_path(url)), &[("Cookie", &self.cookie)], limit).await
    }
}

/// Sends a request to the port of `url` on loopback.
pub async fn request(method: &str, url: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Response> {
    let (host, _) = split(url)?;
    let port = host.rsplit_once(':').with_context(|| format!("{url} has no port"))?.1.parse()?;
    let addr = host.parse().unwrap_or(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    request_at(addr, method, url, headers, body).await
}

/// Like [`request`], to the listener at `addr`.
pub async fn request_at(
    addr: SocketAddr,
    method: &str,
    url: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Result<Response> {
    let length = body.len().to_string();
    let mut socket = send_head(addr, method, url, &[headers, &[("Content-Length", &length)]].concat()).await?;
    // The response says why the node has stopped reading.
    drop(socket.write_all(body).await);
    Response::read(socket).await
}

/// Starts a request. The caller frames and sends the body.
pub async fn send_head(addr: SocketAddr, method: &str, url: &str, headers: &[(&str, &str)]) -> Result<TcpStream> {
    let (host, path) = split(url)?;
    let mut head = format!("{method} /{path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n");
    for (name, value) in headers {
        write!(head, "{name}: {value}\r\n")?;
    }
    let mut socket = TcpStream::connect(addr).await.with_context(|| format!("cannot connect to {addr}"))?;
    socket.write_all(format!("{head}\r\n").as_bytes()).await?;
    Ok(socket)
}

fn split(url: &str) -> Result<(&str, &str)> {
    url.split_once("://").and_then(|(_, rest)| rest.split_once('/')).with_context(|| format!("{url:?} is not a URL"))
}

/// Incompressible data.
pub fn noise(length: usize, seed: u64) -> Vec<u8> {
    let mut rng = Rng::new(seed);
    let mut bytes = Vec::with_capacity(length + size_of::<u64>());
    while bytes.len() < length {
        bytes.extend_from_slice(&rng.below(u64::MAX).to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}

/// A JPEG file with gradients, edges and grain.
pub fn photograph(width: u32, height: u32) -> Vec<u8> {
    let mut rng = Rng::new(0);
    let pixels = RgbImage::from_fn(width, height, |x, y| {
        let grain = rng.below(24);
        let channel = |level: u32| u8::try_from(u64::from(level) + grain).unwrap_or(u8::MAX);
        let tile = (x * 23 / width) ^ (y * 17 / height);
        Rgb([channel(x * 220 / width), channel(tile * 7), channel(y * 220 / height)])
    });
    let mut jpeg = Vec::new();
    JpegEncoder::new_with_quality(&mut jpeg, 90).encode_image(&pixels).expect("JPEG allows the dimensions");
    jpeg
}
