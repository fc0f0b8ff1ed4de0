//! The tables of `kubectl warren rooms` and `kubectl warren peers`, from the custom resources and the nodes' reports.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use futures::{TryStreamExt, future};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::ListParams;
use tokio::time::timeout;
use warren_admin::{PeerSummary, Reply, Request, RoomOrigin, Service};
use warren_admin_cli::Table;
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::PeeringStatus;

use super::{Target, plain, remark};
use crate::attention::urgency;
use crate::build::{PeerOfRoom, equal_sites, service_of};
use crate::conditions::{get, names as n};
use crate::gateway::client::GatewayClient;
use crate::reason::Reason;

/// How long a command waits for the nodes of one service before it prints the table without their report.
const NODES_TIMEOUT: Duration = Duration::from_secs(20);

const ROOM_COLUMNS: [&str; 6] = ["ADDRESS", "READY", "PEERS", "WHY NOT", "ORIGIN", "FEDERATION"];
const PEER_COLUMNS: [&str; 10] =
    ["PEER", "DOMAIN", "READY", "JOINED ROOMS", "STATE", "CAUSE", "AUTH", "VERSION", "LAST CONTACT", "PROBLEMS"];
/// With more peers than this, those that need no attention are only counted.
const MAX_LISTED_PEERS: usize = 10;

/// A row of a table, and the namespace of its object.
type Row<const N: usize> = (Option<String>, [String; N]);

/// Lists the FederatedRooms, followed by a hub's rooms and those that outlive their FederatedRoom.
pub(super) async fn rooms(target: &Target) -> anyhow::Result<String> {
    let mut rows: Vec<Row<6>> =
        declared_rooms(target).await?.iter().map(|room| (room.namespace(), room_row(room))).collect();
    rows.sort_by_key(|(_, [_, ready, .., federation])| {
        (
            ready == "True",
            ["-", Reason::AllPeersJoined.as_str(), Reason::PeeringsIdle.as_str()].contains(&federation.as_str()),
        )
    });
    let incomplete = |error: anyhow::Error| remark(format_args!("undeclared rooms may be missing: {error:#}"));
    for service in target.services().await.map_err(incomplete).unwrap_or_default() {
        let undeclared = ask_nodes(target, &service, Request::Rooms, |reply| match reply {
            Reply::Room(room) if room.conversation => None,
            Reply::Room(room) if !matches!(room.origin, RoomOrigin::Declared | RoomOrigin::UserCreated) => Some(room),
            _ => None,
        });
        for room in undeclared.await.map_err(incomplete).unwrap_or_default() {
            let origin = if room.detached { "Detached".to_owned() } else { format!("{:?}", room.origin) };
            rows.push((service.namespace(), [room.room.as_str(), "-", "-", "", &origin, "-"].map(str::to_owned)));
        }
    }
    Ok(render::<6, 7>(target, ROOM_COLUMNS, rows))
}

/// Lists the equal sites, and then the FederationPeers, starting with those that need attention.
pub(super) async fn peers(target: &Target) -> anyhow::Result<String> {
    let rooms = declared_rooms(target).await?;
    let peers = target.api::<FederationPeer>().list(&ListParams::default()).await.map_err(plain)?.items;
    // Only the nodes know how a peer has authenticated, and the rooms that have no FederatedRoom.
    let mut reported = Vec::new();
    let incomplete = |error: anyhow::Error| remark(format_args!("only declared rooms are counted: {error:#}"));
    let mut services = target.services().await.map_err(incomplete).unwrap_or_default();
    services.retain(|service| {
        service.spec.equal_sites.is_some() || peers.iter().any(|peer| peer.namespace() == service.namespace())
    });
    let mut site_rows = Vec::new();
    for service in services {
        let summaries = ask_nodes(target, &service, Request::Status, |reply| match reply {
            Reply::Status(status) => Some(status.peers),
            _ => None,
        });
        let summaries = summaries.await.map_err(incomplete).unwrap_or_default().concat();
        for site in equal_sites(&service) {
            site_rows.push((service.namespace(), equal_site_row(&site, &service, &summaries)));
        }
        reported.extend(summaries.into_iter().map(|summary| (service.namespace(), summary)));
    }
    let mut rows = peer_rows(&peers, &rooms, &reported);
    let summary = omit_healthy(&mut rows);
    site_rows.append(&mut rows);
    Ok(render::<10, 11>(target, PEER_COLUMNS, site_rows) + &summary)
}

