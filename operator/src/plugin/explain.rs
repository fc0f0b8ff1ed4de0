//! `kubectl warren explain`: explains why a room is not ready, and suggests the next command.

mod undeclared;

use std::fmt::Write as _;

use anyhow::bail;
use kube::{Api, ResourceExt};
use warren_crds::status::LinkDirection;
use warren_crds::{FederatedRoom, MucService};
use warren_model::PeeringStatus;
use warren_terminal::Escaped;

use super::tables::{address, conditions};
use super::{Target, plain};
use crate::build::service_of;
use crate::conditions::{get, names as n};
use crate::reason::{Reason, Validation};

/// A room's status lists the peers that need attention first.
const MAX_EXPLAINED_PEERS: usize = 5;

/// Returns the explanation for the FederatedRoom `name`, or else for the room with that localpart or address.
pub(super) async fn run(target: &Target, name: &str) -> anyhow::Result<String> {
    let Target { client, namespace, .. } = target;
    let rooms = Api::<FederatedRoom>::namespaced(client.clone(), namespace);
    // The address of a copy need not be a valid name of an object.
    let is_object_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    let room = if is_object_name { rooms.get_opt(name).await.map_err(plain)? } else { None };
    let Some(room) = room else {
        let missing = format!("there is no FederatedRoom {name} in namespace {namespace}");
        return match undeclared::find(target, name).await {
            Ok(Some(text)) => Ok(text),
            Ok(None) => bail!("{missing}; kubectl warren rooms -n {namespace} lists the rooms"),
            Err(error) => Err(error.context(format!("{missing}, and the other rooms cannot be listed"))),
        };
    };
    let (service_namespace, service) = service_of(&room);
    let services = Api::<MucService>::namespaced(client.clone(), &service_namespace);
    // Errors are ignored, because a user who may read the room may lack permission to read its service.
    Ok(explain(&room, services.get_opt(&service).await.ok().flatten().as_ref()))
}

