//! What exists outside the clusters: the network, the CAs, the OpenID provider, ntfy and the administrator's checkout.

use std::{fs, net::SocketAddr, os::unix::fs::symlink, path::Path};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::process::Command;
use warren_cluster::{Network, Programs};
use warren_testkit::{
    peers::{Ca, Port, RunDir},
    real::ntfy::Ntfy,
};

use super::{OTHER_TEAM, SITES, TEAM, block, browser::Browser};
use crate::pods::company_login::Script;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const VALUES_DIR: &str = "integrations/argo-cd/equal-sites";
const VALUES: &str = include_str!("../../../../../integrations/argo-cd/equal-sites/values.yaml");
/// Kubernetes assigns the lowest node ports last.
const HTTPS_PORT: u16 = 30043;
const S2S_PORT: u16 = 30069;
pub const XMPP_PORT: u16 = 30022;

pub struct Company {
    /// Stands in for the public CAs.
    pub public_ca: Ca,
    pub ntfy: Ntfy,
    pub ntfy_token: String,
    provider: Script,
    _provider_port: Port,
    /// The guide's commands run here.
    checkout: RunDir,
    // Declared last, because the servers listen on it.
    pub network: Network,
}

impl Company {
    pub async fn start() -> Result<Self> {
        let network = Network::start().await?;
        let checkout = RunDir::new()?;
        let public_ca = Ca::new(&checkout.path().join("public"))?;
        for name in SITES {
            public_ca.issue(&[&domain(name), &address(name, HTTPS_PORT).ip().to_string()])?;
        }

        let port = Port::reserve_at(Network::HOST.into())?;
        let issuer = format!("https://{}", port.addr());
        let pem = public_ca.issue(&["provider", &Network::HOST.to_string()])?;
        let redirects = SITES.map(|name| format!("{}/oidc/callback", url(name)));
        let [member, neighbour, outsider] = [TEAM, OTHER_TEAM, "sales"].map(|group| json!({"groups": [group]}));
        let options = json!({
            "issuer": issuer,
            "listen": {"host": Network::HOST, "port": port.number()},
            "tls": {"cert": pem, "key": pem},
            "client": {"id": "warren", "secret": "CLIENT_SECRET", "redirectUri": redirects},
            "users": {
                "ann": member, "bob": member, "cara": member, "dave": member, "erin": member,
                "fay": neighbour, "gus": neighbour,
                "reader": member, "writer": member, "outsider": outsider, "invitee": outsider,
            },
        });
        let mut provider = Script::start("oidc-provider.mjs", &options)?;
        provider.expect("ready").await?;
        let (ntfy, ntfy_token) = start_ntfy().await?;

        symlink(Path::new(REPOSITORY).join("charts"), checkout.path().join("charts"))?;
        let values_dir = checkout.path().join(VALUES_DIR);
        fs::create_dir_all(&values_dir)?;
        fs::copy(Path::new(REPOSITORY).join(VALUES_DIR).join("ca.cnf"), values_dir.join("ca.cnf"))?;
        fs::write(values_dir.join("values.yaml"), values(&issuer, &ntfy)?.to_string())?;
        let company = Self { public_ca, ntfy, ntfy_token, provider, _provider_port: port, checkout, network };
        company.shell(Path::new("/dev/null"), block("openssl req")?).await?;
        Ok(company)
    }

