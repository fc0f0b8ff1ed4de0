//! Upgrades a cluster that ran the last release, with each supported tool. No resource may be deleted, or become more
//! permissive.

use std::{collections::BTreeMap, fs, time::Duration};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};
use warren_cluster::{
    Cluster, Namespace, definitions::CRDS, eventually, eventually_slow, programs::helm_of_version, run_longer,
};
use warren_test_postgres::Server;
use warren_testkit::{
    acceptor::Acceptor,
    node::{self, NodeProcess, Serve},
    peers::{Child, Port},
};

use super::{CHART, REPOSITORY, SITE, lifecycle::released, release::Releases};

/// The oldest Helm that the manual supports.
const HELM_3: &str = "3.14.4";
const RESOURCES: &str = "mucs,fpeer,froom";
/// A store whose archives are closed only by the defaults of its release. [`values`] declares the same objects.
const STORE: &str = include_str!("../../../../releases/83d0614/postgres/wonderland.sql");
const STORED_COMPONENT_PORT: &str = "\"port\":41141";
const COMPONENT_SECRET: &str = "s3cret-component";

#[derive(Clone, Copy, PartialEq)]
enum Tool {
    /// `helm upgrade`, with the test cluster's Helm 4 or another version.
    Helm(Option<&'static str>),
    /// `helm template` and `kubectl apply`. The render cannot read the cluster.
    Template,
}

#[derive(Clone, Copy, PartialEq)]
enum Crds {
    FromChart,
    ByHand,
}

#[test]
fn helm_3_keeps_every_resource_and_restriction() {
    check_upgrade(Tool::Helm(Some(HELM_3)), Crds::FromChart);
}

#[test]
fn helm_4_keeps_every_resource_and_restriction() {
    check_upgrade(Tool::Helm(None), Crds::FromChart);
}

#[test]
fn helm_template_keeps_every_resource_and_restriction() {
    check_upgrade(Tool::Template, Crds::FromChart);
}

#[test]
fn crds_applied_by_hand_keep_every_resource_and_restriction() {
    check_upgrade(Tool::Helm(None), Crds::ByHand);
}

#[test]
fn faulty_helm_deletes_nothing_even_after_a_failed_upgrade() {
    scenario(Tool::Helm(None), Crds::FromChart, async |site| {
        let before = site.identities().await?;
        site.deploy_operator(CHART, CRDS).await?;
        // This changes the version of the live objects, but not that in the record of the last successful revision.
        let failed = site.deploy_site(SITE, site.tool, &["--wait", "--timeout=1s"]).await;
        ensure!(failed.is_err(), "no operator runs, so the site cannot become ready");
        for version in ["4.0.0", "4.0.5", "4.1.0"] {
            let result = site.deploy_site(SITE, Tool::Helm(Some(version)), &[]).await;
            assert_eq!(site.identities().await?, before, "{version}");
            let error = result.err().with_context(|| format!("Helm {version} was not refused"))?;
            ensure!(error.to_string().contains("Helm 4.1.1 or later"), "{error}");
        }
        site.deploy_site(SITE, Tool::Helm(Some("4.1.1")), &[]).await?;
        assert_eq!(site.identities().await?, before);
        Ok(())
    });
}

#[test]
fn site_that_is_upgraded_before_the_crds_loses_nothing() {
    for tool in [Tool::Helm(Some(HELM_3)), Tool::Helm(None), Tool::Template] {
        scenario(tool, Crds::FromChart, async |site| {
            let before = site.identities().await?;
            let early = site.deploy_site(SITE, tool, &[]).await;
            assert_eq!(site.identities().await?, before);

            site.deploy_operator(CHART, CRDS).await?;
            if tool == Tool::Helm(Some(HELM_3)) {
                // Helm 3 only warns of an unknown field, and never sends an unchanged one again.
                early?;
                site.helm(tool, &["rollback", "svc"]).await?;
            } else {
                let error = early.err().context("the CRDs have admitted an unknown field")?;
                ensure!(error.to_string().contains("storeBytes"), "{error}");
            }
            site.deploy_site(SITE, tool, &[]).await?;
            assert_eq!(site.identities().await?, before);
            assert_eq!(site.specs().await?["MucService svc"]["limits"]["storeBytes"], "8192Mi");
            Ok(())
        });
    }
}

fn check_upgrade(tool: Tool, crds: Crds) {
    scenario(tool, crds, async |site| {
        let identities = site.identities().await?;
        let secrets = site.releases.secrets().await?;
        let mut specs = site.specs().await?;

        site.deploy_operator(CHART, CRDS).await?;
        assert_eq!(site.specs().await?, specs, "the new CRDs have changed a resource");
        site.deploy_site(SITE, tool, &[]).await?;
        // The changelog announces these two changes.
        specs["MucService svc"]["limits"]["storeBytes"] = json!("8192Mi");
        specs["FederatedRoom ops"]["federation"]["uplink"]["join"] = json!("Always");
        assert_eq!(site.specs().await?, specs);
        assert_eq!(site.releases.secrets().await?, secrets);

        let _operator = site.start_operator().await?;
        let stored = "--for=jsonpath={.status.storedVersions[0]}=v1";
        site.releases.kubectl(&["wait", "-f", CRDS, stored, "--timeout=50s"]).await?;
        assert_eq!(site.specs().await?, specs, "the migration has changed a resource");
        site.expect_condition("fpeer/inbound", "Accepted", "False", "spec.direction").await?;
        check_former_defaults(site).await?;
        assert_eq!(site.identities().await?, identities);

        if tool != Tool::Template {
            let manifest = site.helm(tool, &["get", "manifest", "svc"]).await?;
            ensure!(manifest.contains("warren.chat/v1\n") && !manifest.contains("v1alpha1"), "{manifest}");
            site.helm(tool, &["rollback", "svc", "1"]).await?;
            assert_eq!(site.identities().await?, identities, "the rollback has deleted a resource");
        }
        Ok(())
    });
}

/// No default may open [`STORE`]. Its other two need no statement, because the earlier CRDs have stored `roomCreation` and
/// `remoteMembers` in the resources.
async fn check_former_defaults(site: &Site<'_>) -> Result<()> {
    let control = Port::reserve()?;
    let (_node, _certificates) = site.start_node(&control).await?;
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "FQDN",
        "metadata": {"name": "svc-control", "labels": {"warren.chat/control": "svc"}},
        "ports": [{"name": "control", "port": control.addr().port()}],
        "endpoints": [{"addresses": ["pod-0.localhost"]}],
    });
    site.releases.apply(&slice.to_string()).await?;
    let mut stated = Vec::new();
    for (object, field, value) in [
        ("mucs/svc", "spec.archive.enabled", "--set=service.archive.enabled=false"),
        ("fpeer/denmark", "spec.remoteModeration", "--set=peers.denmark.remoteModeration=Ignore"),
    ] {
        site.expect_condition(object, "Programmed", "False", field).await?;
        stated.push(value);
        site.deploy_site(SITE, site.tool, &stated).await?;
    }
    for object in ["mucs/svc", "fpeer/denmark", "froom/tea"] {
        site.expect_condition(object, "Programmed", "True", "").await?;
    }
    let specs = site.specs().await?;
    assert_eq!(specs["MucService svc"]["roomCreation"], "Nobody");
    assert_eq!(specs["FederatedRoom tea"]["federation"]["remoteMembers"], "Listed");

    for (value, programmed, message) in [(json!(null), "False", "spec.roomCreation"), (json!("Nobody"), "True", "")] {
        let patch = format!("-p={}", json!({"spec": {"roomCreation": value}}));
        site.releases.kubectl(&["patch", "mucs/svc", "--type=merge", &patch]).await?;
        site.expect_condition("mucs/svc", "Programmed", programmed, message).await?;
    }
    Ok(())
}

