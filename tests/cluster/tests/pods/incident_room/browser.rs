//! One person's requests to the pages of a site, with curl.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use tempfile::NamedTempFile;
use tokio::process::Command;

pub struct Browser {
    origin: String,
    ca: PathBuf,
    cookies: NamedTempFile,
}

impl Browser {
    /// Has no login.
    pub fn new(origin: &str, ca: PathBuf) -> Result<Self> {
        Ok(Self { origin: origin.to_owned(), ca, cookies: NamedTempFile::new()? })
    }

    /// Logs in to the site at `origin` through the OpenID provider.
    pub async fn log_in(origin: &str, ca: PathBuf, user: &str) -> Result<Self> {
        let browser = Self::new(origin, ca)?;
        let start = format!("{origin}/oidc/login");
        let options = ["--output", "/dev/null", "--write-out", "%{url_effective}\n%{http_code}"];
        let form = browser.request(&start, &options).await?;
        browser.request(&format!("{form}?user={user}"), &[]).await?;
        Ok(browser)
    }

    pub async fn create_app_password(&self) -> Result<String> {
        self.submit_account_form("label=laptop", "app-password").await
    }

    pub async fn create_ntfy_topic(&self) -> Result<String> {
        self.submit_account_form("ntfy=on", "ntfy-topic").await
    }

    /// Returns the text of the element `id` on the resulting page.
    async fn submit_account_form(&self, form: &str, id: &str) -> Result<String> {
        let origin = format!("Origin: {}", self.origin);
        let page = self.request(&format!("{}/account", self.origin), &["--header", &origin, "--data", form]).await?;
        let text = page.split_once(&format!("id=\"{id}\">")).and_then(|(_, rest)| rest.split('<').next());
        Ok(text.with_context(|| format!("no {id} in {page}"))?.to_owned())
    }

    /// Follows redirects, and returns the body of a successful response.
    pub async fn request(&self, url: &str, options: &[&str]) -> Result<String> {
        let (status, body) = self.exchange(url, options).await?;
        ensure!(status < 400, "{url}: {status} {body}");
        Ok(body)
    }

    /// Follows redirects, and returns the status and the body.
    pub async fn exchange(&self, url: &str, options: &[&str]) -> Result<(u16, String)> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--location", "--noproxy", "*", "--max-time", "60"]);
        curl.args(["--write-out", "\n%{http_code}", "--cacert"]).arg(&self.ca);
        curl.arg("--cookie").arg(self.cookies.path()).arg("--cookie-jar").arg(self.cookies.path());
        let output = curl.args(options).arg(url).kill_on_drop(true).output().await.context("cannot run curl")?;
        ensure!(output.status.success(), "{url}: {}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout)?;
        let (body, status) = text.rsplit_once('\n').context("curl has printed no status")?;
        Ok((status.parse()?, body.to_owned()))
    }
}