/// Removes the rows of a large fleet that need no attention, and returns a line that counts them.
fn omit_healthy(rows: &mut Vec<Row<10>>) -> String {
    let mut counts = BTreeMap::<String, usize>::new();
    if rows.len() > MAX_LISTED_PEERS {
        rows.retain(|(_, [_, _, ready, _, state, cause, .., problems])| {
            let is_healthy = ready == "True" && cause.is_empty() && problems.is_empty() && is_healthy_state(state);
            if is_healthy {
                *counts.entry(state.clone()).or_default() += 1;
            }
            !is_healthy
        });
    }
    if counts.is_empty() {
        return String::new();
    }
    let counts: Vec<_> = counts.iter().map(|(state, count)| format!("{count} {state}")).collect();
    format!("\nNot listed: {}. kubectl get fpeer lists all sites.\n", counts.join(", "))
}

fn is_healthy_state(state: &str) -> bool {
    matches!(state, "Joined" | "Connected" | "Idle" | "Invited")
}

/// Lays out a table. Like kubectl, it starts with the namespace if the command covers all of them.
fn render<const N: usize, const WIDE: usize>(target: &Target, columns: [&str; N], rows: Vec<Row<N>>) -> String {
    if target.all_namespaces {
        let mut table = Table::<WIDE>::new(prepend("NAMESPACE", &columns));
        for (namespace, cells) in rows {
            table.push(prepend(namespace.unwrap_or_default(), &cells));
        }
        return table.to_string();
    }
    let mut table = Table::new(columns);
    for (_, cells) in rows {
        table.push(cells);
    }
    table.to_string()
}

fn prepend<T: Clone, const N: usize, const WIDE: usize>(first: T, rest: &[T; N]) -> [T; WIDE] {
    const { assert!(WIDE == N + 1) };
    let mut cells: [T; WIDE] = std::array::from_fn(|column| rest[column.saturating_sub(1)].clone());
    cells[0] = first;
    cells
}

async fn declared_rooms(target: &Target) -> anyhow::Result<Vec<FederatedRoom>> {
    let mut rooms = target.api::<FederatedRoom>().list(&ListParams::default()).await.map_err(plain)?.items;
    rooms.retain(|room| target.service.as_ref().is_none_or(|service| service_of(room).1 == *service));
    Ok(rooms)
}

/// Returns the replies to `request` that `select` accepts.
pub(super) async fn ask_nodes<T>(
    target: &Target,
    service: &MucService,
    request: Request,
    select: fn(Reply) -> Option<T>,
) -> anyhow::Result<Vec<T>> {
    let replies = GatewayClient::new(target.client.clone(), service)?.call(request);
    let selected =
        timeout(NODES_TIMEOUT, replies.try_filter_map(|reply| future::ok(select(reply))).try_collect()).await;
    Ok(selected.with_context(|| format!("the pods of MucService {} do not respond", service.name_any()))??)
}

pub(super) fn conditions(room: &FederatedRoom) -> &[Condition] {
    room.status.as_ref().map_or(&[], |status| &status.conditions)
}

pub(super) fn address(room: &FederatedRoom) -> String {
    room.status.as_ref().and_then(|status| status.jid.clone()).unwrap_or_else(|| room.name_any())
}

fn room_row(room: &FederatedRoom) -> [String; 6] {
    let ready = get(conditions(room), n::READY);
    let status = ready.map_or("", |ready| &ready.status);
    let why_not = ready.filter(|ready| ready.status != "True").map_or("", |ready| &ready.reason);
    let peers = room.status.as_ref().and_then(|status| status.peer_summary.as_deref()).unwrap_or("-");
    let federated =
        get(conditions(room), n::FEDERATED).filter(|federated| federated.reason != Reason::NotFederated.as_str());
    let federation = federated.map_or("-", |federated| &federated.reason);
    [&address(room), status, peers, why_not, "Declared", federation].map(str::to_owned)
}

/// `reported` holds the nodes' view of each peer, with the namespace of their service.
fn peer_rows(
    peers: &[FederationPeer],
    rooms: &[FederatedRoom],
    reported: &[(Option<String>, PeerSummary)],
) -> Vec<Row<10>> {
    let row = |peer: &FederationPeer| {
        let local = reported.iter().filter(|(namespace, _)| *namespace == peer.metadata.namespace);
        let summaries = local.map(|(_, summary)| summary).filter(|summary| summary.domain == peer.spec.domain);
        (peer.namespace(), peer_row(peer, rooms, &summaries.collect::<Vec<_>>()))
    };
    let mut rows: Vec<_> = peers.iter().map(row).collect();
    rows.sort_by_key(|(_, [_, _, ready, _, state, cause, .., problems])| {
        // An outage is routine in a fleet, whereas the other causes need an administrator.
        let is_routine = matches!(cause.as_str(), "" | "PeerUnreachable") && state != "Rejected" && problems.is_empty();
        (ready == "True", is_routine, cause.is_empty(), is_healthy_state(state))
    });
    rows
}