fn values(component_port: u16) -> Value {
    let secret = json!({"name": "component", "key": "secret"});
    let component = json!({"host": "127.0.0.1", "port": component_port, "secretRef": secret});
    let owners = json!({"entries": [{"jid": "alice@wonderland.lit", "affiliation": "Owner"}]});
    json!({
        "domain": "wonderland.lit",
        "server": {"enabled": false},
        "service": {"transport": {"component": component}},
        "peers": {"denmark": {"domain": "talk.denmark.lit", "vouch": {"domains": ["denmark.lit"]},
            "rooms": {"localparts": ["tea"]}}},
        "rooms": {
            "tea": {"title": "tea", "affiliations": owners, "federation": {"jidExposure": "Real"}},
            "ops": {"deletionPolicy": "Destroy", "config": {"membersOnly": true}, "affiliations": owners,
                "federation": {"jidExposure": "Real", "uplink": {"candidates": [{"peer": "denmark"}]}}},
        },
    })
}

/// Runs `test` on a dedicated API server, after `tool` has installed the operator and a site of the last release.
fn scenario(tool: Tool, crds: Crds, test: impl AsyncFnOnce(&Site<'_>) -> Result<()>) {
    run_longer(Duration::from_mins(5), async {
        let cluster = Cluster::local_without_crds().await?;
        let releases = Releases::in_namespace(&cluster, Namespace::unowned("default".to_owned())).await?;
        let xmpp_server = Acceptor::bind(COMPONENT_SECRET).await?;
        let site = Site { cluster: &cluster, releases, xmpp_server, tool, crds };

        // Only the CRDs of early releases have admitted this value.
        let early_chart = format!("{REPOSITORY}/tests/releases/e68484c4/charts/warren-0.1.0.tgz");
        let early_crds = NamedTempFile::with_suffix(".yaml")?;
        fs::write(
            &early_crds,
            site.helm(Tool::Template, &["template", &early_chart, "-s=templates/definitions.yaml"]).await?,
        )?;
        site.deploy_operator(&early_chart, &early_crds.path().display().to_string()).await?;
        let peer = json!({"apiVersion": "warren.chat/v1alpha1", "kind": "FederationPeer", "metadata": {"name": "inbound"},
            "spec": {"domain": "talk.norway.lit", "vouch": {"domains": ["norway.lit"]}, "direction": "Inbound"}});
        eventually("the kind is served", async || site.releases.apply(&peer.to_string()).await).await?;

        let released_crds = format!("{REPOSITORY}/tests/releases/1f3afb71/interface/crds/yaml");
        site.deploy_operator(&released("warren"), &released_crds).await?;
        let secret = format!("--from-literal=secret={COMPONENT_SECRET}");
        site.releases.kubectl(&["create", "secret", "generic", "component", &secret]).await?;
        site.deploy_site(&released("warren-site"), tool, &[]).await?;
        // The CRD of the store's release wrote this default into each MucService.
        let stored_default = r#"-p={"spec": {"roomCreation": "Nobody"}}"#;
        site.releases.kubectl(&["patch", "mucs/svc", "--type=merge", stored_default]).await?;
        assert_eq!(site.specs().await?["FederationPeer inbound"]["direction"], "Inbound");
        test(&site).await
    });
}

/// The release `warren` of the operator and the release `svc` of a site, in one namespace.
struct Site<'a> {
    cluster: &'a Cluster,
    releases: Releases<'a>,
    xmpp_server: Acceptor,
    tool: Tool,
    crds: Crds,
}

