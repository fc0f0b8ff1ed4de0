//! Company login against a mock of the providers that the tests cannot run, and against a real Keycloak.

mod admin;
mod callback;
mod equal_sites;
mod mock;
mod profiles;
mod providers;
mod refresh;
mod setup;

mod system {
    mod keycloak;
}

use serde_json::json;
use url::Url;

use self::mock::{CLIENT_SECRET, Fields, Mock};
use super::client::{Response, connect_as, http, submit};
use super::site::WebSite;
use crate::common::eventually;
use warren_testkit::direct::DirectClient;

/// The settings of a site, as entries of maps in YAML's flow style.
#[derive(Clone, Copy, Default)]
struct Settings<'a> {
    /// Further entries of `spec.clients.oidc`.
    oidc: &'a str,
    /// Further entries of `spec.clients`.
    clients: &'a str,
    /// Replaces the right client secret.
    secret: Option<&'a str>,
    /// The node's environment variables.
    env: &'a [(&'static str, &'a str)],
}

/// Starts a site that refreshes every second, and trusts `certificate` (PEM) for the provider.
async fn start_site(issuer: &str, certificate: &str, settings: Settings<'_>) -> WebSite {
    let Settings { oidc, clients, secret, env } = settings;
    let clients = format!(
        "publicUrl: 'http://localhost:PORT', requireTls: false, oidc: {{issuer: '{issuer}', clientId: chat, \
         clientSecretRef: {{name: oidc, key: secret}}, caSecretRef: {{name: oidc, key: ca}}, refreshInterval: 1s, \
         {oidc}}}, {clients}"
    );
    let values = json!({"secret": secret.unwrap_or(CLIENT_SECRET), "ca": certificate});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "oidc"}, "stringData": values});
    // A proxy in the environment of the tests must not be used.
    let env = [&[("HTTPS_PROXY", ""), ("ALL_PROXY", ""), ("NO_PROXY", "")][..], env].concat();
    WebSite::start_with(None, &clients, &[], &secret.to_string(), &env).await
}

/// A login that a browser has started.
struct Attempt {
    cookie: String,
    /// The authorization request.
    url: Url,
}

impl Attempt {
    async fn start(site: &WebSite) -> Self {
        Self::of(&http(site.addr, "GET /oidc/login", &[], "").await)
    }

    fn of(redirect: &Response) -> Self {
        Self { cookie: redirect.cookie().to_owned(), url: Url::parse(redirect.header("location")).unwrap() }
    }

    fn request(&self) -> Fields {
        self.url.query_pairs().into_owned().collect()
    }

    /// Requests the redirect URI for the client at the address `from`.
    async fn finish(&self, site: &WebSite, query: &str, from: &str) -> Response {
        let headers = [("Cookie", self.cookie.as_str()), ("X-Forwarded-For", from)];
        http(site.addr, &format!("GET /oidc/callback?{query}"), &headers, "").await
    }
}

/// Follows the redirects of a login, and returns the site's last response. `authorize` plays the provider.
async fn follow_login(site: &WebSite, authorize: impl AsyncFn(&Attempt) -> String) -> Response {
    let mut attempt = Attempt::start(site).await;
    for _ in 0..3 {
        let response = attempt.finish(site, &authorize(&attempt).await, "192.0.2.1").await;
        if response.status != 303 || response.header("location").starts_with('/') {
            return response;
        }
        attempt = Attempt::of(&response);
    }
    panic!("the login never ends:\n{}", site.node().log());
}

/// A user who has logged in with a browser, and created an app password.
struct Member {
    jid: String,
    cookie: String,
    app_password: String,
}

impl Member {
    async fn of(site: &WebSite, login: &Response) -> Self {
        assert_eq!(login.status, 303, "{login:?}\n{}", site.node().log());
        let cookie = login.cookie().to_owned();
        let session = http(site.addr, "GET /session", &[("Cookie", &cookie)], "").await.json();
        let page = submit(site.addr, "/account", &cookie, "label=laptop").await.body;
        let app_password = page.split("app-password\">").nth(1).unwrap().split('<').next().unwrap().to_owned();
        Self { jid: session["jid"].as_str().unwrap().to_owned(), cookie, app_password }
    }

    /// Logs in with the app password.
    async fn connect(&self, site: &WebSite) -> Option<DirectClient> {
        connect_as(site.addr, &self.jid, &self.app_password).await
    }

    async fn await_access(&self, site: &WebSite) {
        eventually("the return of access", async || self.connect(site).await.is_some()).await;
    }

    async fn account_page(&self, site: &WebSite) -> String {
        http(site.addr, "GET /account", &[("Cookie", &self.cookie)], "").await.body
    }

    async fn await_group(&self, site: &WebSite, group: &str) {
        eventually(group, async || self.account_page(site).await.contains(group)).await;
    }
}

impl Mock {
    async fn start_site(&self, settings: Settings<'_>) -> WebSite {
        start_site(&self.issuer, &self.certificate, settings).await
    }

    async fn log_in(&self, site: &WebSite, subject: &str) -> Response {
        follow_login(site, async |attempt| self.authorize(&attempt.request(), subject)).await
    }

    async fn member(&self, site: &WebSite, subject: &str) -> Member {
        Member::of(site, &self.log_in(site, subject).await).await
    }

    /// Waits until a refresh that starts after this call has been stored.
    async fn await_refresh(&self) {
        let before = self.state().refreshes;
        eventually("a refresh", async || self.state().refreshes >= before + 2).await;
    }
}

/// Runs an administration command, and returns all its output.
async fn command(site: &WebSite, args: &[&str]) -> String {
    let output = site.run_args(args).await;
    output.out + &output.err
}

/// Waits until the status lists the problem `reason`, and returns the status.
async fn await_problem(site: &WebSite, reason: &str) -> String {
    site.wait_for_finding("status", reason).await
}

async fn await_recovery(site: &WebSite, reason: &str) {
    eventually("the end of the problem", async || !command(site, &["status"]).await.contains(reason)).await;
}
