//! Tests the Secrets that the operator generates for webhooks, with the room of the tenants' guide.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{DeleteParams, PostParams};
use serde_json::json;
use tokio::process::Command;
use tokio::time::Instant;
use warren_cluster::eventually;
use warren_testkit::figure;
use warren_testkit::peers::child::{Child, Program};

use super::super::world::{WAIT_TIMEOUT, free_addr, scenario};
use super::site::{Site, private};

const GUIDE: &str = include_str!("../../../../../../docs/team-room.md");
const ROOM: &str = "payments-oncall";
const SECRET: &str = "payments-oncall-webhook-alerts";
const MAX_SETUP_TIME: Duration = Duration::from_secs(15);

async fn expect_status(url: &str, body: &str, expected: &str) -> Result<()> {
    let args = ["-s", "--noproxy", "*", "-w", " %{http_code}", "-H", "Content-Type: application/json", "-d", body, url];
    let response = String::from_utf8(Command::new("curl").args(args).output().await?.stdout)?;
    ensure!(response.ends_with(expected), "{url}: {response}");
    Ok(())
}

async fn contents(secrets: &Api<Secret>, name: &str) -> Result<BTreeMap<String, String>> {
    let data = secrets.get(name).await?.data.into_iter().flatten();
    data.map(|(key, value)| Ok((key, String::from_utf8(value.0)?))).collect()
}

async fn working_secret(secrets: &Api<Secret>) -> Result<BTreeMap<String, String>> {
    eventually("the Secret works", async || {
        let secret = contents(secrets, SECRET).await?;
        expect_status(&secret["url"], r#"{"text": "deployed"}"#, "200").await?;
        Ok(secret)
    })
    .await
}

/// Fires one alert for each way in which an Alertmanager can use the Secret, and waits for their messages.
async fn fire_alerts(site: &mut Site, secret: &BTreeMap<String, String>) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let [token, config] = ["token", "config.yml"].map(|name| dir.path().join(name));
    std::fs::write(&token, &secret["token"])?;
    let by_header =
        json!({"url": secret["urlWithoutToken"], "http_config": {"authorization": {"credentials_file": token}}});
    let receivers = json!([
        {"name": "url", "webhook_configs": [{"url": secret["url"]}]},
        {"name": "header", "webhook_configs": [by_header]},
    ]);
    let routes = json!([{"receiver": "header", "matchers": ["alertname=RefundsLate"]}]);
    let route = json!({"receiver": "url", "group_wait": "0s", "routes": routes});
    std::fs::write(&config, json!({"route": route, "receivers": receivers}).to_string())?;
    let address = free_addr()?;
    let args = [
        format!("--config.file={}", config.display()),
        format!("--storage.path={}", dir.path().display()),
        format!("--web.listen-address={address}"),
        "--cluster.listen-address=".to_owned(),
    ];
    let name = "prometheus-alertmanager";
    let _alertmanager = Child::start(Program {
        name,
        packages: name,
        args: args.map(Into::into).into(),
        env: Vec::new(),
        logs: Vec::new(),
    })?;
    let api = format!("http://{address}/api/v2/alerts");
    for name in ["CardsDeclined", "RefundsLate"] {
        let alerts = json!([{"labels": {"alertname": name, "severity": "critical"}}]).to_string();
        eventually("Alertmanager starts", async || expect_status(&api, &alerts, "200").await).await?;
        site.link.expect(name, WAIT_TIMEOUT, |stanza| String::from(stanza).contains(name)).await?;
    }
    Ok(())
}

#[test]
fn generated_secret_works_while_its_room_is_declared_and_until_it_is_deleted() {
    scenario(async |cluster| {
        let mut site = Site::new(cluster).await?;
        let namespace = site.namespace(0).to_owned();
        site.allow(json!({"tenants": [{"namespace": namespace, "rooms": ["payments-*"]}]})).await?;
        let secrets: Api<Secret> = Api::namespaced(cluster.client().await?, &namespace);
        let manifest = GUIDE.split("```").nth(1).and_then(|block| block.strip_prefix("yaml")).context("no manifest")?;
        let manifest = manifest.replace("namespace: warren", &format!("namespace: {}", site.world.name()))
            + "  affiliations: {entries: [{jid: ann@wonderland.lit, affiliation: Member}]}\n";
        let apply = ["apply", "--as", &namespace, "-n", &namespace, "-f", "-"];

        let start = Instant::now();
        site.world.kubectl.run_with(&apply, &manifest).await?;
        let first = working_secret(&secrets).await?;
        figure!("the Secret works {:.1?} after kubectl apply", start.elapsed());
        ensure!(start.elapsed() < MAX_SETUP_TIME);
        site.expect_reason(0, ROOM, "Accepted").await?;
        let link = site.rooms[0].get(ROOM).await?.status.and_then(|status| status.url).unwrap_or_default();
        ensure!(link.ends_with(&format!("/chat#room={ROOM}%40{}", site.world.domain())), "{link}");
        site.join("ann", ROOM).await?;
        fire_alerts(&mut site, &first).await?;

        let is_refused = async || expect_status(&first["url"], "{}", "401").await;
        site.delete(0, ROOM).await?;
        eventually("the token ends with the resource", is_refused).await?;
        site.world.kubectl.run_with(&apply, &manifest).await?;
        let second = working_secret(&secrets).await?;
        ensure!(second["token"] != first["token"]);
        secrets.delete(SECRET, &DeleteParams::default()).await?;
        ensure!(working_secret(&secrets).await?["token"] != second["token"]);
        is_refused().await?;
        expect_status(&second["url"], "{}", "401").await?;

        let name = "payments-ci-webhook-builds";
        let foreign = json!({"metadata": {"name": name}, "stringData": {"token": "the token of another program"}});
        let foreign = secrets.create(&PostParams::default(), &serde_json::from_value(foreign)?).await?;
        let mut spec = private("ann");
        spec["webhooks"] = json!([{"name": "builds", "generateSecret": true}]);
        site.apply(0, "payments-ci", spec).await?;
        site.expect_reason(0, "payments-ci", "ForeignObject").await?;
        ensure!(secrets.get(name).await? == foreign);
        Ok(())
    });
}