fn peer_row(peer: &FederationPeer, rooms: &[FederatedRoom], reported: &[&PeerSummary]) -> [String; 10] {
    let conditions = peer.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let (joined, state) = match reported {
        [summary] => (summary.joined.to_string(), summary.state_name()),
        _ => declared_peerings(peer, rooms),
    };
    let ready = get(conditions, n::READY);
    let degraded = get(conditions, n::DEGRADED).filter(|degraded| degraded.status == "True");
    let cause = ready.filter(|ready| ready.status != "True").or(degraded).map_or("", |cause| &cause.reason);
    let ready = ready.map_or("", |ready| &ready.status);
    let auth = reported.iter().find_map(|summary| Some(summary.link?.authentication?.name())).unwrap_or("-");
    let site = peer.status.as_ref().and_then(|status| status.site.clone()).unwrap_or_default();
    let contact = match &site.last_contact {
        Some(time) => time.0.to_string(),
        None if site.state == "Connected" => "now".to_owned(),
        None => "-".to_owned(),
    };
    let version = site.version.as_deref().unwrap_or("-");
    let problems = site.problem_summary.as_deref().unwrap_or_default();
    [peer.name_any().as_str(), &peer.spec.domain, ready, &joined, &state, cause, auth, version, &contact, problems]
        .map(str::to_owned)
}

/// An equal site has no resource of its own, so its row comes from the service's status and the nodes' report.
fn equal_site_row(site: &PeerOfRoom, service: &MucService, reported: &[PeerSummary]) -> [String; 10] {
    let status = service.status.as_ref();
    let ready = status.and_then(|status| get(&status.conditions, n::READY)).map_or("", |ready| &ready.status);
    let mut problems = status.into_iter().flat_map(|status| &status.problems);
    let cause = problems.find(|problem| problem.subject == site.domain).map_or("", |problem| &problem.reason);
    let Some(summary) = reported.iter().find(|summary| summary.domain == site.domain) else {
        return [site.name.as_str(), &site.domain, ready, "-", "Unknown", cause, "-", "-", "-", ""].map(str::to_owned);
    };
    let joined = summary.joined.to_string();
    let state = summary.state_name();
    let auth = summary.link.and_then(|link| link.authentication).map_or("-", |method| method.name());
    let version = summary.site.version().unwrap_or("-");
    let contact = match summary.site.last_contact {
        _ if state == "Connected" => "now".to_owned(),
        Some(time) => format!("{time:.0}"),
        None => "-".to_owned(),
    };
    let problems = summary.site.problem_summary();
    [site.name.as_str(), &site.domain, ready, &joined, &state, cause, auth, version, &contact, &problems]
        .map(str::to_owned)
}

