//! Explains a room that has no FederatedRoom, such as a copy, from the nodes' reports.

use std::fmt::Write as _;

use warren_admin::{Peering, PeeringState, Reply, Request, Room, RoomOrigin};
use warren_terminal::Escaped;

use super::MAX_EXPLAINED_PEERS;
use crate::plugin::Target;
use crate::plugin::tables::ask_nodes;

/// Returns `None` if no service has a room with the localpart or address `name`.
pub(super) async fn find(target: &Target, name: &str) -> anyhow::Result<Option<String>> {
    let is_named = |room: &Room| room.room.as_str() == name || room.room.node().is_some_and(|it| it.as_str() == name);
    for service in target.services().await? {
        let rooms = ask_nodes(target, &service, Request::Rooms, |reply| match reply {
            Reply::Room(room) => Some(room),
            _ => None,
        });
        let Some(room) = rooms.await?.into_iter().find(is_named) else { continue };
        let peerings = ask_nodes(target, &service, Request::Peers, |reply| match reply {
            Reply::Peering(peering) => Some(peering),
            _ => None,
        });
        return Ok(Some(explain(&room, peerings.await?, &target.namespace)));
    }
    Ok(None)
}

fn explain(room: &Room, mut peerings: Vec<Peering>, namespace: &str) -> String {
    let origin = match room.origin {
        _ if room.conversation => "is a private conversation, and needs no FederatedRoom",
        RoomOrigin::Copy if room.detached => "is a detached copy: its original is gone, or is no longer shared",
        RoomOrigin::Copy => "is a copy of another site's room, and needs no FederatedRoom",
        RoomOrigin::UserCreated => "was created by a user, and needs no FederatedRoom",
        RoomOrigin::Declared => "is declared by a FederatedRoom",
        RoomOrigin::Undeclared | RoomOrigin::Unknown => "has outlived its FederatedRoom or its original",
    };
    let mut text = format!("{} {origin}.\n", Escaped(&room.room));
    peerings.retain(|peering| peering.room == room.room);
    peerings.sort_by_key(|peering| std::cmp::Reverse(peering.state));
    for Peering { peer, state, reason, .. } in peerings.iter().take(MAX_EXPLAINED_PEERS) {
        let separator = if reason.is_empty() { "" } else { ": " };
        let _ = writeln!(text, "{} is {state:?}{separator}{}.", Escaped(peer), Escaped(reason));
    }
    if let Some((namespace, name)) = room.resource.as_ref().and_then(|resource| resource.split_once('/')) {
        let _ = writeln!(text, "\nNext: kubectl warren explain {} -n {}", Escaped(name), Escaped(namespace));
    } else if room.detached || peerings.iter().any(|peering| peering.state > PeeringState::Joined) {
        let _ = writeln!(text, "\nNext: kubectl warren status -n {}", Escaped(namespace));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn copy_is_explained_with_its_original_and_a_next_step_only_during_a_fault() {
        let explained = |state: &str| {
            let room =
                json!({"room": "ops@ship", "title": "", "origin": "Copy", "localOccupants": 0, "remoteOccupants": 0});
            let peering = json!([{"room": "ops@ship", "peer": "ops@hq", "direction": "Uplink", "state": state,
                "reason": "", "backlog": 0, "lagMillis": 0, "bytesSent": 0, "bytesReceived": 0}]);
            explain(&from_value(room).unwrap(), from_value(peering).unwrap(), "chat")
        };
        let healthy = "ops@ship is a copy of another site's room, and needs no FederatedRoom.\nops@hq is Joined.\n";
        assert_eq!(explained("Joined"), healthy);
        assert!(explained("Unreachable").ends_with("Next: kubectl warren status -n chat\n"));
    }
}
