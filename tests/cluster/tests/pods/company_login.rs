//! Tests company login in headless Chromium, on two federated releases of `charts/warren-site` without Prosody. The
//! browser and the OpenID provider are the scripts in `tests/browser`, and run on the host.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    process::Stdio,
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
};
use warren_cluster::eventually;
use warren_testkit::peers::{Ca, Port};

use super::{
    clients::{connector, create_secret, install_site, node_address, wait_until_ready, with_logs},
    disruption::{pods, wait_for_rollout},
    streams::domain,
    world::{self, World, within},
};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../browser");
/// The node ports for HTTPS are fixed, because they are part of `publicUrl`. Kubernetes assigns the lowest ports of the
/// range last.
const HQ_PORT: u16 = 30043;
const SHIP_PORT: u16 = 30044;
const CLIENT_SECRET: &str = "the client's secret";
const PEER_PASSWORD: &str = "correct horse battery";

#[test]
#[ignore = "needs root, containerd, Chromium and minutes: make cluster-test"]
fn browser_logs_in_talks_to_another_site_and_survives_its_pod() {
    world::scenario(async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let (hq, ship) = (World::new(cluster, "hq").await?, World::new(cluster, "ship").await?);
        system.install().await?;
        let node = node_address(&hq).await?;
        let [url, peer_url] = [HQ_PORT, SHIP_PORT].map(|port| format!("https://{}", SocketAddr::new(node, port)));

        let dir = tempfile::tempdir()?;
        let ca = Ca::new(dir.path())?;
        let provider_port = port_towards(node)?;
        let listen = provider_port.addr();
        let (issuer, pem) = (format!("https://{listen}"), ca.issue(&["provider", &listen.ip().to_string()])?);
        let provider = json!({
            "issuer": issuer,
            "listen": {"host": listen.ip(), "port": listen.port()},
            "tls": {"cert": pem, "key": pem},
            "client": {"id": "chat", "secret": CLIENT_SECRET, "redirectUri": format!("{url}/oidc/callback")},
            "users": {"ann": {"name": "Ann Lee", "groups": ["sre"]}, "bob": {"groups": ["sales"]}},
        });
        let mut provider = Script::start("oidc-provider.mjs", &provider)?;
        provider.expect("ready").await?;
        create_secret(&hq, "login", &json!({"secret": CLIENT_SECRET, "ca": ca.pem()})).await?;

        let mut values = site_values((&hq, "hq.test"), (&ship, "ship.test"), &url, HQ_PORT);
        values["clients"]["oidc"] = json!({
            "issuer": issuer,
            "clientId": "chat",
            "clientSecretRef": {"name": "login", "key": "secret"},
            "caSecretRef": {"name": "login", "key": "ca"},
            "refreshInterval": "3s",
        });
        values["rooms"]["incidents"]["groups"] = json!([{"name": "sre", "affiliation": "Member"}]);
        install_site(&hq, &values).await?;
        let mut values = site_values((&ship, "ship.test"), (&hq, "hq.test"), &peer_url, SHIP_PORT);
        values["replicas"] = json!(1);
        create_secret(&ship, "accounts", &json!({"all": format!("sam:{PEER_PASSWORD}")})).await?;
        values["service"]["clients"]["accountsSecretRef"] = json!({"name": "accounts", "key": "all"});
        values["rooms"]["incidents"]["federation"]["remoteMembers"] = json!("TrustPeer");
        values["rooms"]["incidents"]["federation"]["uplink"] =
            json!({"mode": "PrimaryPrimary", "join": "Always", "candidates": [{"peer": "other"}]});

        let options = json!({
            "url": url, "issuer": issuer, "room": format!("incidents@{}", domain(&hq)), "member": "ann", "outsider": "bob",
            "peerUrl": peer_url, "peerRoom": format!("incidents@{}", domain(&ship)),
            "peerUser": {"name": "sam", "password": PEER_PASSWORD},
            "screenshots": env!("CARGO_TARGET_TMPDIR"),
        });
        let result = async {
            // The ship's room joins at once, and would back off if the other site were not there yet.
            wait_until_ready(&hq, "2").await?;
            install_site(&ship, &values).await?;
            wait_until_ready(&ship, "1").await?;
            follow_browser(&hq, &mut provider, &options).await
        };
        with_logs(&[&hq, &ship], result.await).await?;

        system.uninstall().await?;
        tokio::try_join!(within(60, hq.delete()), within(60, ship.delete()), within(30, system.delete()))?;
        world::delete_crds(cluster).await
    });
}

