//! Tests that the last valid version of a resource keeps no access that has been revoked.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use data_encoding::BASE64;
use serde_json::{Value, json};
use warren_cluster::{Cluster, eventually};
use warren_testkit::direct::files::request_at;
use warren_testkit::direct::{Connector, DirectClient};

use super::world::{
    Process, REQUIRED_CAPABILITIES, World, condition, free_addr, object, room, scenario, secret, slice,
};

const OLD: &str = "the-old-credential";
const NEW: &str = "the-new-credential";

struct Site {
    world: World,
    control: SocketAddr,
    http: SocketAddr,
    c2s: SocketAddr,
    service: Value,
    operator: Option<Process>,
    node: Option<Process>,
}

fn reference(name: &str) -> Value {
    json!({"name": name, "key": "secret"})
}

fn ops(members: &[&str], webhooks: &[&str]) -> Value {
    let entries = members.iter().map(|name| json!({"jid": format!("{name}@people.lit"), "affiliation": "Member"}));
    let webhooks = webhooks.iter().map(|name| json!({"name": name, "tokenSecretRef": reference(name)}));
    let spec = json!({
        "config": {"membersOnly": true, "passwordSecretRef": reference("password")},
        "affiliations": {"entries": entries.collect::<Value>()},
        "webhooks": webhooks.collect::<Value>(),
    });
    room("ops", &spec)
}

fn accounts(names: &[&str]) -> Value {
    secret("accounts", &names.iter().map(|name| format!("{name}:{OLD}")).collect::<Vec<_>>().join("\n"))
}

impl Site {
    async fn start(cluster: &Cluster, tag: &str) -> Result<Self> {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, tag).await?;
        let (control, http, c2s) = (free_addr()?, free_addr()?, free_addr()?);
        world.apply(&slice("chat", control.port())).await?;
        let mut chat = object("MucService", "chat", json!({"domain": world.domain(), "homeDomains": ["people.lit"]}));
        chat["spec"]["clients"] = json!({"domain": "people.lit", "publicUrl": format!("http://{http}"),
            "requireTls": false, "accountsSecretRef": reference("accounts")});
        world.apply(&accounts(&["ann", "bob", "eve"])).await?;
        world.apply(&chat).await?;
        let mut site = Self { world, control, http, c2s, service: chat, operator: None, node: None };
        site.restart().await?;
        Ok(site)
    }

    /// Lets the operator release its Lease, for which its successor would otherwise wait.
    async fn stop_operator(&mut self) -> Result<()> {
        let Some(mut operator) = self.operator.take() else { return Ok(()) };
        operator.signal("TERM")?;
        operator.wait_for_exit().await.map(drop)
    }

    /// Ends the operator and the node if they run, and starts both.
    async fn restart(&mut self) -> Result<()> {
        self.stop_operator().await?;
        self.node = None;
        let flags = [format!("--http={}", self.http), format!("--c2s={}", self.c2s)];
        let flags = ["--control-plaintext", "--c2s-tls=off", &flags[0], &flags[1]];
        self.node = Some(self.world.node_with("node", self.control, &flags)?);
        self.operator = Some(self.world.operator("operator", false)?);
        Ok(())
    }

    async fn kubectl(&self, args: &[&str]) -> Result<()> {
        self.world.kubectl.run(&[args, &["-n", self.world.name()]].concat()).await.map(drop)
    }

    async fn login(&self, user: &str) -> Result<DirectClient> {
        Connector::plain(self.c2s, "people.lit").login(user, OLD).await
    }

    async fn expect_post(&self, webhook: &str, token: &str, status: u16) -> Result<()> {
        let url = format!("http://{}/hooks/ops/{webhook}/{token}", self.http);
        eventually(&format!("{url} responds with {status}"), async || {
            let headers = [("Content-Type", "application/json")];
            let response = request_at(self.http, "POST", &url, &headers, br#"{"text": "hi"}"#).await?;
            ensure!(response.status == status, "{}", response.status);
            Ok(())
        })
        .await
    }

    async fn expect_join(&self, user: &str, password: &str, is_admitted: bool) -> Result<()> {
        let occupant = format!("ops@{}/{user}", self.world.domain());
        let muc = format!("<x xmlns='http://jabber.org/protocol/muc'><password>{password}</password></x>");
        eventually(&format!("{user} is admitted with {password}: {is_admitted}"), async || {
            let mut client = self.login(user).await?;
            client.send(&format!("<presence to='{occupant}'>{muc}</presence>")).await?;
            let response = client.expect("the join's result", |stanza| stanza.attr("from") == Some(&occupant)).await?;
            client.close().await?;
            ensure!(is_admitted == (response.attr("type") != Some("error")), "{}", String::from(&response));
            Ok(())
        })
        .await
    }

    async fn expect_no_login(&self, user: &str) -> Result<()> {
        eventually(&format!("{user} cannot log in"), async || {
            let error = self.login(user).await.err().context("the login works")?;
            ensure!(format!("{error:#}").contains("not-authorized"), "{error:#}");
            Ok(())
        })
        .await
    }

    /// Waits until the Secret `name` has `key`, and returns its value.
    async fn generated(&self, name: &str, key: &str) -> Result<String> {
        eventually(&format!("{name} has the key {key}"), async || {
            let secret = self.world.get("secret", name).await?;
            Ok(String::from_utf8(BASE64.decode(secret["data"][key].as_str().context("no such key")?.as_bytes())?)?)
        })
        .await
    }

    async fn generated_token(&self) -> Result<String> {
        self.generated("ops-webhook-alerts", "token").await
    }

    async fn expect_read(&self, api: &str, token: &str, status: u16) -> Result<()> {
        let url = format!("{api}/alerts");
        let bearer = format!("Bearer {token}");
        eventually(&format!("{url} responds with {status}"), async || {
            let response = request_at(self.http, "GET", &url, &[("Authorization", bearer.as_str())], b"").await?;
            ensure!(response.status == status, "{}", response.status);
            Ok(())
        })
        .await
    }
}

