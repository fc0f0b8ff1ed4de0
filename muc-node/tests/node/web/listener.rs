//! Sessions, guest links, the checks of `Host` and `Origin`, limits, discovery and HTTPS.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::{SinkExt, StreamExt};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_tungstenite::tungstenite::Message;
use warren_testkit::peers::{Ca, Port};

use super::client::{connect_session, exchange, http, submit, websocket};
use super::site::{ROOM, WebSite};
use crate::common::{TIMEOUT, run};

#[tokio::test]
async fn session_starts_with_the_right_password_and_ends_at_logout() {
    let site = WebSite::on_loopback("").await;
    let refused = submit(site.addr, "/login", "", "username=ann&password=wrong").await;
    assert!(refused.status == 403 && refused.body.contains("role=\"alert\""), "{refused:?}");
    assert_eq!(submit(site.addr, "/guest", "", "nick=Eve").await.status, 403);
    assert_eq!(http(site.addr, "GET /chat", &[], "").await.header("location"), "/");

    let cookie = site.log_in().await;
    let mut xmpp = connect_session(site.addr, &cookie).await;
    assert!(http(site.addr, "GET /account", &[("Cookie", &cookie)], "").await.body.contains("ann@example.test"));
    assert_eq!(submit(site.addr, "/logout", &cookie, "").await.status, 303);
    xmpp.skip_to("not-authorized").await;
    assert_eq!(http(site.addr, "GET /session", &[("Cookie", &cookie)], "").await.status, 401);
    assert!(!site.node().log().contains(cookie.split_once('=').unwrap().1));
}

#[tokio::test]
async fn login_returns_to_the_requested_message() {
    let site = WebSite::on_loopback("").await;
    for (link, location) in [("%23ops%2F1", "/chat#ops/1"), ("%2F..%2Faccount", "/chat"), ("%23a%0Ab", "/chat")] {
        let response =
            submit(site.addr, "/login", &format!("warren-link={link}"), "username=ann&password=correct-horse").await;
        assert_eq!(response.header("location"), location);
    }
    let cookies = "other-application=Köln; warren-link=%23ops";
    let response = submit(site.addr, "/login", cookies, "username=ann&password=correct-horse").await;
    assert_eq!(response.header("location"), "/chat#ops");
}

#[tokio::test]
async fn other_websites_can_neither_connect_nor_submit_forms() {
    let site = WebSite::on_loopback("allowedOrigins: ['https://app.example.test', 'capacitor://localhost']").await;
    let own = format!("http://localhost:{}", site.addr.port());
    for (origin, refusal) in [
        (&*own, None),
        ("https://app.example.test", None),
        ("capacitor://localhost", None),
        ("http://localhost:1", Some(403)),
        ("null", Some(403)),
    ] {
        assert_eq!(websocket(site.addr, Some(origin)).await.err(), refusal, "{origin}");
    }
    let cookie = site.log_in().await;
    for origin in [&[("Origin", "https://app.example.test")][..], &[]] {
        let headers = [origin, &[("Cookie", &cookie)]].concat();
        assert_eq!(http(site.addr, "POST /logout", &headers, "").await.status, 403);
    }
    for request in ["GET /", "GET /session", "GET /xmpp-websocket", "GET /.well-known/host-meta"] {
        let rebound = http(site.addr, request, &[("Host", "rebound.example"), ("Cookie", &cookie)], "").await;
        assert_eq!(rebound.status, 421, "{request}");
    }
    let page = http(site.addr, "GET /", &[], "").await;
    assert!(page.header("content-security-policy").starts_with("default-src 'none'"));
}

#[tokio::test]
async fn static_files_and_errors_have_the_security_headers() {
    let site = WebSite::start("publicUrl: 'http://localhost:PORT'", &[]).await;
    let path = "GET /static/login.js";
    let file = http(site.addr, path, &[], "").await;
    assert!(file.header("content-type").starts_with("text/javascript"), "{file:?}");
    assert_eq!([file.header("cache-control"), file.header("x-content-type-options")], ["no-cache", "nosniff"]);
    assert_eq!(http(site.addr, path, &[("If-None-Match", file.header("etag"))], "").await.status, 304);
    assert_eq!(http(site.addr, path, &[("Host", "rebound.example")], "").await.status, 421);
    for path in ["GET /absent", "GET /logout", "GET /client/absent", "GET /static/absent", "POST /hooks/ops"] {
        let missing = http(site.addr, path, &[], "").await;
        assert_eq!((missing.status, missing.header("cache-control")), (404, "no-store"), "{path}");
    }
    assert_eq!(http(site.addr, "GET /absent", &[("Host", "rebound.example")], "").await.status, 421);
}

