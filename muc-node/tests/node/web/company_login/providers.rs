//! Each provider with the settings of the guide, and the rules for who may log in under which name.

use super::mock::{Mock, failure};
use super::profiles::{self, DEX, ENTRA, GITLAB, GOOGLE, Profile};
use super::{Settings, await_problem, command, eventually};

/// Logs a user in twice, changes the user's groups if the provider has any, and removes the user.
async fn follow_a_user(profile: Profile) {
    let mock = Mock::start(profile).await;
    mock.set_user("1", "bea", &["incident-team"]);
    let site = mock.start_site(Settings { oidc: profile.settings, ..Settings::default() }).await;
    mock.member(&site, "1").await;
    let bea = mock.member(&site, "1").await;
    assert_eq!(bea.jid, "bea@example.test");
    assert_eq!(mock.state().consents, 1, "only the first login asks for consent");
    let mut client = bea.connect(&site).await.unwrap();
    mock.await_refresh().await;

    if profile.claims.iter().any(|(claim, ..)| *claim == "groups") {
        assert!(bea.account_page(&site).await.contains("incident-team"));
        mock.set_user("1", "bea", &["sales-team"]);
        bea.await_group(&site, "sales-team").await;
    }
    let status = command(&site, &["status"]).await;
    assert!(!status.contains("Login"), "{status}");

    mock.state().users.clear();
    client.skip_to("not-authorized").await;
    assert!(bea.connect(&site).await.is_none());
}

#[tokio::test]
async fn dex_user_is_followed_until_removal() {
    follow_a_user(DEX).await;
}

#[tokio::test]
async fn google_user_is_followed_until_removal() {
    follow_a_user(GOOGLE).await;
}

#[tokio::test]
async fn gitlab_user_is_followed_until_removal() {
    follow_a_user(GITLAB).await;
}

#[tokio::test]
async fn entra_user_is_followed_until_removal() {
    follow_a_user(ENTRA).await;
}

#[tokio::test]
async fn entra_v1_user_is_followed_until_removal() {
    follow_a_user(profiles::ENTRA_V1).await;
}

#[tokio::test]
async fn ad_fs_user_is_followed_until_removal() {
    follow_a_user(profiles::AD_FS).await;
}

#[tokio::test]
async fn okta_user_is_followed_until_removal() {
    follow_a_user(profiles::OKTA).await;
}

#[tokio::test]
async fn auth0_user_is_followed_until_removal() {
    follow_a_user(profiles::AUTH0).await;
}

#[tokio::test]
async fn keycloak_user_is_followed_until_removal() {
    follow_a_user(profiles::KEYCLOAK).await;
}

#[tokio::test]
async fn authentik_user_is_followed_until_removal() {
    follow_a_user(profiles::AUTHENTIK).await;
}

#[tokio::test]
async fn cognito_user_is_followed_until_removal() {
    follow_a_user(profiles::COGNITO).await;
}

#[tokio::test]
async fn null_and_empty_members_count_as_absent() {
    follow_a_user(profiles::WRITES_BLANKS).await;
}

#[tokio::test]
async fn wrong_types_of_unused_members_do_not_matter() {
    follow_a_user(profiles::MISTYPES).await;
}

#[tokio::test]
async fn status_warns_when_entra_omits_the_groups_of_a_user() {
    let mock = Mock::start(ENTRA).await;
    mock.set_user("1", "bea", &["group"; 201]);
    let site = mock.start_site(Settings::default()).await;
    mock.member(&site, "1").await;
    assert!(await_problem(&site, "LoginGroupsMissing").await.contains("too many groups"));
}