#[test]
fn refused_or_paused_room_keeps_no_token_password_or_member_that_is_gone() {
    scenario(async |cluster| {
        let mut site = Site::start(cluster, "revoke").await?;
        for name in ["ci", "alerts", "password"] {
            site.world.apply(&secret(name, OLD)).await?;
        }
        site.world.apply(&ops(&["ann", "bob"], &["ci", "alerts"])).await?;
        site.expect_post("ci", OLD, 200).await?;
        site.expect_join("bob", OLD, true).await?;

        site.kubectl(&["delete", "secret", "ci"]).await?;
        site.expect_post("ci", OLD, 401).await?;
        // The same version of the resource must be applied again.
        site.world.apply(&secret("ci", OLD)).await?;
        site.expect_post("ci", OLD, 200).await?;

        site.kubectl(&["delete", "secret", "ci"]).await?;
        site.world.apply(&secret("alerts", NEW)).await?;
        site.world.apply(&secret("password", NEW)).await?;
        site.world.apply(&ops(&["ann", "eve"], &["ci", "alerts"])).await?;
        for is_restarted in [false, true] {
            if is_restarted {
                site.restart().await?;
            }
            site.expect_post("alerts", NEW, 200).await?;
            site.expect_post("alerts", OLD, 401).await?;
            site.expect_post("ci", OLD, 401).await?;
            site.expect_join("ann", NEW, true).await?;
            site.expect_join("ann", OLD, false).await?;
            site.expect_join("bob", NEW, false).await?;
            site.expect_join("eve", NEW, false).await?;
        }

        site.world.apply(&secret("ci", NEW)).await?;
        site.expect_join("eve", NEW, true).await?;
        site.kubectl(&["annotate", "froom", "ops", "warren.chat/paused=true"]).await?;
        site.world.apply(&ops(&["ann", "eve"], &["alerts"])).await?;
        site.expect_post("ci", NEW, 401).await?;
        site.kubectl(&["delete", "secret", "password"]).await?;
        site.expect_join("ann", NEW, false).await?;
        site.expect_join("ann", "", false).await?;
        site.expect_post("alerts", NEW, 200).await
    });
}

