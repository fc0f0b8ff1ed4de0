//! Fifth step: what became of it, as status and, when it turns, as an Event. Written only if its meaning differs.

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use kube::Resource;
use kube::core::NamespaceResourceScope;
use kube::core::object::HasStatus;
use kube::runtime::events::{Event, EventType};
use serde::Serialize;
use serde::de::DeserializeOwned;
use warren_control::{ObjectReport, PeeringReport};
use warren_crds::status::{FederatedRoomStatus, MucServiceStatus, RoomCounts, RoomPeer};
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::{Body, ObjectName, PeeringStatus, ServiceConfig};

use crate::api::WriteError;
use crate::apply::Programmed;
use crate::build::{Details, Item, PeerOfRoom, Verdict};
use crate::conditions::names::{self as n};
use crate::conditions::{Is, get, is_true, set, summarise};
use crate::engine::Context;
use crate::pods::{Reach, SILENT, UNHOSTED, View};
use crate::stores::{Kept, Read, Stores};
use crate::trouble::Trouble;

/// One of the three kinds.
pub trait Kind:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()>
    + HasStatus<Status: Clone + Debug + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static>
    + Clone
    + Debug
    + DeserializeOwned
    + 'static
{
    /// Where the watch keeps them.
    fn store(stores: &Stores) -> &Kept<Read<Self>>;
    /// Its conditions.
    fn conditions(status: &Self::Status) -> &[Condition];
    /// The status that it should have.
    fn judge(known: &Observed<'_>, old: &Self::Status) -> Self::Status;
    /// What people are told beside Ready.
    fn turns(_: &Observed<'_>, _: &Self::Status, _: &Self::Status) -> Vec<Event> {
        Vec::new()
    }
}

/// An object as the watch has it, with the newest status that is known.
#[derive(Clone, Debug, Default)]
pub struct Current<S> {
    /// That this status is of.
    pub version: Option<String>,
    /// What is written there.
    pub status: S,
}

/// What a status is made of.
#[derive(Clone, Debug)]
pub struct Observed<'a> {
    /// The plan's.
    pub item: &'a Item,
    /// Rooms: peers that it does not name, and that have joined it.
    pub guests: Vec<PeerOfRoom>,
    /// What became of Apply.
    pub programmed: Programmed,
    /// What its service's pods say.
    pub view: View,
    /// The way from them to the users.
    pub reach: Reach,
    /// Services: why pods do not run.
    pub trouble: Option<Trouble>,
    /// Services: rooms that the pods have.
    pub programmed_rooms: usize,
    /// Services: replicas of the Deployment: all, ready, updated.
    pub replicas: Option<[i32; 3]>,
    /// Services: pods of the last release stay until other services have theirs of the new one.
    pub waits: bool,
    /// Now.
    pub now: Time,
}

impl Observed<'_> {
    fn generation(&self) -> i64 {
        self.item.generation.0
    }
}

/// `Accepted`, `Programmed` and `Paused`, which all kinds have.
fn common(known: &Observed<'_>, conditions: &mut Vec<Condition>) {
    let (generation, now) = (known.generation(), &known.now);
    let accepted = match &known.item.verdict {
        Verdict::Accepted(_) => (Is::True, n::ACCEPTED, known.item.warnings.clone()),
        Verdict::Refused(refusal) => (Is::False, refusal.reason.as_str(), refusal.message.clone()),
        Verdict::Waiting => (Is::Unknown, n::AWAITING_SECRET, "a Secret has not been read yet".to_owned()),
    };
    set(conditions, n::ACCEPTED, (accepted.0, accepted.1, &accepted.2), generation, now);
    let had = is_true(conditions, n::PROGRAMMED, generation);
    let programmed = match &known.programmed {
        Programmed::Yes => Some((Is::True, n::PROGRAMMED, String::new())),
        // The pods have it in their store, wherever they are.
        Programmed::NoNodes if had => None,
        Programmed::NoNodes => {
            let (reason, message) = no_pods(known);
            Some((Is::False, reason, message))
        }
        Programmed::Failed(words) => {
            let message = format!("the API server refuses {words}; it is tried again");
            Some((Is::False, n::APPLY_FAILED, message))
        }
        Programmed::Pending(why) => Some((Is::False, n::AWAITING_ACK, why.clone())),
        Programmed::Rejected(refusal) => {
            let field = if refusal.field.is_empty() { String::new() } else { format!("{}: ", refusal.field) };
            Some((Is::False, n::NODE_REJECTED, format!("{field}{} ({})", refusal.message, refusal.reason)))
        }
        Programmed::Foreign(what) => {
            let message = format!("{what} belongs to somebody else; delete or rename it, or rename the MucService");
            Some((Is::False, n::FOREIGN_OBJECT, message))
        }
        // What was programmed before stays in the pods.
        Programmed::Not if get(conditions, n::PROGRAMMED).is_some() => None,
        Programmed::Not => Some((Is::False, n::AWAITING_ACK, "the pods have not been told of it".to_owned())),
    };
    if let Some((is, reason, message)) = programmed {
        set(conditions, n::PROGRAMMED, (is, reason, &message), generation, now);
    }
    if known.item.paused {
        let message = "spec is not applied while the annotation warren.chat/paused is there";
        set(conditions, n::PAUSED, (Is::True, n::PAUSED_BY_ANNOTATION, message), generation, now);
    } else {
        conditions.retain(|c| c.type_ != n::PAUSED);
    }
}

