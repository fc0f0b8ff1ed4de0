//! When a site uses, retries and revokes refresh tokens.

use std::time::Duration;

use tokio::time::sleep;

use super::mock::{Failure, Mock, failure};
use super::profiles::{ENTRA, GITLAB, Profile, Revocation};
use super::{Settings, await_problem, await_recovery, eventually};
use crate::web::client::submit;

/// GitLab's behaviour with scopes that every release requests correctly.
const REVOKING: Profile = Profile { scopes: ENTRA.scopes, ..GITLAB };

#[tokio::test]
async fn wave_of_rejections_is_reported_and_app_passwords_work_again_after_it() {
    let mock = Mock::start(REVOKING).await;
    let site = mock.start_site(Settings::default()).await;
    let mut members = Vec::new();
    for name in ["bea", "cy", "dan"] {
        mock.set_user(name, name, &[]);
        members.push(mock.member(&site, name).await);
    }
    let mut client = members[0].connect(&site).await.unwrap();
    mock.state().refresh_failure = Some(failure(400, "invalid_grant"));
    client.skip_to("not-authorized").await;
    await_problem(&site, "LoginsRefused").await;

    mock.state().refresh_failure = None;
    for member in members {
        member.await_access(&site).await;
    }
    await_recovery(&site, "LoginsRefused").await;
}

#[tokio::test]
async fn server_error_ends_no_login_and_retry_after_pauses_the_refreshes() {
    let mock = Mock::start(REVOKING).await;
    mock.set_user("1", "bea", &[]);
    let site = mock.start_site(Settings::default()).await;
    let bea = mock.member(&site, "1").await;
    mock.state().refresh_failure = Some(failure(500, "invalid_grant"));
    mock.await_refresh().await;
    assert!(bea.connect(&site).await.is_some());

    mock.state().refresh_failure = Some(Failure { retry_after: Some("600"), ..failure(429, "rate_limited") });
    await_problem(&site, "rate_limited").await;
    let refreshes = mock.state().refreshes;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(mock.state().refreshes, refreshes);
    assert!(bea.connect(&site).await.is_some());
}

#[tokio::test]
async fn token_of_an_account_without_credentials_is_not_used_and_then_revoked() {
    let mock = Mock::start(REVOKING).await;
    mock.set_user("1", "bea", &[]);
    let site = mock.start_site(Settings { oidc: "outageGrace: 8s", ..Settings::default() }).await;
    let login = mock.log_in(&site, "1").await;
    assert_eq!(mock.state().count_refresh_tokens(), 1);
    submit(site.addr, "/logout", login.cookie(), "").await;
    let refreshes = mock.state().refreshes;
    eventually("the revocation", async || mock.state().count_refresh_tokens() == 0).await;
    assert!(mock.state().refreshes <= refreshes + 1, "only a refresh that was in progress may follow the logout");
}

#[tokio::test]
async fn second_login_revokes_the_first_token_and_keeps_a_working_one() {
    for revocation in [Revocation::OneToken, Revocation::AllTokensOfUser] {
        // Without rotation, a refresh that overlaps the second login leaves no further token behind.
        let mock = Mock::start(Profile { revocation, rotates_tokens: false, ..REVOKING }).await;
        mock.set_user("1", "bea", &[]);
        let site = mock.start_site(Settings::default()).await;
        mock.member(&site, "1").await;
        let bea = mock.member(&site, "1").await;
        assert_eq!(mock.state().count_refresh_tokens(), 1);
        mock.await_refresh().await;
        assert!(bea.connect(&site).await.is_some());
    }
}

#[tokio::test]
async fn session_cookie_outlasts_a_grace_period_of_90_days() {
    let mock = Mock::start(REVOKING).await;
    mock.set_user("1", "bea", &[]);
    let site = mock.start_site(Settings { oidc: "outageGrace: 90d", ..Settings::default() }).await;
    let login = mock.log_in(&site, "1").await;
    let cookie = login.header("set-cookie");
    assert!(cookie.contains(&format!("Max-Age={}", (7 + 90) * 24 * 3600 + 1)), "{cookie}");
}