impl Site<'_> {
    async fn helm(&self, tool: Tool, args: &[&str]) -> Result<String> {
        let mut helm = self.cluster.helm_as(self.cluster.admin());
        if let Tool::Helm(Some(version)) = tool {
            helm = helm.with_program(helm_of_version(version)?);
        }
        helm.run(args).await
    }

    async fn deploy(&self, tool: Tool, args: &[&str]) -> Result<()> {
        if tool != Tool::Template {
            return self.helm(tool, &[&["upgrade", "--install"], args].concat()).await.map(drop);
        }
        // The manual of the last release names this version, so scripts still do.
        let template = ["template", "--skip-tests", "--api-versions=warren.chat/v1alpha1"];
        self.releases.apply(&self.helm(tool, &[&template, args].concat()).await?).await?;
        self.releases.run_jobs().await
    }

    async fn deploy_operator(&self, chart: &str, crd_files: &str) -> Result<()> {
        if self.crds == Crds::ByHand {
            self.releases.kubectl(&["apply", "--openapi-patch=false", "-f", crd_files]).await?;
        }
        self.deploy(self.tool, &["warren", chart, &format!("--set=crds.enabled={}", self.crds == Crds::FromChart)])
            .await
    }

    async fn deploy_site(&self, chart: &str, tool: Tool, more: &[&str]) -> Result<()> {
        let file = NamedTempFile::new()?;
        fs::write(&file, values(self.xmpp_server.addr()?.port()).to_string())?;
        let values = format!("--values={}", file.path().display());
        self.deploy(tool, &[&["svc", chart, &values], more].concat()).await
    }

    /// Starts this build's operator with the permissions that its chart has granted.
    async fn start_operator(&self) -> Result<Child> {
        let kubeconfig = format!("--kubeconfig={}", self.releases.kubeconfig("warren").await?.display());
        let lease = ["--lease-namespace=default", "--lease=warren", "--name=operator"];
        let args = [&lease[..], &[&kubeconfig, "--admin=127.0.0.1:0"]].concat();
        Child::start(node::program("warren-operator", args)?)
    }

    /// Starts a node on [`STORE`], with the certificate that the operator has generated for the pods.
    async fn start_node(&self, control: &Port) -> Result<(NodeProcess, TempDir)> {
        let dir = tempfile::tempdir()?;
        let extract = async |key: &str| {
            let read = format!("-o=go-template={{{{index .data \"{key}\" | base64decode}}}}");
            let path = dir.path().join(key);
            fs::write(&path, self.releases.kubectl(&["get", "secret/svc-control-tls", &read]).await?)?;
            anyhow::Ok(path)
        };
        let files = [extract("tls.crt").await?, extract("tls.key").await?, extract("ca.crt").await?];
        let serve = Serve::new(&self.restore_store().await?).flag("name", "node").mutual_tls(&files);
        let serve = serve.flag("mesh", "127.0.0.1:0").flag("mesh-name", "svc-control.default.svc");
        let node = serve.flag("control", control.addr()).spawn();
        node.wait_for_log("the control listener is up").await;
        Ok((node, dir))
    }

    /// Loads [`STORE`] as if its objects had come from this cluster, and returns its URL.
    async fn restore_store(&self) -> Result<String> {
        ensure!(STORE.contains(STORED_COMPONENT_PORT));
        let mut dump = STORE.replace(STORED_COMPONENT_PORT, &format!("\"port\":{}", self.xmpp_server.addr()?.port()));
        for object in self.releases.list(RESOURCES).await?.values() {
            let [name, uid] = ["name", "uid"].map(|key| object["metadata"][key].as_str().unwrap_or_default());
            dump.extend(["UPDATE public.object SET uid = '", uid, "' WHERE name = '", name, "';\n"]);
        }
        let file = NamedTempFile::new()?;
        fs::write(&file, dump)?;
        let url = Server::shared().database_url()?;
        let database = url.rsplit(['/', '?']).nth(1).context("the URL names no database")?;
        Server::shared().sql(database, &format!("\\i {}", file.path().display()))?;
        Ok(url)
    }

    /// The UID of each Warren resource, and of the database.
    async fn identities(&self) -> Result<BTreeMap<String, Value>> {
        let all = self.releases.list(&format!("{RESOURCES},statefulsets")).await?;
        Ok(all.into_iter().map(|(name, object)| (name, object["metadata"]["uid"].clone())).collect())
    }

    async fn specs(&self) -> Result<Value> {
        let all = self.releases.list(RESOURCES).await?;
        Ok(all.into_iter().map(|(name, object)| (name, object["spec"].clone())).collect())
    }

    /// Waits for a condition of the object's current generation, whose message contains `text`.
    async fn expect_condition(&self, object: &str, type_: &str, status: &str, text: &str) -> Result<()> {
        eventually_slow(&format!("{object} has {type_}={status}"), async || {
            let object: Value = serde_json::from_str(&self.releases.kubectl(&["get", object, "-o=json"]).await?)?;
            let conditions = object["status"]["conditions"].as_array().context("there is no status")?;
            let found = conditions.iter().find(|found| found["type"] == type_).context("there is no such condition")?;
            ensure!(found["observedGeneration"] == object["metadata"]["generation"], "{found}");
            ensure!(found["status"] == status, "{found}");
            ensure!(found["message"].to_string().contains(text), "{found}");
            Ok(())
        })
        .await
    }
}