#[test]
fn refused_service_keeps_no_account_that_is_gone() {
    scenario(async |cluster| {
        let site = Site::start(cluster, "accounts").await?;
        eventually("bob logs in", async || site.login("bob").await).await?;
        let mut waiting = site.service.clone();
        waiting["spec"]["identitySecretRef"] = reference("missing");
        site.world.apply(&waiting).await?;
        site.world.wait_for_condition("mucs", "chat", "Accepted", "False").await?;
        site.world.apply(&accounts(&["ann"])).await?;
        site.expect_no_login("bob").await?;
        site.login("ann").await?;
        site.kubectl(&["delete", "secret", "accounts"]).await?;
        site.expect_no_login("ann").await
    });
}

#[test]
fn webhook_that_is_added_again_gets_a_new_token() {
    scenario(async |cluster| {
        let mut site = Site::start(cluster, "token").await?;
        let with_webhook = room("ops", &json!({"webhooks": [{"name": "alerts", "generateSecret": true}]}));
        site.world.apply(&with_webhook).await?;
        for is_operator_down in [false, true] {
            let token = site.generated_token().await?;
            site.expect_post("alerts", &token, 200).await?;
            if is_operator_down {
                site.stop_operator().await?;
            }
            site.world.apply(&room("ops", &json!({}))).await?;
            if is_operator_down {
                site.restart().await?;
            }
            site.world.wait_for_condition("froom", "ops", "Programmed", "True").await?;
            site.expect_post("alerts", &token, 401).await?;
            site.world.apply(&with_webhook).await?;
            site.world.wait_for_condition("froom", "ops", "Programmed", "True").await?;
            ensure!(site.generated_token().await? != token, "the revoked token is back");
            site.expect_post("alerts", &token, 401).await?;
        }
        Ok(())
    });
}

#[test]
fn room_that_is_created_again_gets_a_new_token_unless_its_secret_is_restored() {
    scenario(async |cluster| {
        let mut site = Site::start(cluster, "again").await?;
        let ops = room("ops", &json!({"webhooks": [{"name": "alerts", "generateSecret": true}]}));
        site.world.apply(&ops).await?;
        let mut token = site.generated_token().await?;
        site.expect_post("alerts", &token, 200).await?;
        for is_operator_down in [false, true] {
            if is_operator_down {
                site.stop_operator().await?;
            }
            site.kubectl(&["delete", "froom", "ops"]).await?;
            site.world.apply(&ops).await?;
            if is_operator_down {
                site.restart().await?;
            }
            site.world.wait_for_condition("froom", "ops", "Programmed", "True").await?;
            let revoked = std::mem::replace(&mut token, site.generated_token().await?);
            ensure!(token != revoked, "the revoked token is back");
            site.expect_post("alerts", &token, 200).await?;
            site.expect_post("alerts", &revoked, 401).await?;
        }

        let backup = site.world.get("secret", "ops-webhook-alerts").await?;
        site.kubectl(&["delete", "froom/ops", "secret/ops-webhook-alerts"]).await?;
        site.expect_post("alerts", &token, 401).await?;
        site.kubectl(&["delete", "secret/ops-webhook-alerts", "--ignore-not-found"]).await?;
        site.world.apply(&backup).await?;
        site.world.apply(&ops).await?;
        site.expect_post("alerts", &token, 200).await
    });
}

