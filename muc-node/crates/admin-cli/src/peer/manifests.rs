//! The objects that each side of a pairing declares. They depend only on the code and the arguments.

use serde_json::{Value, json};
use warren_admin::Site;
use warren_crds::pairing::to_yaml;
use warren_crds::{GROUP, VERSION};

use super::args::{InviteArgs, JoinArgs, PairingOptions};
use super::code::{Code, Profile};

/// The objects for one side of a pairing.
pub struct Manifests {
    /// The FederationPeer.
    pub peer: Value,
    /// The Secret with the secret of the code. The hub needs none.
    pub secret: Option<Value>,
}

/// The name of the Secret that belongs to the FederationPeer `peer`.
pub fn secret_name(peer: &str) -> String {
    format!("{peer}-pairing")
}

impl Manifests {
    pub(super) fn for_hub(site: &Site, args: &InviteArgs, code: &Code) -> Self {
        let mut spec = json!({
            "domain": code.site,
            "vouch": {"domains": code.users},
            "auth": {"pairing": {"codeSha256": code.pin(), "expires": code.expires, "deletionPolicy": "Retain"}},
        });
        if let Some(id) = &site.rebuild_id {
            spec["auth"]["pairing"]["rebuildId"] = json!(id);
        }
        if args.all_rooms {
            spec["rooms"] = json!({"all": true});
        } else if !args.rooms.is_empty() {
            spec["rooms"] = json!({"localparts": args.rooms});
        }
        if !code.standby.is_empty() {
            spec["standby"] = json!({"addresses": code.standby});
        }
        Self { peer: peer(&site.namespace, &args.name, code, &args.options, spec), secret: None }
    }

    pub(super) fn for_site(namespace: &str, args: &JoinArgs, code: &Code) -> Self {
        let name = &args.name;
        let endpoints: Vec<_> = code.addresses.iter().map(|at| json!({"host": at.host, "port": at.port})).collect();
        let mut spec = json!({
            "domain": code.hub,
            "vouch": {"any": true},
            "subscribe": true,
            "endpoints": endpoints,
            "auth": {"pairing": {"hubKeySha256": code.key, "secretRef": {"name": secret_name(name), "key": "secret"}}},
        });
        spec[if code.standby.is_empty() { "acceptsStandby" } else { "standsBy" }] = json!(!args.no_standby);
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": metadata(namespace, &secret_name(name)),
            "stringData": {"secret": code.secret},
        });
        Self { peer: peer(namespace, name, code, &args.options, spec), secret: Some(secret) }
    }

    /// States on further lines what the FederationPeer allows for people and their rooms.
    pub(super) fn people_remark(&self) -> String {
        let remarks = [
            ("sharesPeople", "\nLists of people may cross the link."),
            ("sharesPublicRooms", "\nRooms that users create for all sites may cross the link."),
            ("remoteOwners", "\nA room's owners may manage it from either site."),
        ];
        remarks.into_iter().filter(|(field, _)| self.peer["spec"][field] == true).map(|(_, text)| text).collect()
    }

    /// The shell command that creates or updates the Secret.
    pub(super) fn secret_command(&self) -> Option<String> {
        let secret = self.secret.as_ref()?;
        let namespace = secret["metadata"]["namespace"].as_str().map(|name| format!(" --namespace={name}"));
        // The value comes from a pairing code, which another party has written.
        let value = secret["stringData"]["secret"].as_str()?.replace('\'', r"'\''");
        Some(format!(
            "kubectl create secret generic {}{} --from-literal=secret='{value}' --dry-run=client -o yaml | kubectl apply -f -",
            secret_name(self.name()),
            namespace.unwrap_or_default()
        ))
    }

    /// The name of the FederationPeer.
    pub fn name(&self) -> &str {
        self.peer["metadata"]["name"].as_str().unwrap_or_default()
    }

    /// The objects as a YAML stream.
    pub fn to_yaml(&self) -> anyhow::Result<String> {
        self.secret.iter().chain([&self.peer]).map(|object| Ok(format!("---\n{}", to_yaml(object)?))).collect()
    }

    /// The values for the chart `warren-site`, without the Secret.
    pub fn to_values(&self) -> anyhow::Result<String> {
        Ok(to_yaml(&json!({"pairing": {"enabled": true}, "peers": {self.name(): self.peer["spec"]}}))?)
    }
}

/// Completes `spec` with the settings that both sides share.
fn peer(namespace: &str, name: &str, code: &Code, options: &PairingOptions, mut spec: Value) -> Value {
    spec["sharesUserRooms"] = json!(code.user_rooms);
    spec["sharesPeople"] = json!(!options.no_people);
    spec["sharesPublicRooms"] = json!(code.user_rooms);
    spec["remoteOwners"] = json!(code.remote_owners && !options.no_remote_owners);
    if code.auto {
        spec["profile"] = json!(Profile::Auto);
    } else if code.profile != Profile::Normal {
        spec["profile"] = json!(code.profile);
        spec["presence"] = json!("Summary");
        spec["catchUp"] = json!("LiveFirst");
    }
    json!({
        "apiVersion": format!("{GROUP}/{VERSION}"),
        "kind": "FederationPeer",
        "metadata": metadata(namespace, name),
        "spec": spec,
    })
}

fn metadata(namespace: &str, name: &str) -> Value {
    if namespace.is_empty() { json!({"name": name}) } else { json!({"name": name, "namespace": namespace}) }
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    #[test]
    fn only_slow_links_get_live_first_and_presence_summaries() {
        let matches = JoinArgs::augment_args(Command::new("join")).get_matches_from(["join", "CODE"]);
        let args = JoinArgs::from_arg_matches(&matches).unwrap();
        for (profile, expected) in [
            ("Normal", json!([null, null, null])),
            ("Slow", json!(["Slow", "LiveFirst", "Summary"])),
            ("HF", json!(["HF", "LiveFirst", "Summary"])),
        ] {
            let code = json!({"hub": "rooms.hq.lit", "addresses": [], "key": "", "secret": "", "expires": 0,
                "site": "rooms.ship.lit", "users": ["ship.lit"], "profile": profile, "userRooms": true});
            let manifests = Manifests::for_site("", &args, &serde_json::from_value(code).unwrap());
            let spec = &manifests.peer["spec"];
            assert_eq!(json!([spec["profile"], spec["catchUp"], spec["presence"]]), expected);
        }
    }
}