/// Why nobody can be asked.
fn no_pods(known: &Observed<'_>) -> (&'static str, String) {
    match &known.trouble {
        Some(trouble) => (trouble.reason, trouble.message.clone()),
        None if is_stopped(known.item) => {
            (n::AWAITING_NODES, format!("spec.replicas is 0: it has no pods{}", maintenance(known)))
        }
        None => {
            let remedy = match known.item.details {
                Details::Service { selector: Some(_), .. } => "they are starting, or their logs say why",
                Details::Service { .. } => "an EndpointSlice must name them (docs/operator.md)",
                _ => "the MucService says why",
            };
            (n::AWAITING_NODES, format!("no pod can be reached: {remedy}{}", maintenance(known)))
        }
    }
}

fn is_stopped(item: &Item) -> bool {
    let Details::Service { children, .. } = &item.details else { return false };
    children.iter().any(|child| child.kind == "Deployment" && child.body["spec"]["replicas"] == 0)
}

/// What other sites have been told of a service that is away.
fn maintenance(known: &Observed<'_>) -> String {
    let Verdict::Accepted(object) = &known.item.verdict else { return String::new() };
    match &object.body {
        // One that is over may still stand there.
        Body::Service(ServiceConfig { maintenance_until: Some(until), .. })
            if i64::try_from(until.0).is_ok_and(|until| until > known.now.0.as_millisecond()) =>
        {
            format!("; other sites expect it back from maintenance by {until}")
        }
        _ => String::new(),
    }
}

/// Why the users cannot get to the rooms, though pods answer.
fn not_connected(reach: &Reach) -> String {
    if reach.trouble.is_empty() {
        return "pods answer, and none that they know of can be reached by XMPP".to_owned();
    }
    format!(
        "users cannot reach the rooms: {}; correct spec.transport of the MucService, the Secret that it names, or the XMPP \
         server",
        reach.trouble
    )
}

impl Kind for FederatedRoom {
    fn store(stores: &Stores) -> &Kept<Read<Self>> {
        &stores.rooms
    }
    fn conditions(status: &Self::Status) -> &[Condition] {
        &status.conditions
    }

    fn turns(known: &Observed<'_>, old: &Self::Status, new: &Self::Status) -> Vec<Event> {
        peer_turns(known, old, new)
    }

