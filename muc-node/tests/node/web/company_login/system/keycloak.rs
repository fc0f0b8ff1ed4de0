//! Company login against a real Keycloak. `make keycloak` installs it and runs this test. The steps share one server,
//! because starting it takes a minute of CPU time.

use std::ffi::OsString;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::sleep;
use warren_testkit::peers::child::Program;
use warren_testkit::peers::{Ca, Child, Port};

use crate::web::client::Response;
use crate::web::company_login::mock::CLIENT_SECRET;
use crate::web::company_login::{
    Attempt, Member, Settings, await_problem, await_recovery, command, follow_login, start_site,
};
use crate::web::site::WebSite;

const START_TIMEOUT: Duration = Duration::from_mins(10);
const PASSWORD: &str = "correct-horse";

/// A server on loopback with the realm `staff`, which it keeps in memory.
struct Keycloak {
    process: Child,
    ca: Ca,
    port: Port,
    dir: TempDir,
}

impl Keycloak {
    async fn start() -> Self {
        let home = std::env::var("KEYCLOAK_HOME").expect("KEYCLOAK_HOME is not set: run `make keycloak`");
        let dir = tempfile::tempdir().unwrap();
        let ca = Ca::new(dir.path()).unwrap();
        let pem = ca.issue(&["localhost"]).unwrap().display().to_string();
        let port = Port::reserve().unwrap();
        // `kc.sh` would run Java as its child, which the signals of this test would not reach.
        let args = [
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-Djava.util.logging.manager=org.jboss.logmanager.LogManager",
            "-Djava.util.concurrent.ForkJoinPool.common.threadFactory=io.quarkus.bootstrap.forkjoin.QuarkusForkJoinWorkerThreadFactory",
            "-Dkc.config.built=true",
            &format!("-Dkc.home.dir={home}"),
            &format!("-Djboss.server.config.dir={home}/conf"),
            &format!("--class-path={home}/lib/quarkus-run.jar"),
            "io.quarkus.bootstrap.runner.QuarkusEntryPoint",
            "start",
            "--optimized",
            "--cache=local",
            "--hostname-strict=false",
            "--http-host=127.0.0.1",
            &format!("--https-port={}", port.number()),
            &format!("--https-certificate-file={pem}"),
            &format!("--https-certificate-key-file={pem}"),
            "--bootstrap-admin-username=admin",
            &format!("--bootstrap-admin-password={PASSWORD}"),
        ]
        .map(OsString::from);
        let program =
            Program { name: "java", packages: "default-jre-headless", args: args.into(), env: vec![], logs: vec![] };
        let mut process = Child::start(program).unwrap();
        let deadline = Instant::now() + START_TIMEOUT;
        while process.line_with("Listening on").is_none() {
            assert!(process.is_alive() && Instant::now() < deadline, "{}", process.report());
            sleep(Duration::from_millis(500)).await;
        }
        let keycloak = Self { process, ca, port, dir };
        keycloak.admin("POST", "", Some(realm())).await;
        keycloak
    }

    fn url(&self, path: &str) -> String {
        format!("https://localhost:{}{path}", self.port.number())
    }

    async fn curl(&self, args: &[&str]) -> String {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--fail-with-body", "--max-time", "120", "--noproxy", "*", "--cacert"]).arg(self.ca.path());
        let output = curl.args(args).current_dir(self.dir.path()).output().await.unwrap();
        let body = String::from_utf8(output.stdout).unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{args:?}: {error}{body}\n{}", self.process.report());
        body
    }