/// The number of a peer's joined peerings and their worst state, according to the FederatedRooms.
fn declared_peerings(peer: &FederationPeer, rooms: &[FederatedRoom]) -> (String, String) {
    let name = peer.name_any();
    let namespace = peer.metadata.namespace.as_deref().unwrap_or("default");
    let rooms = rooms.iter().filter(|room| service_of(room).0 == namespace);
    let peerings = rooms.filter_map(|room| room.status.as_ref()).flat_map(|status| &status.peers);
    let states = peerings.filter(|peering| peering.peer == name).map(|peering| peering.state);
    let joined = states.clone().filter(|state| *state == PeeringStatus::Joined).count();
    let worst = states.max_by_key(|state| (urgency(*state), *state));
    (joined.to_string(), format!("{:?}", worst.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn condition(type_: &str, status: &str, reason: &str) -> Value {
        json!({"type": type_, "status": status, "reason": reason, "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z"})
    }

    fn room(state: &str, federated: &str) -> FederatedRoom {
        let status = json!({"jid": "tea@rooms.lit", "peerSummary": "0/1",
            "peers": [{"peer": "denmark", "direction": "Uplink", "state": state}],
            "conditions": [condition("Ready", "True", "Ready"), condition("Federated", "True", federated)]});
        let room = json!({"metadata": {"name": "tea"}, "spec": {"serviceRef": {"name": "chat"}}, "status": status});
        serde_json::from_value(room).unwrap()
    }

    #[test]
    fn idle_and_rejected_rooms_look_different() {
        let mut table = Table::new(ROOM_COLUMNS);
        table.push(room_row(&room("Idle", "PeeringsIdle")));
        table.push(room_row(&room("Rejected", "PeerRejected\u{202e}")));
        let expected = "\
ADDRESS         READY   PEERS   WHY NOT   ORIGIN     FEDERATION
tea@rooms.lit   True    0/1               Declared   PeeringsIdle
tea@rooms.lit   True    0/1               Declared   PeerRejected\\u{202e}
";
        assert_eq!(table.to_string(), expected);
    }

    #[test]
    fn peers_that_need_attention_come_first() {
        let peer = |n: usize| {
            let ready = condition("Ready", "True", "Ready");
            let conditions = match n {
                96 => vec![ready, condition("Degraded", "True", "PeerUnreachable")],
                97 => vec![ready, condition("Degraded", "True", "UsersNotVouched")],
                98 => vec![condition("Ready", "False", "SecretNotFound")],
                _ => vec![ready],
            };
            let peer = json!({"metadata": {"name": format!("ship{n}")}, "status": {"conditions": conditions},
                "spec": {"domain": format!("ship{n}.lit"), "vouch": {"any": true}}});
            serde_json::from_value(peer).unwrap()
        };
        let untested = PeerSummary { domain: "ship99.lit".to_owned(), ..PeerSummary::default() };
        let mut rows = peer_rows(&(0..100).map(peer).collect::<Vec<_>>(), &[], &[(None, untested)]);
        let names: Vec<_> = rows.iter().map(|(_, cells)| cells[0].as_str()).collect();
        assert_eq!(names[..5], ["ship98", "ship97", "ship96", "ship99", "ship0"]);
        assert_eq!(rows[0].1[5], "SecretNotFound");
        assert!(omit_healthy(&mut rows).starts_with("\nNot listed: 96 Idle."));
        assert_eq!(rows.len(), 4);
    }

    #[test]
    fn equal_site_shows_the_report_of_the_nodes_and_its_problem() {
        let sites =
            ["east", "west"].map(|name| json!({"name": name, "domain": format!("{name}.lit"), "address": "a:1"}));
        let problem =
            json!({"reason": "EqualSitesDiffer", "severity": "Warning", "subject": "west.lit", "message": ""});
        let service = json!({"metadata": {"name": "chat"},
            "spec": {"domain": "east.lit", "homeDomains": ["lit"],
                "equalSites": {"caSecretRef": {"name": "ca", "key": "k"}, "sites": sites}},
            "status": {"conditions": [condition("Ready", "True", "Ready")], "problems": [problem]}});
        let service = serde_json::from_value(service).unwrap();
        let west = &equal_sites(&service)[0];
        let state = warren_admin::PeeringState::Joined;
        let summary = PeerSummary { domain: "west.lit".to_owned(), state, joined: 2, ..PeerSummary::default() };
        assert_eq!(
            equal_site_row(west, &service, &[summary]),
            ["west", "west.lit", "True", "2", "Connected", "EqualSitesDiffer", "-", "-", "now", ""]
        );
        assert_eq!(equal_site_row(west, &service, &[])[4], "Unknown");
    }

    #[test]
    fn peer_shows_its_worst_peering_and_the_cause() {
        let conditions = [condition("Ready", "True", "Ready"), condition("Degraded", "True", "PeerRejected")];
        let peer = json!({"metadata": {"name": "denmark"}, "spec": {"domain": "denmark.lit", "vouch": {"any": true}},
            "status": {"conditions": conditions}});
        let peer = serde_json::from_value(peer).unwrap();
        let rooms = ["Idle", "Joined", "Rejected"].map(|state| room(state, ""));
        assert_eq!(
            peer_row(&peer, &rooms, &[]),
            ["denmark", "denmark.lit", "True", "1", "Rejected", "PeerRejected", "-", "-", "-", ""]
        );
        assert_eq!(peer_row(&peer, &rooms[..2], &[])[4], "Joined");
        assert_eq!(peer_row(&peer, &[], &[])[4], "Idle");
        let mut elsewhere = room("Rejected", "");
        elsewhere.metadata.namespace = Some("other".to_owned());
        assert_eq!(peer_row(&peer, &[elsewhere], &[])[4], "Idle", "the room belongs to another site");
    }
}