    fn judge(known: &Observed<'_>, old: &Self::Status) -> Self::Status {
        let mut new = old.clone();
        let (generation, now) = (known.generation(), &known.now);
        new.observed_generation = Some(generation);
        common(known, &mut new.conditions);
        let Details::Room { jid, peers } = &known.item.details else { return new };
        if jid.is_some() {
            new.jid.clone_from(jid);
        }
        if known.programmed == Programmed::Yes {
            new.config_version = Some(generation.to_string());
        }
        let conditions = &mut new.conditions;
        let was_hosted = get(conditions, n::HOSTED).is_some_and(|hosted| hosted.status == "True");
        if known.programmed == Programmed::Yes && known.reach.connected {
            set(conditions, n::HOSTED, (Is::True, n::OWNED, ""), generation, now);
        } else if known.programmed == Programmed::Yes {
            // A server that restarts must not rewrite every room.
            if !was_hosted || known.reach.away >= UNHOSTED {
                let message = not_connected(&known.reach);
                set(conditions, n::HOSTED, (Is::False, n::NOT_CONNECTED, &message), generation, now);
            }
        } else if get(conditions, n::HOSTED).is_some() && !known.view.nodes && known.view.silent >= UNHOSTED {
            let message = "its pods have been silent for a minute";
            set(conditions, n::HOSTED, (Is::Unknown, n::NO_OWNER, message), generation, now);
        } else if get(conditions, n::HOSTED).is_none() {
            set(conditions, n::HOSTED, (Is::Unknown, n::NO_OWNER, "no pod has been told of it"), generation, now);
        }
        if known.view.nodes || get(conditions, n::FEDERATED).is_none() {
            let peers = &[&peers[..], &known.guests].concat();
            new.peers = room_peers(peers, known.view.report.as_ref(), &old.peers, now);
            let joined = new.peers.iter().filter(|p| p.state == PeeringStatus::Joined).count();
            new.peer_summary = (!peers.is_empty()).then(|| format!("{joined}/{}", peers.len()));
            let (is, reason, message) = federated(peers, &new.peers);
            set(conditions, n::FEDERATED, (is, reason, &message), generation, now);
        }
        let mut order = vec![n::ACCEPTED, n::PROGRAMMED, n::HOSTED];
        if peers.iter().any(|p| p.required) {
            order.push(n::FEDERATED);
        }
        summarise(conditions, &order, generation, now);
        new
    }
}

/// A peer that was lost or has come (back), with its name as the second object: Events of one reason are counted
/// together otherwise, and keep the first one's text.
fn peer_turns(known: &Observed<'_>, old: &FederatedRoomStatus, new: &FederatedRoomStatus) -> Vec<Event> {
    let namespace = known.item.services.first().map(|service| service.0.clone());
    let turn = |peer: &RoomPeer| {
        let before = old.peers.iter().find(|p| p.peer == peer.peer).map(|p| p.state).unwrap_or_default();
        let (type_, reason) = match peer.state {
            PeeringStatus::Joined if before != PeeringStatus::Joined => (EventType::Normal, "PeerJoined"),
            PeeringStatus::Unreachable if before != PeeringStatus::Unreachable => (EventType::Warning, "PeerLost"),
            _ => return None,
        };
        let secondary = ObjectReference {
            api_version: Some(FederationPeer::api_version(&()).into_owned()),
            kind: Some(FederationPeer::kind(&()).into_owned()),
            namespace: namespace.clone(),
            name: Some(peer.peer.clone()),
            ..ObjectReference::default()
        };
        Some(Event {
            type_,
            reason: reason.to_owned(),
            note: Some(peer.peer.clone()),
            action: "Federate".to_owned(),
            secondary: Some(secondary),
        })
    };
    new.peers.iter().filter_map(turn).collect()
}

/// How each peer stands. `since` moves with the state only.
fn room_peers(peers: &[PeerOfRoom], report: Option<&ObjectReport>, old: &[RoomPeer], now: &Time) -> Vec<RoomPeer> {
    let state = |peer: &PeerOfRoom| {
        let mine = |p: &&PeeringReport| p.peer.domain().as_str() == peer.domain;
        let state = report.into_iter().flat_map(|r| &r.peerings).filter(mine).map(|p| p.state);
        // Several rooms of one peer may have joined: the best that works, else the worst.
        state.max_by_key(|s| (*s == PeeringStatus::Joined, *s)).unwrap_or_default()
    };
    let one = |peer: &PeerOfRoom| {
        let state = state(peer);
        let before = old.iter().find(|o| o.peer == peer.name && o.state == state);
        RoomPeer {
            peer: peer.name.clone(),
            direction: peer.direction,
            state,
            since: before.and_then(|b| b.since.clone()).or_else(|| Some(now.clone())),
            ..RoomPeer::default()
        }
    };
    peers.iter().map(one).collect()
}