    /// Calls the administration API. `path` follows `/admin/realms`.
    async fn admin(&self, method: &str, path: &str, body: Option<Value>) -> Value {
        let form = format!("grant_type=password&client_id=admin-cli&username=admin&password={PASSWORD}");
        let tokens = self.curl(&["-d", &form, &self.url("/realms/master/protocol/openid-connect/token")]).await;
        let tokens: Value = serde_json::from_str(&tokens).unwrap();
        let authorization = format!("Authorization: Bearer {}", tokens["access_token"].as_str().unwrap());
        let url = self.url(&format!("/admin/realms{path}"));
        let mut args = vec!["-X", method, "-H", &authorization, &url];
        if method == "DELETE" {
            // Keycloak locks sessions optimistically, and responds with 500 if the node refreshes one at this moment.
            args.extend(["--retry", "3"]);
        }
        let body = body.map(|body| body.to_string());
        args.extend(body.iter().flat_map(|body| ["-H", "Content-Type: application/json", "-d", body]));
        serde_json::from_str(&self.curl(&args).await).unwrap_or_default()
    }

    async fn start_site(&self, settings: Settings<'_>) -> WebSite {
        let site = start_site(&self.url("/realms/staff"), self.ca.pem(), settings).await;
        let callback = format!("http://localhost:{}/oidc/callback", site.addr.port());
        self.admin("PUT", "/staff/clients/chat", Some(json!({"clientId": "chat", "redirectUris": [callback]}))).await;
        site
    }

    /// Requests `url` with the cookies of `browser`, and fills in the login form if there is one. Returns the query with
    /// which Keycloak sends the browser back.
    async fn authorize(&self, url: &str, browser: &str, user: &str) -> String {
        let browse = ["-b", browser, "-c", browser, "-o", "page", "-w", "%{redirect_url}"];
        let mut target = self.curl(&[&browse[..], &[url]].concat()).await;
        if target.is_empty() {
            let action = form_action(&self.dir.path().join("page"));
            let form = format!("username={user}&password={PASSWORD}");
            target = self.curl(&[&browse[..], &["-d", &form, &action]].concat()).await;
        }
        let (_, query) = target.split_once("/oidc/callback?").unwrap_or_else(|| panic!("{user} is sent to {target:?}"));
        query.to_owned()
    }

    async fn log_in(&self, site: &WebSite, browser: &str, user: &str) -> Response {
        follow_login(site, async |attempt| self.authorize(attempt.url.as_str(), browser, user).await).await
    }

    async fn member(&self, site: &WebSite, browser: &str, user: &str) -> Member {
        Member::of(site, &self.log_in(site, browser, user).await).await
    }

    async fn count_offline_sessions(&self, user: &str) -> usize {
        self.admin("GET", &format!("/staff/users/{user}/offline-sessions/chat"), None).await.as_array().unwrap().len()
    }
}

fn form_action(page: &Path) -> String {
    let page = std::fs::read_to_string(page).unwrap();
    let (_, rest) = page.split_once(" action=\"").unwrap_or_else(|| panic!("no form: {page}"));
    rest.split('"').next().unwrap().replace("&amp;", "&")
}

fn user(name: &str, groups: &[&str]) -> Value {
    json!({
        "id": name, "username": name, "enabled": true, "groups": groups, "realmRoles": ["offline_access"],
        "email": format!("{name}@example.test"), "firstName": name, "lastName": "Test",
        "credentials": [{"type": "password", "value": PASSWORD}],
    })
}

/// The client has the mapper that docs/company-login.md describes.
fn realm() -> Value {
    let mapper = json!({
        "name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
        "config": {"claim.name": "groups", "full.path": "false", "id.token.claim": "true"},
    });
    json!({
        "realm": "staff",
        "enabled": true,
        "groups": [{"name": "sre"}, {"id": "sales", "name": "sales-team"}],
        "users": [user("bea", &["/sre"]), user("cyd", &["/sre"]), user("eve", &[])],
        "clients": [{"id": "chat", "clientId": "chat", "secret": CLIENT_SECRET, "protocolMappers": [mapper]}],
    })
}