#[tokio::test]
async fn web_client_is_compressed_and_only_its_hashed_files_are_immutable() {
    let client = tempfile::tempdir().unwrap();
    std::fs::create_dir(client.path().join("assets")).unwrap();
    for name in ["index.html", "sw.js", "manifest.webmanifest", "assets/a.js", "assets/a.js.gz", "assets/a.js.br"] {
        std::fs::write(client.path().join(name), name).unwrap();
    }
    let flag = format!("--web-client={}", client.path().display());
    let site = WebSite::start("publicUrl: 'http://localhost:PORT'", &[&flag]).await;
    let page = site.get("/chat", &site.log_in().await).await;
    assert_eq!([&page.body, page.header("cache-control")], ["index.html", "no-cache"]);
    let policy = page.header("content-security-policy");
    assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    let cached = [("If-None-Match", page.header("etag"))];
    assert_eq!(http(site.addr, "GET /client/index.html", &cached, "").await.status, 200);

    let worker = site.get("/client/sw.js", "").await;
    assert_eq!([worker.header("service-worker-allowed"), worker.header("content-security-policy")], ["/", policy]);
    assert_eq!(site.get("/client/manifest.webmanifest", "").await.header("content-type"), "application/manifest+json");
    for (accepted, file) in [("identity", "assets/a.js"), ("gzip", "assets/a.js.gz"), ("gzip, br", "assets/a.js.br")] {
        let script = http(site.addr, "GET /client/assets/a.js", &[("Accept-Encoding", accepted)], "").await;
        assert_eq!([&script.body, script.header("vary")], [file, "accept-encoding"]);
        assert!(script.header("cache-control").ends_with("immutable"));
    }
    assert_eq!(site.get("/client/assets/b.js", "").await.header("cache-control"), "no-store");
    assert_eq!(worker.header("x-content-type-options"), "nosniff");
    assert_eq!(http(site.addr, "GET /client/sw.js", &[("Host", "rebound.example")], "").await.status, 421);
}

#[tokio::test]
async fn oversized_headers_and_forms_are_refused() {
    let site = WebSite::on_loopback("").await;
    assert_eq!(http(site.addr, "GET /", &[("Cookie", &"x".repeat(33 << 10))], "").await.status, 431);
    assert_eq!(submit(site.addr, "/login", "", &"x".repeat(9 << 10)).await.status, 413);
}

#[tokio::test]
async fn websocket_pings_count_as_input_before_login() {
    let site = WebSite::on_loopback("").await;
    let mut socket = websocket(site.addr, None).await.unwrap();
    for _ in 0..520 {
        socket.feed(Message::Ping(vec![0; 125].into())).await.unwrap();
    }
    socket.flush().await.unwrap();
    let texts = socket.filter_map(async |message| message.ok()?.into_text().ok());
    let texts: Vec<_> = timeout(TIMEOUT, texts.collect()).await.expect("the node closes the connection");
    assert!(texts.iter().any(|text| text.contains("too much input before authentication")), "{:?}", texts.last());
}

#[tokio::test]
async fn node_without_the_web_client_says_how_to_get_it() {
    let site = WebSite::start("publicUrl: 'http://localhost:PORT'", &["--web-client=/nonexistent"]).await;
    let page = http(site.addr, "GET /chat", &[("Cookie", &site.log_in().await)], "").await;
    assert!(page.status == 503 && page.body.contains("make web-client"), "{page:?}");
    site.node().wait_for_log("the web client is not installed").await;
}

#[tokio::test]
async fn guest_link_admits_a_guest_to_its_room() {
    let site = WebSite::on_loopback("guests: Invited").await;
    let created = run(&["guest-link", "create", ROOM, "--socket", "admin.sock"], site.dir.path()).await;
    let path = &created.out[created.out.find("/invite/").unwrap_or_else(|| panic!("{}{}", created.out, created.err))..];
    let path = path.split_whitespace().next().unwrap();
    assert!(http(site.addr, &format!("GET {path}"), &[], "").await.body.contains(ROOM));
    assert_eq!(http(site.addr, &format!("GET {path}x"), &[], "").await.status, 404);

    let joined = submit(site.addr, path, "", "nick=Gus").await;
    let session = http(site.addr, "GET /session", &[("Cookie", joined.cookie())], "").await.json();
    assert_eq!((&session["nick"], &session["invitedTo"]), (&"Gus".into(), &ROOM.into()));
    connect_session(site.addr, joined.cookie()).await.join(ROOM, "Gus").await.unwrap();
    let again = http(site.addr, &format!("GET {path}"), &[("Cookie", joined.cookie())], "").await;
    assert_eq!(again.header("location"), "/chat");
}

#[tokio::test]
async fn https_listener_serves_discovery_for_the_users_domain() {
    let (dir, https) = (tempfile::tempdir().unwrap(), Port::reserve().unwrap());
    let ca = Ca::new(dir.path()).unwrap();
    let pem = ca.issue(&["example.test"]).unwrap();
    let flags = [
        format!("--https={}", https.addr()),
        format!("--c2s-cert={}", pem.display()),
        format!("--c2s-key={}", pem.display()),
    ];
    let _site = WebSite::start("publicUrl: 'https://chat.example.test'", &flags.each_ref().map(String::as_str)).await;

    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(warren_tls::roots(ca.pem().as_bytes()).unwrap())
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    for path in ["GET /.well-known/host-meta", "GET /.well-known/host-meta.json"] {
        let socket = TcpStream::connect(https.addr()).await.unwrap();
        let tls = connector.connect("example.test".try_into().unwrap(), socket).await.unwrap();
        let response = exchange(tls, https.addr(), path, &[("Host", "example.test")], "").await;
        assert!(response.body.contains("wss://chat.example.test/xmpp-websocket"), "{response:?}");
        assert_eq!(response.header("access-control-allow-origin"), "*");
        assert!(response.header("strict-transport-security").starts_with("max-age="));
    }
}