#[test]
fn generated_secret_loses_the_labels_and_annotations_that_its_room_has_lost() {
    scenario(async |cluster| {
        let site = Site::start(cluster, "metadata").await?;
        let mut ops = room("ops", &json!({"webhooks": [{"name": "alerts", "generateSecret": true}]}));
        ops["metadata"]["labels"] = json!({"team": "ops", "copy": "everywhere"});
        ops["metadata"]["annotations"] = json!({"reflect": "yes"});
        site.world.apply(&ops).await?;
        let token = site.generated_token().await?;
        ops["metadata"] = json!({"name": "ops", "labels": {"team": "sre"}});
        site.world.apply(&ops).await?;
        eventually("the Secret has exactly the room's metadata", async || {
            let mut metadata = site.world.get("secret", "ops-webhook-alerts").await?["metadata"].take();
            metadata["annotations"].as_object_mut().unwrap().remove("warren.chat/issued-for");
            let labels = json!({"team": "sre", "app.kubernetes.io/managed-by": "warren-operator"});
            let annotations = json!({"warren.chat/webhook": "ops/alerts"});
            ensure!(metadata["labels"] == labels && metadata["annotations"] == annotations, "{metadata}");
            Ok(())
        })
        .await?;
        ensure!(site.generated_token().await? == token);
        Ok(())
    });
}

#[test]
fn generated_api_token_reads_only_its_room_and_never_returns_once_it_is_revoked() {
    scenario(async |cluster| {
        let mut site = Site::start(cluster, "api").await?;
        let with_api = json!({"api": {"generateSecret": true}});
        site.world.apply(&room("ops", &with_api)).await?;
        site.world.apply(&room("other", &with_api)).await?;
        let api = site.generated("ops-api", "url").await?;
        let other_api = site.generated("other-api", "url").await?;
        let first = site.generated("ops-api", "token").await?;
        site.expect_read(&api, &first, 200).await?;
        site.expect_read(&other_api, &site.generated("other-api", "token").await?, 200).await?;
        site.expect_read(&other_api, &first, 401).await?;

        site.kubectl(&["delete", "secret", "ops-api"]).await?;
        site.expect_read(&api, &first, 401).await?;
        let second = site.generated("ops-api", "token").await?;
        site.expect_read(&api, &second, 200).await?;

        // A new leader must find the Secret that the spec no longer names.
        site.stop_operator().await?;
        site.world.apply(&room("ops", &json!({}))).await?;
        site.restart().await?;
        site.world.wait_for_condition("froom", "ops", "Programmed", "True").await?;
        site.expect_read(&api, &second, 401).await?;
        site.world.apply(&room("ops", &with_api)).await?;
        site.world.wait_for_condition("froom", "ops", "Programmed", "True").await?;
        let third = site.generated("ops-api", "token").await?;
        site.expect_read(&api, &third, 200).await?;
        site.expect_read(&api, &second, 401).await?;

        site.kubectl(&["annotate", "froom", "ops", "warren.chat/paused=true"]).await?;
        site.kubectl(&["delete", "secret", "ops-api"]).await?;
        site.expect_read(&api, &third, 401).await
    });
}

#[test]
fn api_and_webhook_whose_secrets_have_one_name_do_not_share_a_token() {
    scenario(async |cluster| {
        let site = Site::start(cluster, "clash").await?;
        site.world.apply(&room("ops", &json!({"webhooks": [{"name": "api", "generateSecret": true}]}))).await?;
        let token = site.generated("ops-webhook-api", "token").await?;
        site.world.apply(&room("ops-webhook", &json!({"api": {"generateSecret": true}}))).await?;
        eventually("the second room is refused", async || {
            let accepted = condition(&site.world.get("froom", "ops-webhook").await?, "Accepted");
            ensure!(accepted["reason"] == "ForeignObject", "{accepted}");
            Ok(())
        })
        .await?;
        site.expect_read(&format!("http://{}/api/rooms/ops-webhook", site.http), &token, 401).await?;
        site.expect_post("api", &token, 200).await
    });
}