#[tokio::test]
#[ignore = "needs Keycloak: run `make keycloak`"]
async fn site_follows_the_users_of_a_real_keycloak() {
    let keycloak = Keycloak::start().await;
    let site = keycloak.start_site(Settings { oidc: "allowedGroups: [sre]", ..Settings::default() }).await;
    assert_eq!(keycloak.log_in(&site, "eve-laptop", "eve").await.status, 403);
    assert_eq!(keycloak.count_offline_sessions("eve").await, 0);
    let bea = keycloak.member(&site, "bea-laptop", "bea").await;
    assert_eq!(bea.jid, "bea@example.test");

    further_logins_leave_one_working_token(&keycloak, &site, &bea).await;
    outage_ends_no_login(&keycloak, &site, &bea).await;
    disabled_user_is_suspended_until_enabled(&keycloak, &site, &bea).await;
    revoked_token_ends_the_login(&keycloak, &site, &bea).await;
    recreated_user_takes_over_an_unlinked_account(&keycloak, &site).await;
    drop(site);
    status_names_a_wrong_secret_and_scope(&keycloak).await;
}

async fn further_logins_leave_one_working_token(keycloak: &Keycloak, site: &WebSite, bea: &Member) {
    // A login without `offline_access`, as another application makes it, starts a session that later logins share.
    let url = Attempt::start(site).await.url.as_str().replace("+offline_access", "");
    keycloak.authorize(&url, "bea-phone", "bea").await;
    for _ in 0..2 {
        keycloak.member(site, "bea-phone", "bea").await;
        assert_eq!(keycloak.count_offline_sessions("bea").await, 1);
    }
    keycloak.admin("PUT", "/staff/users/bea/groups/sales", None).await;
    bea.await_group(site, "sales-team").await;
}

async fn outage_ends_no_login(keycloak: &Keycloak, site: &WebSite, bea: &Member) {
    keycloak.process.signal("STOP").unwrap();
    await_problem(site, "LoginProviderFailing").await;
    assert!(bea.connect(site).await.is_some());
    keycloak.process.signal("CONT").unwrap();
    await_recovery(site, "LoginProviderFailing").await;
    assert!(bea.account_page(site).await.contains("sales-team"));
}

async fn disabled_user_is_suspended_until_enabled(keycloak: &Keycloak, site: &WebSite, bea: &Member) {
    let mut client = bea.connect(site).await.unwrap();
    keycloak.admin("PUT", "/staff/users/bea", Some(json!({"enabled": false}))).await;
    client.skip_to("not-authorized").await;
    keycloak.admin("PUT", "/staff/users/bea", Some(json!({"enabled": true}))).await;
    bea.await_access(site).await;
}

async fn revoked_token_ends_the_login(keycloak: &Keycloak, site: &WebSite, bea: &Member) {
    let mut client = bea.connect(site).await.unwrap();
    keycloak.admin("DELETE", "/staff/users/bea/consents/chat", None).await;
    client.skip_to("not-authorized").await;
    assert!(bea.connect(site).await.is_none());
    keycloak.member(site, "bea-laptop", "bea").await;
    assert!(bea.connect(site).await.is_some());
}

async fn recreated_user_takes_over_an_unlinked_account(keycloak: &Keycloak, site: &WebSite) {
    keycloak.member(site, "cyd-laptop", "cyd").await;
    keycloak.admin("DELETE", "/staff/users/cyd", None).await;
    let mut recreated = user("cyd", &["/sre"]);
    recreated["id"] = Value::Null;
    keycloak.admin("POST", "/staff/users", Some(recreated)).await;
    assert_eq!(keycloak.log_in(site, "cyd-phone", "cyd").await.status, 409);
    command(site, &["account", "unlink", "cyd"]).await;
    assert_eq!(keycloak.member(site, "cyd-phone", "cyd").await.jid, "cyd@example.test");
}

async fn status_names_a_wrong_secret_and_scope(keycloak: &Keycloak) {
    let site = keycloak.start_site(Settings { secret: Some("wrong"), ..Settings::default() }).await;
    assert!(await_problem(&site, "LoginProviderFailing").await.contains("unauthorized_client"));
    let site = keycloak.start_site(Settings { oidc: "scopes: [profile, teams]", ..Settings::default() }).await;
    assert_eq!(keycloak.log_in(&site, "bea-laptop", "bea").await.status, 403);
    assert!(await_problem(&site, "LoginsRefused").await.contains("invalid_scope"));
}
