//! Tests common configuration mistakes: the object never becomes Ready, and `kubectl get -o wide` shows the reason.

use anyhow::ensure;
use serde_json::{Value, json};
use warren_cluster::eventually_slow;

use super::world::{self, World, within};

const AUTH_FAILURE_TEXTS: [&str; 2] = ["not-authorized", "correct spec.transport"];

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn misconfigured_objects_report_cause_and_remedy() {
    world::scenario(async |cluster| {
        let system = World::new(cluster, "operator").await?;
        let mut chat = World::new(cluster, "wrong").await?;
        chat.start_prosody().await?;
        system.install().await?;
        // The service `first` requests more CPU than this quota allows.
        let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "quota"},
            "spec": {"hard": {"requests.cpu": "10"}}});
        chat.apply(&quota.to_string()).await?;
        let secrets = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "site"}, "stringData": {
            "component": "change-me", "wrong": "chaneg-me", "database": "postgres://postgres@nowhere/postgres"}});
        chat.apply(&secrets.to_string()).await?;
        for name in ["one", "two"] {
            let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
                "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
            chat.apply(&claim.to_string()).await?;
        }
        let sqlite = |claim: &str| json!({"store": {"sqlite": {"claimName": claim}}});
        let postgres = || json!({"store": {"postgres": {"dsnSecretRef": {"name": "site", "key": "database"}}}});
        let with = |spec: Value, field: &str, value: Value| {
            let mut spec = spec;
            spec[field] = value;
            spec
        };
        let room = |service: &str, more: Value| with(more, "serviceRef", json!({"name": service}));
        let peer = json!({"jidExposure": "Real", "uplink": {"candidates": [{"peer": "denmrak"}]}});
        let over_quota = with(postgres(), "resources", json!({"requests": {"cpu": "20"}}));
        let wrong_image = with(sqlite("two"), "image", json!("localhost/none:1"));
        let no_key = with(sqlite("three"), "key", json!("none"));
        let twin = room("secret", json!({"localpart": "lobby"}));
        // Each case has a kind, a name, a spec, the expected reason, and two strings that the status message must
        // contain: one from the cause and one from the remedy.
        let table = [
            ("mucs", "image", wrong_image, "ImagePullFailed", ["localhost/none:1", "correct spec.image"]),
            ("mucs", "claim", sqlite("none"), "Unschedulable", ["none", "add the missing resources"]),
            ("mucs", "first", over_quota, "PodsRefused", ["exceeded quota", "raise the quota"]),
            ("mucs", "second", postgres(), "DatabaseInUse", ["first", "another database"]),
            ("mucs", "missing", no_key, "SecretNotFound", ["none", "available keys: component"]),
            // This reason appears only after the pod has started and tried to connect.
            ("mucs", "secret", with(sqlite("one"), "key", json!("wrong")), "NotConnected", AUTH_FAILURE_TEXTS),
            ("froom", "service", room("caht", json!({})), "ServiceNotFound", ["caht", "add it"]),
            ("froom", "peer", room("secret", json!({"federation": peer})), "PeerNotFound", ["denmrak", "add it"]),
            ("froom", "lobby", room("secret", json!({})), "NotConnected", AUTH_FAILURE_TEXTS),
            ("froom", "twin", twin, "JidConflict", ["lobby", "another address"]),
        ];
        for (kind, name, spec, ..) in &table {
            let mut spec = spec.clone();
            let kind = if *kind == "mucs" {
                let key = spec.as_object_mut().and_then(|spec| spec.remove("key")).unwrap_or(json!("component"));
                // Prosody has a component only for rooms.example.org.
                let domain = if *name == "secret" { "rooms" } else { name };
                spec["domain"] = json!(format!("{domain}.example.org"));
                spec["homeDomains"] = json!(["example.org"]);
                let secret = json!({"name": "site", "key": key});
                spec["transport"] = json!({"component": {"host": "prosody", "port": 5347, "secretRef": secret}});
                "MucService"
            } else {
                "FederatedRoom"
            };
            let object =
                json!({"apiVersion": "warren.chat/v1", "kind": kind, "metadata": {"name": name}, "spec": spec});
            chat.apply(&object.to_string()).await?;
        }
        for (kind, name, _, reason, words) in &table {
            eventually_slow(&format!("{kind} {name} reports {reason}"), async || {
                let line = chat.kubectl(&["get", kind, name, "-o", "wide", "--no-headers"]).await?;
                let matches = ["False", reason].iter().chain(words).all(|word| line.contains(word));
                ensure!(matches, "{line}");
                Ok(())
            })
            .await?;
        }
        // An object that was Ready even briefly would have left a `Ready` Event, so there must be none. As a control,
        // the same query must find a `ServiceNotFound` Event.
        for (reason, expected) in [("ServiceNotFound", true), ("Ready", false)] {
            let selector = format!("--field-selector=reason={reason}");
            let events = chat.kubectl(&["get", "events", &selector, "-o", "name"]).await?;
            ensure!(events.trim().is_empty() != expected, "{reason}: {events}");
        }
        // The API server itself rejects a name that is longer than 63 characters.
        let name = "a".repeat(64);
        let service = json!({"apiVersion": "warren.chat/v1", "kind": "MucService", "metadata": {"name": name},
            "spec": {"domain": "long.example.org", "homeDomains": ["example.org"], "transport": {"s2s": {}}}});
        let refused = chat.apply(&service.to_string()).await;
        ensure!(refused.is_err_and(|error| format!("{error:#}").contains("at most 63 characters")), "{name}");
        let begin = std::time::Instant::now();
        within(60, chat.delete()).await?;
        system.uninstall().await?;
        within(30, system.delete()).await?;
        warren_testkit::figure!("deletion of all objects: {:.1} s", begin.elapsed().as_secs_f64());
        world::delete_crds(cluster).await
    });
}
