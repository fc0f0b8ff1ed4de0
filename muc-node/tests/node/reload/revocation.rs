//! Tests that a refused reload still ends the access that the manifests no longer grant.

use anyhow::{Result, ensure};
use serde_json::json;
use warren_testkit::site::Site;

use crate::common::retry;

const OLD: &str = "the-old-credential";
const NEW: &str = "the-new-credential";

fn write_secret(site: &Site, name: &str, value: &str) {
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"v": value}});
    site.write(&format!("{name}.yaml"), &secret.to_string());
}

fn declare_ops(site: &Site, members: &[&str], more: &str) {
    let entries: Vec<_> =
        members.iter().map(|name| json!({"jid": format!("{name}@hq.lit"), "affiliation": "Member"})).collect();
    let webhooks = ["ci", "alerts"].map(|name| json!({"name": name, "tokenSecretRef": {"name": name, "key": "v"}}));
    let config = "{membersOnly: true, passwordSecretRef: {name: password, key: v}}";
    let spec =
        format!("config: {config}, affiliations: {{entries: {}}}, webhooks: {}", json!(entries), json!(webhooks));
    site.declare_room("ops", &format!("{spec}, {more}"));
}

async fn start() -> Site {
    let mut site = Site::empty("hq.lit").await;
    site.init_with_accounts("", &["alice", "bob", "carol"]).await;
    for name in ["ci", "alerts", "password"] {
        write_secret(&site, name, OLD);
    }
    declare_ops(&site, &["alice", "bob"], "");
    site.start().await;
    site
}

async fn may_post(site: &Site, webhook: &str, token: &str) -> Result<bool> {
    let headers = [("Content-Type", "application/json")];
    let response =
        site.request("POST", &format!("/hooks/ops/{webhook}/{token}"), &headers, br#"{"text": "hi"}"#).await?;
    ensure!([200, 401].contains(&response.status), "{}", response.text());
    Ok(response.status == 200)
}

async fn may_join(site: &Site, user: &str, password: &str) -> Result<bool> {
    let mut client = site.login(user).await?;
    let occupant = format!("{}/{user}", site.room("ops"));
    let muc = format!("<x xmlns='http://jabber.org/protocol/muc'><password>{password}</password></x>");
    client.send(&format!("<presence to='{occupant}'>{muc}</presence>")).await?;
    let response = client.expect("the join's result", |stanza| stanza.attr("from") == Some(&occupant)).await?;
    client.close().await?;
    Ok(response.attr("type") != Some("error"))
}

#[tokio::test]
async fn refused_manifests_keep_no_token_password_account_or_member_that_is_gone() -> Result<()> {
    let mut site = start().await;
    assert!(may_post(&site, "ci", OLD).await? && may_join(&site, "bob", OLD).await?);
    site.login("carol").await?;

    std::fs::remove_file(site.path("manifests/ci.yaml"))?;
    write_secret(&site, "alerts", NEW);
    write_secret(&site, "password", NEW);
    site.declare_accounts(&["alice", "bob", "dave"]);
    declare_ops(&site, &["alice"], "titel: A typo");
    site.assert_fails("reload", "titel").await;
    for is_restarted in [false, true] {
        if is_restarted {
            // With these flags, the node serves what it has stored.
            site.flags = ["--control=127.0.0.1:0", "--control-plaintext"].map(str::to_owned).into();
            site.start().await;
        }
        retry(async || {
            ensure!(!may_post(&site, "ci", OLD).await? && !may_post(&site, "alerts", OLD).await?, "an old token works");
            ensure!(!may_join(&site, "alice", OLD).await?, "the old password works");
            ensure!(!may_join(&site, "bob", NEW).await?, "a removed member enters");
            ensure!(site.login("carol").await.is_err(), "a removed account logs in");
            Ok(())
        })
        .await;
        assert!(may_post(&site, "alerts", NEW).await? && may_join(&site, "alice", NEW).await?);
        assert!(site.login("dave").await.is_err(), "refused manifests have added an account");
    }
    Ok(())
}

#[tokio::test]
async fn room_is_locked_without_its_password_and_corrected_manifests_restore_it() -> Result<()> {
    let site = start().await;
    std::fs::remove_file(site.path("manifests/password.yaml"))?;
    site.assert_fails("reload", "there is no Secret").await;
    assert!(!may_join(&site, "alice", OLD).await? && !may_join(&site, "alice", "").await?);
    assert!(may_post(&site, "ci", OLD).await?);
    write_secret(&site, "password", OLD);
    site.ok("reload").await;
    assert!(may_join(&site, "alice", OLD).await?);

    // Nothing shows what an unreadable file has removed.
    for file in ["ops.yaml", "accounts.yaml"] {
        site.write(file, "{");
    }
    site.assert_fails("reload", "ops.yaml").await;
    assert!(may_join(&site, "alice", OLD).await? && may_post(&site, "ci", OLD).await?);
    Ok(())
}
