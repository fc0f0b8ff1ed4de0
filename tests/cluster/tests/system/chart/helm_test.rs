//! Tests the pods of `helm test`.

use anyhow::ensure;
use serde_json::json;

use super::{
    DIRECT, PROSODY, SITE, find, objects,
    release::{Releases, scenario},
    site,
};

#[test]
fn reader_is_the_next_account_that_the_room_admits() {
    let private = "rooms.ops.config.membersOnly=true";
    let entry = |jid: &str, affiliation: &str| {
        let entry = "rooms.ops.affiliations.entries[0]";
        format!("{PROSODY},server.users={{alice,bob,carol}},{entry}.jid={jid},{entry}.affiliation={affiliation}")
    };
    let own = "test.jid=a@example.org,test.passwordSecret=a,test.room=ops@rooms.example.org";
    for (values, expected) in [
        (DIRECT.to_owned(), Some(("bob", "warren-clients", "password.bob"))),
        (format!("{DIRECT},clients.users={{alice}}"), None),
        (format!("{DIRECT},{private}"), None),
        (format!("{private},{}", entry("example.org", "Member")), Some(("bob", "warren-server-users", "bob"))),
        (format!("{private},{}", entry("carol@example.org", "Owner")), Some(("carol", "warren-server-users", "carol"))),
        (entry("bob@example.org", "Outcast"), Some(("carol", "warren-server-users", "carol"))),
        (format!("{own},test.readerJid=b@example.org,test.readerPasswordSecret=b"), Some(("b", "b", "password"))),
    ] {
        let all = site(&["--set", &values]);
        let env = find(&all, "Pod warren-talk")["spec"]["containers"][0]["env"].as_array().unwrap();
        let variable = |name: &str| env.iter().find(|variable| variable["name"] == name);
        let reader = variable("WARREN_READER").zip(variable("WARREN_READER_PASSWORD"));
        assert_eq!(
            reader.map(|(jid, password)| json!([jid["value"], password["valueFrom"]["secretKeyRef"]])),
            expected.map(|(user, name, key)| json!([format!("{user}@example.org"), {"name": name, "key": key}])),
            "{values}"
        );
    }
}

#[test]
fn peers_are_reported_and_only_a_required_one_fails_the_test() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/kubernetes/hq.yaml");
        let rendered = releases
            .template(SITE, &["-f", example, "--set=serviceAccount.create=true,serviceAccount.name=default"])
            .await?;
        releases.apply(&rendered).await?;
        let all = objects(&rendered);
        let test = async || releases.run_pod(&find(&all, "Pod chat-test")["spec"], &["--timeout=0"]).await;
        let ready = json!({"conditions": [{"type": "Ready", "status": "True", "reason": "Ready", "message": "",
            "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z"}]});
        releases.set_status("mucs/chat", &ready).await?;
        // These rooms are not part of the release.
        let apply_room = async |name: &str, service: &str, required: &[&str]| {
            let federation = json!({"jidExposure": "Real", "downlinks": [{"peer": "ship"}], "required": required});
            let room = json!({"apiVersion": "warren.chat/v1", "kind": "FederatedRoom", "metadata": {"name": name},
                "spec": {"serviceRef": {"name": service}, "federation": federation}});
            releases.apply(&room.to_string()).await
        };
        let check = async |peering: &str, site: &str, passes: bool| {
            let peers = json!({"peers": [{"peer": "ship", "direction": "Downlink", "state": peering}]});
            releases.set_status("froom/ops", &peers).await?;
            releases.set_status("fpeer/ship", &json!({"site": {"state": site}})).await?;
            let output = test().await?;
            let report = format!("FederationPeer ship is {site}\nFederatedRoom ops is shared with ship ({peering})\n");
            ensure!(output.ok == passes && output.stdout.starts_with(&report), "{output:?}");
            ensure!(output.stdout.contains("ops requires the peer ship") != passes, "{output:?}");
            Ok(())
        };
        apply_room("elsewhere", "other", &["ship"]).await?;
        apply_room("ops", "chat", &[]).await?;
        check("Unreachable", "Offline", true).await?;

        apply_room("ops", "chat", &["ship"]).await?;
        check("Joined", "Connected", true).await?;
        check("Rejected", "Connected", false).await?;
        check("Idle", "Suspended", false).await?;
        check("Idle", "Untested", false).await?;
        // A peer that does not follow this site connects only while its room has occupants.
        releases.kubectl(&["patch", "fpeer/ship", "--type=merge", r#"-p={"spec": {"offersRooms": false}}"#]).await?;
        check("Idle", "Untested", true).await
    });
}