#[tokio::test]
async fn allowed_groups_are_checked_at_each_login_and_refresh() {
    let mock = Mock::start(GITLAB).await;
    mock.set_user("1", "bea", &["acme", "other"]);
    mock.set_user("2", "eve", &["acme-fans"]);
    let site = mock.start_site(Settings { oidc: "allowedGroups: [acme, partners]", ..Settings::default() }).await;
    assert_eq!(mock.log_in(&site, "2").await.status, 403);
    assert_eq!(mock.state().count_refresh_tokens(), 0, "the refused user's token is revoked");
    let bea = mock.member(&site, "1").await;
    let accounts = command(&site, &["account", "list"]).await;
    assert!(accounts.contains("bea@") && !accounts.contains("eve@"), "{accounts}");

    let mut client = bea.connect(&site).await.unwrap();
    mock.set_user("1", "bea", &["other"]);
    client.skip_to("not-authorized").await;
    mock.set_user("1", "bea", &["partners"]);
    bea.await_access(&site).await;
}

#[tokio::test]
async fn required_claims_are_checked_at_each_login_and_refresh() {
    let mock = Mock::start(GOOGLE).await;
    mock.set_user("1", "bea", &[]);
    let site = mock.start_site(Settings { oidc: "requiredClaims: {hd: example.test}", ..Settings::default() }).await;
    let mut client = mock.member(&site, "1").await.connect(&site).await.unwrap();
    mock.state().users.get_mut("1").unwrap().domain = "other.test";
    client.skip_to("not-authorized").await;
    assert_eq!(mock.log_in(&site, "1").await.status, 403);
}

#[tokio::test]
async fn user_whose_name_is_no_valid_address_can_talk() {
    let mock = Mock::start(ENTRA).await;
    let site = mock.start_site(Settings::default()).await;
    for (name, localpart) in [("Sean.O'Brien", r"sean.o\27brien"), ("a#b", r"a\23b"), ("guest-1", r"guest\2d1")] {
        mock.set_user(name, name, &[]);
        let member = mock.member(&site, name).await;
        assert_eq!(member.jid, format!("{localpart}@example.test"));
        member.connect(&site).await.unwrap().join(crate::web::site::ROOM, localpart).await.unwrap();
    }
}

#[tokio::test]
async fn recreated_user_takes_over_the_account_only_after_it_is_unlinked() {
    let mock = Mock::start(ENTRA).await;
    mock.set_user("old", "bea", &[]);
    mock.set_user("new", "bea", &[]);
    let site = mock.start_site(Settings::default()).await;
    let old = mock.member(&site, "old").await;
    let refusal = mock.log_in(&site, "new").await;
    assert!(refusal.status == 409 && refusal.body.contains("account unlink"), "{refusal:?}");
    site.node().wait_for_log("belongs to another account").await;

    let output = command(&site, &["account", "unlink", "bea"]).await;
    assert!(output.contains("next login"), "{output}");
    let new = mock.member(&site, "new").await;
    assert_eq!(new.jid, old.jid);
    assert!(new.connect(&site).await.is_some() && old.connect(&site).await.is_none());
    assert_eq!(mock.log_in(&site, "old").await.status, 409);
    let output = command(&site, &["account", "unlink", "ann"]).await;
    assert!(output.contains("does not log in through"), "{output}");
}

#[tokio::test]
async fn id_token_decides_if_user_info_refuses_the_providers_own_token() {
    let mock = Mock::start(ENTRA).await;
    let site = mock.start_site(Settings::default()).await;
    for status in [400, 401, 403] {
        mock.state().user_info_failure = Some(failure(status, "invalid_token"));
        mock.set_user("1", "bea", &["incident-team"]);
        let bea = mock.member(&site, "1").await;
        assert!(bea.account_page(&site).await.contains("incident-team"));
        mock.set_user("1", "bea", &[]);
        eventually("the loss of the group", async || !bea.account_page(&site).await.contains("incident-team")).await;
        mock.member(&site, "1").await;
    }
    mock.state().user_info_failure = Some(failure(500, "server_error"));
    assert_eq!(mock.log_in(&site, "1").await.status, 502, "an outage proves nothing about the groups");
}
