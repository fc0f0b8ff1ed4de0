//! The way to the provider, and what the status says about a wrong configuration.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use data_encoding::BASE64;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use warren_testkit::site::{SERVICE_FILE, Site, manifest};

use super::mock::Mock;
use super::profiles::{ENTRA, Profile};
use super::{Settings, await_problem, start_site};

#[tokio::test]
async fn status_names_a_wrong_secret_before_any_login() {
    let mock = Mock::start(Profile { wrong_secret: "unauthorized_client", ..ENTRA }).await;
    let site = mock.start_site(Settings { secret: Some("wrong"), ..Settings::default() }).await;
    assert!(await_problem(&site, "LoginProviderFailing").await.contains("unauthorized_client"));
}

#[tokio::test]
async fn status_names_a_wrong_scope_or_claim_after_a_login() {
    let mock = Mock::start(ENTRA).await;
    mock.set_user("1", "bea", &[]);
    for (oidc, cause) in [("scopes: [profile, teams]", "invalid_scope"), ("usernameClaim: login", "no claim login")] {
        let site = mock.start_site(Settings { oidc, ..Settings::default() }).await;
        assert_eq!(mock.log_in(&site, "1").await.status, 403);
        let status = await_problem(&site, "LoginsRefused").await;
        assert!(status.split_whitespace().collect::<Vec<_>>().join(" ").contains(cause), "{status}");
    }
}

#[tokio::test]
async fn self_signed_certificate_is_trusted_only_if_it_is_configured_and_names_the_host() {
    let mock = Mock::with_ca_certificate(ENTRA).await;
    mock.set_user("1", "bea", &[]);
    mock.member(&mock.start_site(Settings::default()).await, "1").await;

    let other = Mock::with_ca_certificate(ENTRA).await;
    let by_address = format!("https://{}", mock.addr);
    for (issuer, certificate) in [(&mock.issuer, &other.certificate), (&by_address, &mock.certificate)] {
        let site = start_site(issuer, certificate, Settings::default()).await;
        let status = await_problem(&site, "LoginProviderFailing").await;
        assert!(status.contains("certificate"), "{status}");
    }
}

/// Starts a proxy that needs the credentials `user:password`, and tunnels only to `target`. Returns its URL and the
/// number of tunnels.
async fn start_proxy(target: SocketAddr) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://user:password@{}", listener.local_addr().unwrap());
    let tunnels = Arc::new(AtomicUsize::new(0));
    let counter = tunnels.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let mut client = BufReader::new(client);
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await.unwrap() > 0 {}
            assert!(head.starts_with(&format!("CONNECT localhost:{} ", target.port())), "{head}");
            assert!(head.contains(&BASE64.encode(b"user:password")), "{head}");
            counter.fetch_add(1, Ordering::Relaxed);
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut server = TcpStream::connect(target).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    (url, tunnels)
}

#[tokio::test]
async fn requests_go_through_https_proxy_unless_no_proxy_lists_the_host() {
    let mock = Mock::start(ENTRA).await;
    mock.set_user("1", "bea", &[]);
    for (no_proxy, uses_proxy) in [("other.test", true), ("localhost", false)] {
        let (url, tunnels) = start_proxy(mock.addr).await;
        let env = &[("HTTPS_PROXY", url.as_str()), ("NO_PROXY", no_proxy)];
        mock.member(&mock.start_site(Settings { env, ..Settings::default() }).await, "1").await;
        assert_eq!(tunnels.load(Ordering::Relaxed) > 0, uses_proxy, "NO_PROXY={no_proxy}");
    }
}

#[tokio::test]
async fn check_refuses_a_public_provider_until_the_manifest_chooses() {
    let site = Site::empty("example.test").await;
    // `check` contacts no provider.
    let check = async |issuer: &str, more: &str| {
        let spec = format!(
            "domain: rooms.example.test, homeDomains: [example.test], clients: {{domain: example.test, \
             publicUrl: 'https://chat.example.test', oidc: {{issuer: '{issuer}', clientId: chat, {more}}}}}"
        );
        site.write(SERVICE_FILE, &manifest("MucService", "chat", &spec));
        site.run("check manifests").await
    };
    for (issuer, more, is_refused) in [
        ("https://accounts.google.com", "", true),
        ("https://GitLab.com:443/", "", true),
        ("https://login.microsoftonline.com/consumers/v2.0", "", true),
        ("https://accounts.google.com", "requiredClaims: {email_verified: 'true'}", true),
        ("https://accounts.google.com", "requiredClaims: {hd: example.test}", false),
        ("https://gitlab.com", "allowedGroups: [acme]", false),
        ("https://gitlab.com", "admitAnyone: true", false),
        ("https://gitlab.com.example.test", "", false),
        ("https://login.microsoftonline.com/a-tenant/v2.0", "", false),
    ] {
        let output = check(issuer, more).await;
        let text = output.out + &output.err;
        assert_eq!(
            (output.code != 0, text.contains("admitAnyone")),
            (is_refused, is_refused),
            "{issuer} {more}: {text}"
        );
    }
}
