//! The checks of the provider's response to a login.

use super::mock::{Mock, TOKEN_PREFIX};
use super::profiles::GITLAB;
use super::{Attempt, Member, Settings, start_site};
use crate::web::client::{http, submit};

const SUBJECT: &str = "subject-of-bea";

#[tokio::test]
async fn callback_needs_the_state_the_verifier_and_the_nonce_of_its_own_login() {
    let mock = Mock::start(GITLAB).await;
    mock.set_user(SUBJECT, "bea", &[]);
    let site = mock.start_site(Settings::default()).await;
    let own = Attempt::start(&site).await;
    let other = Attempt::start(&site).await;
    let with_other = |field: &str| {
        let mut request = own.request();
        request.insert(field.to_owned(), other.request()[field].clone());
        mock.authorize(&request, SUBJECT)
    };
    let valid = mock.authorize(&own.request(), SUBJECT);
    for (query, status) in [
        (with_other("state"), 400),
        (format!("{valid}&iss=https://other.example"), 400),
        (with_other("code_challenge"), 403),
        (with_other("nonce"), 502),
        (valid, 303),
    ] {
        let response = own.finish(&site, &query, "192.0.2.1").await;
        assert_eq!(response.status, status, "{query}: {response:?}");
    }
}

#[tokio::test]
async fn provider_that_states_another_issuer_is_refused() {
    let mock = Mock::start(GITLAB).await;
    let site = start_site(&format!("{}/other", mock.issuer), &mock.certificate, Settings::default()).await;
    assert_eq!(http(site.addr, "GET /oidc/login", &[], "").await.status, 502);
    site.node().wait_for_log("issuer is https://localhost").await;
}

#[tokio::test]
async fn account_page_escapes_its_text_and_no_secret_is_stored_or_logged() {
    let mock = Mock::start(GITLAB).await;
    mock.set_user(SUBJECT, "bea", &["<i>sre"]);
    let site = mock.start_site(Settings::default()).await;
    let Member { cookie, app_password, .. } = mock.member(&site, SUBJECT).await;
    let page = submit(site.addr, "/account", &cookie, "label=%3Cb%3Ephone").await.body;
    assert!(
        page.contains(";sre") && page.contains(";phone") && !page.contains("<i>") && !page.contains("<b>"),
        "{page}"
    );

    let stored = ["rooms.db", "rooms.db-wal"].map(|name| std::fs::read(site.dir.path().join(name)).unwrap()).concat();
    let stored = String::from_utf8_lossy(&stored);
    let log = site.node().log();
    assert!(stored.contains(SUBJECT));
    for secret in [TOKEN_PREFIX, &app_password, cookie.split_once('=').unwrap().1] {
        assert!(!stored.contains(secret) && !log.contains(secret), "{secret}");
    }
}

#[tokio::test]
async fn failed_callbacks_are_rate_limited_for_each_address() {
    let mock = Mock::start(GITLAB).await;
    mock.set_user(SUBJECT, "bea", &[]);
    let clients = "proxy: {trustedNetworks: [127.0.0.0/8]}, limits: {loginFailuresPerMinute: 1}";
    let site = mock.start_site(Settings { clients, ..Settings::default() }).await;
    let attempt = Attempt::start(&site).await;
    let query = || mock.authorize(&attempt.request(), SUBJECT);
    let mut statuses = Vec::new();
    for _ in 0..5 {
        statuses.push(attempt.finish(&site, &format!("{}x", query()), "192.0.2.1").await.status);
    }
    assert!(statuses[0] == 403 && statuses.contains(&429), "{statuses:?}");
    for _ in 0..3 {
        let response = attempt.finish(&site, &query(), "192.0.2.2").await;
        assert_eq!(response.status, 303, "successful logins do not count: {response:?}");
    }
}