#[tokio::test]
async fn plain_request_to_the_https_port_is_redirected_and_hsts_ends_before_the_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let https = Port::reserve().unwrap();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = rcgen::CertificateParams::new(["example.test".to_owned()]).unwrap();
    params.not_after = (SystemTime::now() + Duration::from_hours(10 * 24)).into();
    let certificate = params.self_signed(&key).unwrap().pem();
    let pem = dir.path().join("site.pem");
    std::fs::write(&pem, format!("{certificate}{}", key.serialize_pem())).unwrap();
    let flags = [
        format!("--https={}", https.addr()),
        format!("--c2s-cert={}", pem.display()),
        format!("--c2s-key={}", pem.display()),
    ];
    let site = WebSite::start("publicUrl: 'https://example.test:5281'", &flags.each_ref().map(String::as_str)).await;
    let host = [("Host", "example.test:5281")];

    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(warren_tls::roots(certificate.as_bytes()).unwrap())
        .with_no_client_auth();
    let socket = TcpStream::connect(https.addr()).await.unwrap();
    let tls = TlsConnector::from(Arc::new(config)).connect("example.test".try_into().unwrap(), socket).await.unwrap();
    let response = exchange(tls, https.addr(), "GET /", &host, "").await;
    let max_age: u64 = response.header("strict-transport-security").strip_prefix("max-age=").unwrap().parse().unwrap();
    assert_eq!(max_age.div_ceil(24 * 3600), 9);
    // The node does not know when the certificate of a proxy expires.
    let proxied = format!("{:?}", http(site.addr, "GET /", &host, "").await);
    assert!(!proxied.contains("strict-transport-security"), "{proxied}");

    let moved = http(https.addr(), "GET /invite/a?b", &[("Host", "other.test")], "").await;
    assert_eq!((moved.status, moved.header("location")), (303, "https://example.test:5281/invite/a?b"));
    let refused = http(https.addr(), "POST /hooks/ops/alerts", &host, "").await;
    assert!(refused.status == 400 && refused.body.contains("https://"), "{refused:?}");
}

#[tokio::test]
async fn remote_client_without_tls_is_refused() {
    let site = WebSite::start("publicUrl: 'http://localhost:PORT', proxy: {trustedNetworks: [127.0.0.0/8]}", &[]).await;
    assert_eq!(http(site.addr, "GET /", &[], "").await.status, 200);
    for request in ["GET /", "GET /absent", "GET /xmpp-websocket", "POST /hooks/ops/alerts", "POST /hooks/ops"] {
        assert_eq!(http(site.addr, request, &[("X-Forwarded-For", "192.0.2.1")], "").await.status, 403, "{request}");
    }
}

#[tokio::test]
async fn load_balancer_that_checks_the_root_by_ip_address_gets_the_readiness() {
    let site = WebSite::start("publicUrl: 'https://chat.example.test'", &[]).await;
    let check = http(site.addr, "GET /", &[("Host", "10.4.0.7:5280"), ("User-Agent", "GoogleHC/1.0")], "").await;
    assert_eq!((check.status, check.body.as_str()), (200, "ready\n"));

    let browser = http(site.addr, "GET /", &[("Host", "10.4.0.7:5280"), ("Accept", "text/html,*/*")], "").await;
    assert!(browser.status == 421 && browser.body.contains("Host header"), "{browser:?}");
    assert_eq!(http(site.addr, "GET /session", &[("Host", "10.4.0.7:5280")], "").await.status, 421);
}

#[tokio::test]
async fn readiness_check_may_start_with_a_proxy_header() {
    let site = WebSite::on_loopback("").await;
    let admin = site.node().wait_for_admin().await;
    for header in [&b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0"[..], b"PROXY TCP4 192.0.2.7 10.0.0.2 50000 9180\r\n", b""] {
        let mut socket = TcpStream::connect(admin).await.unwrap();
        socket.write_all(header).await.unwrap();
        assert_eq!(exchange(socket, admin, "GET /ready", &[], "").await.status, 200, "{header:?}");
    }
    assert_eq!(http(admin, "POST /ready", &[], "").await.status, 405);
}

#[tokio::test]
async fn trace_log_omits_the_content_of_websocket_messages() {
    let clients = "publicUrl: 'http://localhost:PORT', requireTls: false";
    let site = WebSite::start(clients, &["--log=info,tungstenite=trace"]).await;
    site.occupant().await;
    let log = site.node().log();
    assert!(!log.contains("Received message") && !log.contains("received frame"), "{log}");
}