fn federated(peers: &[PeerOfRoom], states: &[RoomPeer]) -> (Is, &'static str, String) {
    let which = |wanted: &[PeeringStatus], required: bool, what: &str| -> Option<String> {
        let mine = states.iter().zip(peers).filter(|(s, p)| wanted.contains(&s.state) && (!required || p.required));
        let names: Vec<&str> = mine.map(|(_, p)| p.name.as_str()).collect();
        (!names.is_empty()).then(|| format!("{}: {what}", names.join(", ")))
    };
    let (lost, check) = ([PeeringStatus::Unreachable], "cannot be reached; check the link, and the server over there");
    if peers.is_empty() {
        return (Is::True, n::NOT_FEDERATED, String::new());
    }
    let named = "this room is not admitted; it must be named over there";
    if let Some(rejected) = which(&[PeeringStatus::Rejected], false, named) {
        return (Is::False, n::PEER_REJECTED, rejected);
    }
    if let Some(required) = which(&lost, true, check) {
        return (Is::False, n::REQUIRED_PEER_UNREACHABLE, required);
    }
    if let Some(others) = which(&lost, false, check) {
        return (Is::True, n::OPTIONAL_PEER_UNREACHABLE, others);
    }
    if let Some(pending) = which(&[PeeringStatus::Connecting, PeeringStatus::Degraded], false, "no answer yet") {
        return (Is::False, n::PEERS_PENDING, pending);
    }
    if states.iter().all(|s| s.state == PeeringStatus::Joined) {
        return (Is::True, n::ALL_PEERS_JOINED, String::new());
    }
    (Is::True, n::PEERINGS_IDLE, "nobody is in the room on the joining side".to_owned())
}

impl Kind for FederationPeer {
    fn store(stores: &Stores) -> &Kept<Read<Self>> {
        &stores.peers
    }
    fn conditions(status: &Self::Status) -> &[Condition] {
        &status.conditions
    }

    fn judge(known: &Observed<'_>, old: &Self::Status) -> Self::Status {
        let mut new = old.clone();
        new.observed_generation = Some(known.generation());
        common(known, &mut new.conditions);
        summarise(&mut new.conditions, &[n::ACCEPTED, n::PROGRAMMED], known.generation(), &known.now);
        new
    }
}

impl Kind for MucService {
    fn store(stores: &Stores) -> &Kept<Read<Self>> {
        &stores.services
    }
    fn conditions(status: &Self::Status) -> &[Condition] {
        &status.conditions
    }

    fn turns(_: &Observed<'_>, old: &Self::Status, new: &Self::Status) -> Vec<Event> {
        moved(old, new).into_iter().collect()
    }

    fn judge(known: &Observed<'_>, old: &Self::Status) -> Self::Status {
        let mut new = old.clone();
        let (generation, now) = (known.generation(), &known.now);
        new.observed_generation = Some(generation);
        common(known, &mut new.conditions);
        let Details::Service { selector, rooms, accepted, database, .. } = &known.item.details else { return new };
        let count = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
        let (total, accepted) = (count(rooms.len()), count(*accepted));
        new.rooms = Some(RoomCounts { total, accepted, programmed: count(known.programmed_rooms) });
        new.selector.clone_from(selector);
        if database.is_some() && matches!(known.item.verdict, Verdict::Accepted(_)) {
            new.database.clone_from(database);
        }
        if let Some([all, ready, updated]) = known.replicas {
            (new.replicas, new.ready_replicas, new.updated_replicas) = (Some(all), Some(ready), Some(updated));
        }
        let conditions = &mut new.conditions;
        if known.view.nodes && known.reach.connected {
            set(conditions, n::AVAILABLE, (Is::True, n::CONNECTED, ""), generation, now);
        } else if known.view.nodes {
            set(conditions, n::AVAILABLE, (Is::False, n::NOT_CONNECTED, &not_connected(&known.reach)), generation, now);
        } else if known.view.silent >= SILENT || get(conditions, n::AVAILABLE).is_none() {
            let (reason, message) = no_pods(known);
            set(conditions, n::AVAILABLE, (Is::False, reason, &message), generation, now);
        }
        // Some pods may serve while others cannot start.
        let degraded = match &known.trouble {
            Some(trouble) => (Is::True, trouble.reason, trouble.message.as_str()),
            None if known.waits => {
                (Is::False, n::AWAITING_TURN, "its pods get the new release after those of other services")
            }
            None => (Is::False, n::AS_EXPECTED, ""),
        };
        set(conditions, n::DEGRADED, degraded, generation, now);
        summarise(conditions, &[n::ACCEPTED, n::PROGRAMMED, n::AVAILABLE], generation, now);
        new
    }
}