/// Explains whether users can join a room and, if there is a problem, which command to run next.
fn explain(room: &FederatedRoom, service: Option<&MucService>) -> String {
    let (namespace, name) = (room.namespace().unwrap_or_default(), room.name_any());
    let (service_namespace, service_name) = service_of(room);
    let Some(ready) = get(conditions(room), n::READY) else {
        return format!(
            "{name} has not been reconciled yet. Is the operator running?\n\nNext: kubectl get pods -A -l app.kubernetes.io/name=warren-operator\n"
        );
    };
    let status = service.and_then(|service| service.status.as_ref());
    // Check the MucService's status too, because it shows an outage sooner. The operator updates a room's status only
    // after the outage has lasted a minute.
    let unavailable =
        status.and_then(|status| get(&status.conditions, n::AVAILABLE)).is_some_and(|c| c.status == "False");
    let degraded = status.and_then(|status| get(&status.conditions, n::DEGRADED)).filter(|c| c.status == "True");
    let address = Escaped(address(room));
    let mut text = if ready.status != "True" {
        format!("{address} is not ready ({}): {}.\n", Escaped(&ready.reason), Escaped(&ready.message))
    } else if unavailable {
        format!("Users cannot join {address}.\n")
    } else if degraded.is_some() {
        format!("{address} is ready, but its service is degraded, so users may be affected.\n")
    } else {
        format!("Users can join {address}.\n")
    };
    let peers = room.status.as_ref().map_or(&[][..], |status| &status.peers);
    let has_equal_sites = room.spec.federation.as_ref().is_some_and(|it| it.equal_sites == Some(true));
    for peer in peers.iter().take(MAX_EXPLAINED_PEERS) {
        let description = match peer.state {
            PeeringStatus::Idle if has_equal_sites => "has not joined",
            PeeringStatus::Idle => "is idle: the peering starts when a user joins the room",
            PeeringStatus::Connecting => "is connecting: no response yet",
            PeeringStatus::Joined => "is joined: messages reach both sites",
            PeeringStatus::Degraded => "is joined, but is not responding",
            PeeringStatus::Unreachable => "is unreachable: the room keeps working locally and resyncs later",
            PeeringStatus::Rejected if peer.direction == LinkDirection::Downlink => {
                "is refused: this site's configuration must allow it"
            }
            PeeringStatus::Rejected => "rejected this room: the peer's configuration must allow it",
        };
        let _ = writeln!(text, "Peer {} {description}.", Escaped(&peer.peer));
    }
    if peers.len() > MAX_EXPLAINED_PEERS {
        let _ = writeln!(text, "For the other peers, run: kubectl warren peers -n {}", Escaped(&service_namespace));
    }
    let federated = get(conditions(room), n::FEDERATED).filter(|c| c.reason != Reason::PeeringsIdle.as_str());
    for cause in federated.iter().flat_map(|federated| federated.message.lines()) {
        let _ = writeln!(text, "Federation: {}.", Escaped(cause));
    }
    let service_ready = status.and_then(|status| get(&status.conditions, n::READY));
    if let Some(service_ready) = service_ready.filter(|c| c.status != "True" && c.message != ready.message) {
        let line = format!(
            "Its MucService {service_namespace}/{service_name} is not ready ({}): {}.",
            service_ready.reason, service_ready.message
        );
        let _ = writeln!(text, "{}", Escaped(line));
    }
    if let Some(degraded) = degraded.filter(|c| service_ready.is_none_or(|ready| ready.message != c.message)) {
        let (reason, message) = (&degraded.reason, degraded.message.replace('\n', " "));
        let line = format!("Its MucService {service_namespace}/{service_name} is degraded ({reason}): {message}");
        let _ = writeln!(text, "{}", Escaped(line));
    }
    if ready.status == "True" && !unavailable && degraded.is_none() {
        return text;
    }
    let pods = format!("-n {service_namespace} -l app.kubernetes.io/instance={service_name}");
    let cause = service_ready.filter(|c| c.status != "True").or(degraded.filter(|_| ready.status == "True"));
    let reason = &cause.unwrap_or(ready).reason;
    let refused = status.and_then(|status| get(&status.conditions, n::ACCEPTED)).is_some_and(|c| c.status == "False");
    let next = match Reason::parse(reason) {
        _ if refused => format!("kubectl edit mucservice {service_name} -n {service_namespace}"),
        Some(Reason::NotConnected) => format!("kubectl logs {pods} --tail=20"),
        Some(Reason::ImagePullFailed | Reason::Unschedulable | Reason::PodConfigInvalid) => {
            format!("kubectl describe pods {pods}")
        }
        Some(Reason::PodsNotReady | Reason::AwaitingDatabase) => format!("kubectl logs {pods} --prefix --tail=20"),
        Some(Reason::PodsEnd | Reason::Invalid(Validation::DatabaseInUse)) => {
            format!("kubectl logs {pods} --previous --tail=20")
        }
        Some(Reason::AwaitingNodes | Reason::NoOwner) => format!("kubectl get pods {pods}"),
        Some(Reason::PodsRefused | Reason::ApplyFailed | Reason::ForeignObject) => {
            format!("kubectl describe mucservice {service_name} -n {service_namespace}")
        }
        Some(Reason::Pending) => "kubectl get pods -A -l app.kubernetes.io/name=warren-operator".to_owned(),
        _ if cause.is_some() && cause == degraded => {
            format!("kubectl warren status -n {service_namespace} --service {service_name}")
        }
        _ => format!("kubectl edit federatedroom {name} -n {namespace}"),
    };
    let _ = writeln!(text, "\nNext: {}", Escaped(next));
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn status(reason: &str, message: &str, status: &str) -> Value {
        json!({"conditions": [{"type": "Ready", "status": status, "reason": reason, "message": message,
            "lastTransitionTime": "2026-01-01T00:00:00Z"}]})
    }

    fn room(status: Value) -> FederatedRoom {
        let mut room =
            FederatedRoom::new("tea", serde_json::from_value(json!({"serviceRef": {"name": "chat"}})).unwrap());
        room.metadata.namespace = Some("party".to_owned());
        room.status = serde_json::from_value(status).unwrap();
        room
    }

    fn service(status: Value) -> MucService {
        let component = json!({"host": "h", "port": 1, "secretRef": {"name": "s", "key": "k"}});
        let spec = json!({"domain": "rooms.lit", "homeDomains": ["lit"], "transport": {"component": component}});
        let mut service = MucService::new("chat", serde_json::from_value(spec).unwrap());
        service.status = serde_json::from_value(status).unwrap();
        service
    }

    #[test]
    fn explain_shows_the_cause_and_the_next_command() {
        let waiting = room(status("AwaitingNodes", "no pod can be reached", "False"));
        let broken = service(status("ImagePullFailed", "the image \"x\" cannot be pulled", "False"));
        let text = explain(&waiting, Some(&broken));
        assert!(text.contains("tea is not ready (AwaitingNodes): no pod can be reached."), "{text}");
        assert!(text.contains("MucService party/chat is not ready (ImagePullFailed): the image \"x\""), "{text}");
        assert!(text.ends_with("Next: kubectl describe pods -n party -l app.kubernetes.io/instance=chat\n"), "{text}");
        let alone = explain(&waiting, None);
        assert!(alone.ends_with("Next: kubectl get pods -n party -l app.kubernetes.io/instance=chat\n"), "{alone}");
    }

    #[test]
    fn room_is_not_shown_as_joinable_while_its_service_is_unavailable() {
        let mut unavailable = status("AwaitingNodes", "no pod can be reached", "False");
        let available = unavailable["conditions"][0].clone();
        unavailable["conditions"].as_array_mut().unwrap().push(available);
        unavailable["conditions"][1]["type"] = json!("Available");
        let text = explain(&room(status("Ready", "", "True")), Some(&service(unavailable)));
        assert!(text.starts_with("Users cannot join tea.\nIts MucService party/chat is not ready"), "{text}");
        assert!(text.ends_with("Next: kubectl get pods -n party -l app.kubernetes.io/instance=chat\n"), "{text}");
    }

    #[test]
    fn room_is_not_shown_as_joinable_while_its_service_is_degraded() {
        for (reason, next) in [("OneWayStream", "warren status -n party --service chat"), ("PodsEnd", "logs -n party")]
        {
            let mut degraded = status(reason, "lit: nothing arrives", "True");
            degraded["conditions"][0]["type"] = json!("Degraded");
            let text = explain(&room(status("Ready", "", "True")), Some(&service(degraded)));
            assert!(
                !text.contains("can join") && text.contains(&format!("({reason}): lit: nothing arrives")),
                "{text}"
            );
            assert!(text.contains(&format!("\nNext: kubectl {next}")), "{text}");
        }
    }

    #[test]
    fn refused_service_suggests_editing_the_service() {
        let waiting = room(status("AwaitingNodes", "no pod can be reached", "False"));
        for reason in ["SecretNotFound", "DatabaseInUse"] {
            let mut refused = status(reason, "wrong", "False");
            let mut accepted = refused["conditions"][0].clone();
            accepted["type"] = json!("Accepted");
            refused["conditions"].as_array_mut().unwrap().push(accepted);
            let text = explain(&waiting, Some(&service(refused)));
            assert!(text.ends_with("Next: kubectl edit mucservice chat -n party\n"), "{text}");
        }
    }

    #[test]
    fn status_text_cannot_forge_a_line() {
        let forged = room(status("Bad\u{202e}", "closed\nNext: kubectl delete ns party", "False"));
        let text = explain(&forged, Some(&service(status("Bad", "other\nNext: true", "False"))));
        assert_eq!(text.lines().filter(|line| line.starts_with("Next:")).count(), 1, "{text}");
        assert_eq!(text.matches("Bad\\u{202e}").count(), 1, "{text}");
    }

    #[test]
    fn absent_equal_site_is_not_said_to_wait_for_a_user() {
        let mut all = status("Ready", "", "True");
        all["peers"] = json!([{"peer": "west", "direction": "Downlink", "state": "Idle"}]);
        let mut room = room(all);
        room.spec.federation = serde_json::from_value(json!({"equalSites": true})).unwrap();
        assert_eq!(explain(&room, None), "Users can join tea.\nPeer west has not joined.\n");
    }

    #[test]
    fn ready_room_has_no_suggested_command() {
        let mut all = status("Ready", "", "True");
        all["jid"] = json!("tea@rooms.lit");
        all["peers"] = json!([{"peer": "denmark", "direction": "Uplink", "state": "Joined"}]);
        let text = explain(&room(all), None);
        assert_eq!(text, "Users can join tea@rooms.lit.\nPeer denmark is joined: messages reach both sites.\n");
    }
}
