//! What Git and the secret store hold for each site. It outlasts the site's cluster.

use std::fs::read_to_string;

use anyhow::Result;
use serde_json::{Value, json};
use warren_testkit::peers::{Ca, Port};

/// The team's room, which is the same on every site.
pub const ROOM: &str = include_str!("room.yaml");
pub const ROOM_NAME: &str = "sre-incidents";
pub const TEAM_NAMESPACE: &str = "sre";
pub const SERVICE_NAMESPACE: &str = "warren";
/// The name by which the operator verifies the nodes' control listener.
pub const CONTROL_HOST: &str = "chat-control.warren.svc";
/// The members of the group `sre`. Each has an account on every site.
pub const PEOPLE: [&str; 3] = ["alice", "bob", "carol"];
pub const PASSWORD: &str = "curiouser-and-curiouser";

/// A site's name and addresses.
pub struct Site {
    pub name: &'static str,
    pub s2s: Port,
    pub c2s: Port,
    pub http: Port,
    pub control: Port,
}

impl Site {
    /// Reserves the site's ports, and issues the certificate for the domain of its rooms.
    pub fn new(name: &'static str, ca: &Ca) -> Result<Self> {
        let site = Self {
            name,
            s2s: Port::reserve()?,
            c2s: Port::reserve()?,
            http: Port::reserve()?,
            control: Port::reserve()?,
        };
        ca.issue(&[&site.room_domain()])?;
        Ok(site)
    }

    pub fn user_domain(&self) -> String {
        format!("{}.example.org", self.name)
    }

    pub fn room_domain(&self) -> String {
        format!("rooms.{}", self.user_domain())
    }

    /// The address of the team's room on this site.
    pub fn room(&self) -> String {
        format!("{ROOM_NAME}@{}", self.room_domain())
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.http.addr())
    }

    fn list_entry(&self) -> Value {
        json!({"name": self.name, "domain": self.room_domain(), "address": self.s2s.addr(), "url": self.url()})
    }

    /// The platform team's objects for this one of `sites`. `control_ca` has issued for [`CONTROL_HOST`].
    pub fn manifests(&self, sites: &[Self], sites_ca: &Ca, control_ca: &Ca, ntfy_url: &str) -> Result<String> {
        let secret = |name: &str, data: Value| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        let control_file =
            |extension: &str| read_to_string(control_ca.dir().join(format!("{CONTROL_HOST}.{extension}")));
        let control =
            json!({"tls.crt": control_file("crt")?, "tls.key": control_file("key")?, "ca.crt": control_ca.pem()});
        let accounts = PEOPLE.map(|name| format!("{name}(sre):{PASSWORD}\n")).concat();
        let list: Vec<_> = sites.iter().map(Self::list_entry).collect();
        let service = json!({
            "apiVersion": "warren.chat/v1", "kind": "MucService", "metadata": {"name": "chat"},
            "spec": {
                "domain": self.room_domain(),
                "displayName": self.name,
                "homeDomains": [self.user_domain()],
                "transport": {"s2s": {}},
                "tls": {"secretName": "control"},
                "clients": {
                    "domain": self.user_domain(), "publicUrl": self.url(), "requireTls": false,
                    "accountsSecretRef": {"name": "accounts", "key": "accounts"},
                    "notifications": {"ntfy": {"url": ntfy_url, "includeText": true}},
                },
                "equalSites": {"caSecretRef": {"name": "sites-ca", "key": "ca.crt"}, "sites": list},
                "allowedRooms": {"tenants": [{"namespace": TEAM_NAMESPACE, "equalSites": true}]},
            },
        });
        // The operator finds the node through this slice, which no controller writes here. It has a host name, because
        // the API server rejects loopback addresses.
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "FQDN",
            "metadata": {"name": "chat-control", "labels": {
                "warren.chat/control": "chat", "kubernetes.io/service-name": "chat-control",
            }},
            "ports": [{"name": "control", "port": self.control.number()}],
            "endpoints": [{"addresses": ["pod-0.localhost"]}],
        });
        let objects = [
            secret("control", control),
            secret("sites-ca", json!({"ca.crt": sites_ca.pem()})),
            secret("accounts", json!({"accounts": accounts})),
            service,
            slice,
        ];
        Ok(objects.map(|object| object.to_string()).concat())
    }
}