/// The values of a site that shares the room `incidents`. Each site is given with the domain of its users. The room
/// domains are the names of the Services, so that cluster DNS resolves them.
fn site_values((chat, users): (&World, &str), (other, other_users): (&World, &str), url: &str, port: u16) -> Value {
    json!({
        "domain": users,
        "clients": {"publicUrl": url},
        "service": {
            "domain": domain(chat),
            "transport": {"s2s": {"requireTls": false}},
            "clients": {"networking": {"nodePorts": {"https": port}}},
        },
        "peers": {"other": {
            "domain": domain(other), "flavour": "Warren", "auth": {"mechanism": "Dialback"},
            "vouch": {"domains": [other_users]}, "rooms": {"localparts": ["incidents"]},
        }},
        "rooms": {"incidents": {
            "bookmark": true,
            "config": {"membersOnly": true},
            "affiliations": {"entries": [{"jid": "sam@ship.test", "affiliation": "Member"}]},
            "federation": {"jidExposure": "Real"},
        }},
    })
}

/// Runs `company-login.mjs`, and performs the steps that it requests.
async fn follow_browser(hq: &World, provider: &mut Script, options: &Value) -> Result<()> {
    let connector = connector(hq, "hq.test").await?;
    let (mut browser, mut native) = (Script::start("company-login.mjs", options)?, None);
    while let Some(line) = browser.output.next_line().await? {
        let step: Value = serde_json::from_str(&line)?;
        let password = step["password"].as_str().unwrap_or_default();
        match step["step"].as_str().unwrap_or_default() {
            // The Service already sends each connection to any pod.
            "at-provider" => {}
            // The browser may be connected to either pod, so both are deleted in turn.
            "kill-node" => {
                for pod in pods(hq).await? {
                    wait_for_rollout(hq, "{.status.readyReplicas}", "2").await?;
                    hq.kubectl(&["delete", "pod", &pod, "--timeout=55s"]).await?;
                }
            }
            "revoked" => ensure!(connector.login("ann", password).await.is_err(), "a revoked password is accepted"),
            "app-password" => {
                native = Some(eventually("ann can log in", async || connector.login("ann", password).await).await?);
            }
            "disable" => {
                provider.write(&json!({"users": {"ann": {"disabled": true}}}).to_string()).await?;
                provider.expect("done").await?;
            }
            other => bail!("unknown step {other:?}"),
        }
        browser.write("").await?;
    }
    ensure!(browser.child.wait().await?.success(), "the browser script failed; see its output above");
    let error = native.context("the script created no app password")?.expect_stream_error().await?;
    ensure!(error == "not-authorized", "the disabled account's client received {error}");
    Ok(())
}

/// A free port on the host's address in the network of the Kubernetes node `node`. Pods can connect to it.
fn port_towards(node: IpAddr) -> Result<Port> {
    let any: IpAddr = if node.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Connecting a UDP socket selects the source address, and sends nothing.
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((node, HQ_PORT))?;
    Port::reserve_at(socket.local_addr()?.ip())
}

/// A Node.js script that exchanges lines with the test. Its standard error is the test's.
pub struct Script {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Script {
    pub fn start(name: &str, options: &Value) -> Result<Self> {
        let mut command = Command::new("node");
        command.arg(format!("{SCRIPTS}/{name}")).arg(options.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped());
        // The sites have self-signed certificates, and are not reachable through the host's HTTP proxy.
        command.env("CHROMIUM_ARGS", "--ignore-certificate-errors\n--no-proxy-server");
        let mut child = command.kill_on_drop(true).spawn().context("Node.js is missing: run `make browser`")?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).context("the streams are not piped")?;
        Ok(Self { child, input, output: BufReader::new(output).lines() })
    }

    pub async fn expect(&mut self, expected: &str) -> Result<()> {
        let line = self.output.next_line().await?.context("the script has exited: has `make browser` been run?")?;
        ensure!(line == expected, "expected {expected:?}, but the script printed {line:?}");
        Ok(())
    }

    pub async fn write(&mut self, line: &str) -> Result<()> {
        Ok(self.input.write_all(format!("{line}\n").as_bytes()).await?)
    }
}