    /// Runs commands in the checkout until one fails, and returns their standard output.
    pub async fn shell(&self, kubeconfig: &Path, script: &str) -> Result<String> {
        let programs = Path::new(Programs::find()?.kubectl).parent().context("the path of kubectl has no parent")?;
        let mut sh = Command::new("sh");
        sh.args(["-ec", script]).current_dir(self.checkout.path()).env("HOME", self.checkout.path());
        sh.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH")?)).env("KUBECONFIG", kubeconfig);
        sh.env("CURL_CA_BUNDLE", self.public_ca.path()).env("no_proxy", "*").env("NO_PROXY", "*");
        let output = sh.kill_on_drop(true).output().await?;
        ensure!(output.status.success(), "{script}\n{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Does the work of cert-manager for a site.
    pub async fn issue_certificates(&self, kubeconfig: &Path, name: &str) -> Result<()> {
        let domain = domain(name);
        let script = format!(
            "openssl req -x509 -CA ca.crt -CAkey ca.key -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
               -subj /CN=rooms.{domain} -addext subjectAltName=DNS:rooms.{domain},DNS:{domain} \
               -addext basicConstraints=CA:FALSE -keyout {name}.key -out {name}.crt
             kubectl create secret generic equal-sites-tls -n warren \
               --from-file ca.crt --from-file tls.crt={name}.crt --from-file tls.key={name}.key
             kubectl create secret generic public-tls -n warren --from-file ca.crt=public/ca.pem \
               --from-file tls.crt=public/{domain}.crt --from-file tls.key=public/{domain}.key"
        );
        self.shell(kubeconfig, &script).await.map(drop)
    }

    pub async fn log_in(&self, site: &str, user: &str) -> Result<Browser> {
        Browser::log_in(&url(site), self.public_ca.path(), user).await
    }

    /// A client without cookies.
    pub fn anonymous_browser(&self) -> Result<Browser> {
        Browser::new("", self.public_ca.path())
    }

    pub async fn remove_from_groups(&mut self, user: &str) -> Result<()> {
        self.provider.write(&json!({"users": {user: {"groups": ["alumni"]}}}).to_string()).await?;
        self.provider.expect("done").await
    }
}

/// Returns the server, and the only token with which one can post to it.
async fn start_ntfy() -> Result<(Ntfy, String)> {
    let settings = "auth-file: DIR/user.db\nauth-default-access: deny-all\nvisitor-request-limit-burst: 1000";
    let ntfy = Ntfy::start_with(Network::HOST, settings).await?;
    for command in ["user add warren", "access warren warren-* write-only", "access everyone warren-* read-only"] {
        ntfy.run(command).await?;
    }
    let output = ntfy.run("token add warren").await?;
    let token = output.split_whitespace().find(|word| word.starts_with("tk_")).context("ntfy has printed no token")?;
    Ok((ntfy, token.to_owned()))
}

/// The guide's values, with a second tenant. These clusters have no cert-manager, load balancer, ingress or public DNS.
fn values(issuer: &str, ntfy: &Ntfy) -> Result<Value> {
    let mut values: Value = serde_saphyr::from_str(VALUES)?;
    let mut sites = values["equalSites"]["sites"].take();
    for site in sites.as_array_mut().context("the values list no sites")? {
        let name = site["name"].as_str().context("a site has no name")?.to_owned();
        site["address"] = json!(address(&name, S2S_PORT));
        site["url"] = json!(url(&name));
    }
    values["equalSites"] = json!({"sites": sites, "secret": "equal-sites-tls"});
    values["certificate"] = json!({"secret": "public-tls"});
    values["extraObjects"] = json!([]);
    values["image"] = json!({});
    values["database"]["image"] = json!("localhost/postgres:1");
    values["storage"] = json!({"size": "1Gi"});
    values["serviceType"] = json!("NodePort");
    values["clients"]["ingress"] = json!({});
    values["clients"]["oidc"]["issuer"] = json!(issuer);
    values["clients"]["oidc"]["caSecretRef"] = json!({"name": "public-tls", "key": "ca.crt"});
    let service = &mut values["service"];
    service["networking"] = json!({"nodePort": S2S_PORT});
    service["clients"]["networking"] = json!({"nodePorts": {"https": HTTPS_PORT, "xmpp": XMPP_PORT}});
    service["clients"]["notifications"]["ntfy"]["url"] = json!(ntfy.url());
    let tenants = service["allowedRooms"]["tenants"].as_array_mut().context("the values list no tenants")?;
    tenants.push(json!({"namespace": OTHER_TEAM, "equalSites": true}));
    Ok(values)
}

/// The number of a site's cluster on the network.
pub fn cluster_number(name: &str) -> u8 {
    (1..).zip(SITES).find(|(_, site)| *site == name).expect("the values list only these sites").0
}

pub fn address(name: &str, node_port: u16) -> SocketAddr {
    (Network::node_address(cluster_number(name)), node_port).into()
}

pub fn domain(name: &str) -> String {
    format!("{name}.example.org")
}

pub fn url(name: &str) -> String {
    format!("https://{}", address(name, HTTPS_PORT))
}
