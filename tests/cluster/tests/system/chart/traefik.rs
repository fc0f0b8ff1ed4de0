//! Sends slow uploads through Traefik, which reads the chart's Ingress and HTTPRoutes from an API server.

use std::{path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use warren_cluster::{Cluster, definitions::install_schemaless, eventually_slow, programs::nightly_tool, run_longer};
use warren_testkit::{
    direct::{DirectConfig, files::noise},
    peers::{Child, Port, child::Program},
};

use super::{DIRECT, GATEWAY_API, SITE, release::Releases};

const PAGE: &str = include_str!("../../../../../docs/files.md");
const SETTING: &str = "--entryPoints.websecure.transport.respondingTimeouts.readTimeout=1h";
const HOST: &str = "chat.wonderland.lit";
/// The upload takes 75 s. Traefik's default limit is 60 s.
const FILE_BYTES: usize = 7_500_000;
const BYTES_PER_SECOND: &str = "100000";

#[test]
fn slow_upload_passes_ingress_and_gateway_only_with_the_documented_setting() {
    assert!(PAGE.contains(SETTING));
    run_longer(Duration::from_mins(5), async {
        let cluster = Cluster::local().await?;
        let http = Port::reserve()?;
        let config = DirectConfig { args: vec![format!("--http={}", http.addr()).into()], ..DirectConfig::default() };
        let config = config.clients(&format!("publicUrl: https://{HOST}")).service("files: {enabled: true}");
        let node = config.start().await?;
        let ports = [Port::reserve()?, Port::reserve()?, Port::reserve()?];
        let [ingress, gateway, unconfigured] = &ports;
        declare_routes(&cluster, &http, gateway).await?;
        let proxies = [
            start_traefik(cluster.admin(), ingress, &["--providers.kubernetesIngress", SETTING])?,
            start_traefik(cluster.admin(), gateway, &["--providers.kubernetesGateway", SETTING])?,
            start_traefik(cluster.admin(), unconfigured, &["--providers.kubernetesIngress"])?,
        ];
        for (port, proxy) in ports.iter().zip(&proxies) {
            let url = format!("https://{HOST}/.well-known/host-meta");
            eventually_slow("Traefik routes", async || curl(port, &[&url]).await)
                .await
                .with_context(|| proxy.report())?;
        }

        let content = noise(FILE_BYTES, 1);
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, &content)?;
        let path = file.path().display().to_string();
        let transfer = async |port: &Port, user: &str| {
            let slot = node.login(user).await?.request_slot("chart.bin", FILE_BYTES).await?;
            curl(port, &["--limit-rate", BYTES_PER_SECOND, "--upload-file", &path, &slot.put])
                .await
                .context("the upload failed")?;
            ensure!(curl(port, &[&slot.get]).await? == content, "the download differs");
            Ok(())
        };
        let (by_ingress, by_gateway, by_default) =
            tokio::join!(transfer(ingress, "alice"), transfer(gateway, "hatter"), transfer(unconfigured, "hare"));
        by_ingress.context("Ingress")?;
        by_gateway.context("Gateway")?;
        let error = by_default.err().context("Traefik no longer needs the setting")?;
        ensure!(error.to_string() == "the upload failed", error);
        Ok(())
    });
}

/// Applies the chart's routes, a Gateway that listens on `gateway`, and a Service for the node's listener on `http`.
async fn declare_routes(cluster: &Cluster, http: &Port, gateway: &Port) -> Result<()> {
    let kubectl = cluster.kubectl();
    let group = "gateway.networking.k8s.io";
    let kinds = [
        ("Gateway", "gateways", true),
        ("HTTPRoute", "httproutes", true),
        ("GRPCRoute", "grpcroutes", true),
        ("TLSRoute", "tlsroutes", true),
        ("BackendTLSPolicy", "backendtlspolicies", true),
    ];
    install_schemaless(&kubectl, group, "v1", "Namespaced", &kinds).await?;
    install_schemaless(&kubectl, group, "v1", "Cluster", &[("GatewayClass", "gatewayclasses", true)]).await?;
    install_schemaless(&kubectl, group, "v1beta1", "Namespaced", &[("ReferenceGrant", "referencegrants", false)])
        .await?;

    let site = Releases::new(cluster).await?;
    let issued = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
    let objects = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/chart/traefik.yaml"))?
        .replace("NODE_PORT", &http.number().to_string())
        .replace("GATEWAY_PORT", &gateway.number().to_string())
        .replace("TLS_CERTIFICATE", &serde_json::to_string(&issued.cert.pem())?)
        .replace("TLS_KEY", &serde_json::to_string(&issued.signing_key.serialize_pem())?);
    site.apply(&objects).await?;
    let set = format!(
        "--set={DIRECT},service.files.enabled=true,clients.publicUrl=https://{HOST},clients.ingress.enabled=true,\
         clients.httpRoute.enabled=true,clients.httpRoute.parentRefs[0].name=public"
    );
    site.apply(&site.template(SITE, &[GATEWAY_API, &set, "-s", "templates/web.yaml"]).await?).await.map(drop)
}

fn start_traefik(kubeconfig: &Path, port: &Port, flags: &[&str]) -> Result<Child> {
    let address = format!("--entryPoints.websecure.address={}", port.addr());
    let common = [&*address, "--entryPoints.websecure.http.tls", "--global.checkNewVersion=false", "--log.level=INFO"];
    Child::start(Program {
        name: nightly_tool("traefik")?,
        packages: "tests/scripts/tools nightly",
        args: common.iter().chain(flags).map(Into::into).collect(),
        // Inside a pod, Traefik would prefer that pod's cluster to the kubeconfig.
        env: vec![("KUBECONFIG", kubeconfig.into()), ("KUBERNETES_SERVICE_HOST", "".into())],
        logs: vec![],
    })
}

/// Sends a request to the proxy on `port`, and returns the body of a successful response.
async fn curl(port: &Port, args: &[&str]) -> Result<Vec<u8>> {
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--fail", "--insecure", "--noproxy", "*", "--connect-to", &format!("::{}", port.addr())]);
    let output = curl.args(args).kill_on_drop(true).output().await.context("cannot run curl")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}