/// Another database is another service's rooms, or none.
fn moved(old: &MucServiceStatus, new: &MucServiceStatus) -> Option<Event> {
    (old.database.as_ref()? != new.database.as_ref()?).then(|| Event {
        type_: EventType::Warning,
        reason: "DatabaseChanged".to_owned(),
        note: Some(
            "spec.store names another database or volume than before, or the Secret with the database was made anew; what was \
             said before is where it was, unless you have copied it"
                .to_owned(),
        ),
        action: "Reconcile".to_owned(),
        secondary: None,
    })
}

/// Writes the status if it says something else than the one that is there, and tells people when Ready has turned.
///
/// # Errors
/// [`WriteError`]; an object that is gone is none.
pub async fn report<K: Kind>(
    ctx: &Context,
    known: &Observed<'_>,
    found: &Current<K::Status>,
) -> Result<(), WriteError> {
    let new = K::judge(known, &found.status);
    if new == found.status {
        return Ok(());
    }
    let ObjectName { namespace, name, .. } = &known.item.name;
    match ctx.writer.status::<K, K::Status>(namespace, name, &new).await {
        Ok(version) => ctx.written(&known.item.name, &known.item.uid, version, &new),
        Err(error) if error.is_gone() => return Ok(()),
        Err(error) => return Err(error),
    }
    if let Some((event, about)) = event::<K>(known, &found.status, &new) {
        ctx.writer.event(event, &about).await;
    }
    let warning = validation_warning(K::conditions(&found.status), K::conditions(&new));
    for event in K::turns(known, &found.status, &new).into_iter().chain(warning) {
        ctx.writer.event(event, &reference::<K>(known.item)).await;
    }
    Ok(())
}

/// An Event for new warnings of an accepted object, which are the message of its `Accepted` condition.
fn validation_warning(old: &[Condition], new: &[Condition]) -> Option<Event> {
    let accepted =
        get(new, n::ACCEPTED).filter(|accepted| accepted.status == "True" && !accepted.message.is_empty())?;
    get(old, n::ACCEPTED).is_none_or(|before| before.message != accepted.message).then(|| Event {
        type_: EventType::Warning,
        reason: "ValidationWarning".to_owned(),
        note: Some(accepted.message.clone()),
        action: "Validate".to_owned(),
        secondary: None,
    })
}

/// What has turned: Ready, by status or reason.
fn event<K: Kind>(known: &Observed<'_>, old: &K::Status, new: &K::Status) -> Option<(Event, ObjectReference)> {
    let ready = get(K::conditions(new), n::READY)?;
    let before = get(K::conditions(old), n::READY);
    if before.is_some_and(|b| (&b.status, &b.reason) == (&ready.status, &ready.reason)) {
        return None;
    }
    // What has never been ready is on its way, unless something is wrong.
    let is_normal =
        ready.status == "True" || before.is_none_or(|b| b.status != "True") && n::ON_ITS_WAY.contains(&&*ready.reason);
    let event = Event {
        type_: if is_normal { EventType::Normal } else { EventType::Warning },
        reason: ready.reason.clone(),
        note: (!ready.message.is_empty()).then(|| ready.message.clone()),
        action: "Reconcile".to_owned(),
        secondary: None,
    };
    Some((event, reference::<K>(known.item)))
}

fn reference<K: Kind>(item: &Item) -> ObjectReference {
    ObjectReference {
        api_version: Some(K::api_version(&()).into_owned()),
        kind: Some(K::kind(&()).into_owned()),
        namespace: Some(item.name.namespace.clone()),
        name: Some(item.name.name.clone()),
        uid: Some(item.uid.clone()),
        ..ObjectReference::default()
    }
}

/// Now, to the second, as conditions have it.
pub fn now() -> Time {
    let seconds = Timestamp::now().as_second();
    Time(Timestamp::from_second(seconds).unwrap_or_default())
}

/// What the watch has of an object.
pub fn found<S: Default>(meta: &ObjectMeta, status: Option<S>) -> Current<S> {
    Current { version: meta.resource_version.clone(), status: status.unwrap_or_default() }
}

/// A state of peers is told only when it has lasted.
pub const DEBOUNCE: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
