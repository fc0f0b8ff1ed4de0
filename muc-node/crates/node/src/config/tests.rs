//! Tests of how a whole node handles configuration objects: applying one to an existing room, removing one, and
//! rereading all of them from the store.

use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_control::{Applied, Change, RoomDeletion, UndeclaredOwners};
use warren_model::recovery::RecoveryRecord;
use warren_model::{
    Affiliation, Body, Completion, Generation, Incarnation, Lane, Now, Object, ObjectKind, ObjectName, ObjectSummary,
    PeerConfig, RoomConfig, RoomCreation, UnixMs, WriteId,
};
use warren_room::Site;
use warren_store::{Backend, LoadLimits, Memory, Ownership, Reader, Work};
use warren_xmpp::Stanza;

use super::{Outcome, apply_committed_change, finish_refresh};
use crate::host::Epochs;
use crate::io::READ_OBJECTS;
use crate::{Input, Node, Request, Settings, StoredState};

const NOW: Now = Now { mono: Duration::from_secs(1000), wall: UnixMs(1_700_000_000_000) };

/// A standalone node that was started from `store`.
fn node(store: &mut Memory, own: Ownership, requests: &mut Vec<Request>) -> Node {
    let settings = Settings {
        me: Incarnation(1),
        standalone: true,
        ttl: Duration::from_secs(6),
        epochs: Epochs::all(own.epoch),
        seed: [7; 32],
        lane: own.lane,
        host: crate::host::Settings::default(),
        egress: warren_egress::Settings::default(),
    };
    Node::new("rooms.lit", settings, StoredState::read(store).unwrap(), NOW, requests)
}

/// Stores a room's configuration object and then removes it. Returns one pair for each commit during the removal:
/// whether the object is still stored, and whether the room still refers to the object.
fn states_during_removal(destroy_on_delete: bool) -> Vec<(bool, bool)> {
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let jid: BareJid = "tea@rooms.lit".parse().unwrap();
    let name = ObjectName { kind: ObjectKind::FederatedRoom, namespace: "n".into(), name: "tea".into() };
    let body = Body::Room { jid: jid.clone(), config: RoomConfig::default(), destroy_on_delete };
    let object = Object { name: name.clone(), uid: "u".into(), generation: Generation(1), digest: String::new(), body };
    store.commit(own.lane, &[Work::Object { write_id: WriteId(0), object: Box::new(object) }]).unwrap();
    let (mut requests, mut answers, mut seen) = (Vec::new(), Vec::new(), Vec::new());
    let mut node = node(&mut store, own, &mut requests);
    let mut change = Some(Change::Remove { name, uid: "u".into(), deletion: RoomDeletion::AsDeclared });
    let window = LoadLimits { messages: 0, bytes: 0, keys: 0 };
    loop {
        if requests.is_empty() {
            let Some(change) = change.take() else { break };
            node.handle(Input::Change { call: 1, change }, NOW, &mut requests);
            seen.clear();
        }
        for request in std::mem::take(&mut requests) {
            let input = match request {
                Request::Read(read, query) => Input::Read(read, Ok(store.read(&query).unwrap())),
                Request::Write(work) => {
                    let (write_id, batch) = (work.write_id().unwrap(), store.commit(own.lane, &[work]).unwrap());
                    let room = store.load_room(&jid, window).unwrap();
                    let declared = room.is_some_and(|rows| !rows.room.object_uid.is_empty());
                    seen.push((!store.objects().unwrap().is_empty(), declared));
                    Input::Store(vec![Completion::Done { write_id, lane: own.lane, batch }])
                }
                Request::CallResult { outcome, .. } => {
                    answers.push(outcome);
                    continue;
                }
                other => panic!("{other:?}"),
            };
            node.handle(input, NOW, &mut requests);
        }
    }
    assert_eq!(answers, [Outcome::Done(Applied::Changed)]);
    assert_eq!(store.load_room(&jid, window).unwrap().is_none(), destroy_on_delete);
    seen
}

#[test]
fn stored_recovery_is_in_force_from_the_start_until_its_deadline_is_stored() {
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let record = RecoveryRecord { started: NOW.wall, ..RecoveryRecord::default() };
    let deadline = record.deadline();
    store.commit(own.lane, &[Work::Recovery { write_id: WriteId(0), record: Box::new(record) }]).unwrap();
    let mut node = node(&mut store, own, &mut Vec::new());
    let day = Duration::from_hours(24);
    for (wall, is_stored) in [(deadline.minus(day), true), (deadline, false), (deadline.plus(day), true)] {
        assert!(node.site().recovery.is_some(), "before {wall}");
        let now = Now { mono: NOW.mono + wall.since(NOW.wall), wall };
        let mut requests = Vec::new();
        node.handle(Input::Tick, now, &mut requests);
        for request in requests {
            let Request::Write(work @ Work::Recovery { write_id, .. }) = request else { continue };
            let completion = if is_stored {
                Completion::Done { write_id, lane: own.lane, batch: store.commit(own.lane, &[work]).unwrap() }
            } else {
                Completion::Failed { write_id, reason: "full".to_owned() }
            };
            node.handle(Input::Store(vec![completion]), now, &mut Vec::new());
        }
    }
    assert_eq!(node.site().recovery, None);
    assert_eq!(store.recoveries().unwrap()[0].ended, Some(deadline.plus(day)));
}

#[test]
fn object_is_deleted_after_its_room_is_withdrawn() {
    // This room was never used, so it is not stored yet. The removal takes three commits: create the room, detach it
    // from its object or destroy it, and delete the object.
    assert_eq!(states_during_removal(false), [(true, true), (true, false), (false, false)]);
    assert_eq!(states_during_removal(true), [(true, true), (true, false), (false, false)]);
}

#[test]
fn refresh_applies_missed_replacements() {
    let peer = |name: &str, uid: &str, domain: &str| {
        let name = ObjectName { kind: ObjectKind::FederationPeer, namespace: "n".into(), name: name.into() };
        let body = Body::Peer(PeerConfig { domain: domain.into(), ..PeerConfig::default() });
        Object { name, uid: uid.into(), generation: Generation(1), digest: domain.into(), body }
    };
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let before = [peer("a", "1", "a.lit"), peer("b", "2", "b.lit"), peer("c", "3", "c.lit")];
    let write = |object| Work::Object { write_id: WriteId(0), object: Box::new(object) };
    store.commit(own.lane, &before.map(write)).unwrap();
    let mut requests = Vec::new();
    let mut node = node(&mut store, own, &mut requests);
    requests.clear();

    // One peer was deleted and recreated, and the other two have swapped domains.
    let after = [peer("a", "4", "a.lit"), peer("b", "2", "c.lit"), peer("c", "3", "b.lit")];
    let stored = || after.iter().map(ObjectSummary::from).collect::<Vec<_>>();
    node.config.refresh(&mut node.requests);
    finish_refresh(&mut node, Ok(stored()), NOW);
    assert_eq!(node.registry().objects().cloned().collect::<Vec<_>>(), stored());
    assert_eq!(node.site().peers.len(), 3);
    let reads = node.requests.iter().filter(|request| matches!(request, Request::Read(READ_OBJECTS, _))).count();
    assert_eq!(reads, 1, "one refresh must resolve all conflicts");
}

#[test]
fn conflicting_change_triggers_another_refresh() {
    let room = |uid: &str| {
        let body = Body::Room {
            jid: "tea@rooms.lit".parse().unwrap(),
            config: RoomConfig::default(),
            destroy_on_delete: true,
        };
        let name = ObjectName { kind: ObjectKind::FederatedRoom, namespace: "n".into(), name: "tea".into() };
        Object { name, uid: uid.into(), generation: Generation(1), digest: String::new(), body }
    };
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let mut requests = Vec::new();
    let mut node = node(&mut store, own, &mut requests);
    apply_committed_change(&mut node, Change::Apply(Box::new(room("old"))), NOW);
    // The node missed the removal of the old object. It receives the new one while it is rereading all objects from the
    // store.
    node.config.refresh(&mut node.requests);
    apply_committed_change(&mut node, Change::Apply(Box::new(room("new"))), NOW);
    finish_refresh(&mut node, Ok(vec![(&room("new")).into()]), NOW);
    requests.clear();
    let later = Now { mono: NOW.mono + Duration::from_secs(2), ..NOW };
    node.handle(Input::Tick, later, &mut requests);
    assert!(requests.iter().any(|request| matches!(request, Request::Read(READ_OBJECTS, _))));
    finish_refresh(&mut node, Ok(vec![(&room("new")).into()]), later);
    assert!(node.registry().get("new").is_some());
}

/// Handles an input and executes the store operations that follow from it. Returns the other requests.
fn settle(node: &mut Node, store: &mut Memory, lane: Lane, input: Input, now: Now) -> Vec<Request> {
    let (mut inputs, mut others) = (std::collections::VecDeque::from([input]), Vec::new());
    while let Some(input) = inputs.pop_front() {
        let mut requests = Vec::new();
        node.handle(input, now, &mut requests);
        for request in requests {
            match request {
                Request::Read(read, query) => inputs.push_back(Input::Read(read, Ok(store.read(&query).unwrap()))),
                Request::Write(work) => {
                    let (write_id, batch) = (work.write_id(), store.commit(lane, &[work]).unwrap());
                    inputs.extend(
                        write_id.map(|write_id| Input::Store(vec![Completion::Done { write_id, lane, batch }])),
                    );
                }
                other => others.push(other),
            }
        }
    }
    others
}

#[test]
fn report_lists_the_undeclared_owners_of_an_adopted_room() {
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let mut node = node(&mut store, own, &mut Vec::new());
    node.config.site = Arc::new(Site { room_creation: RoomCreation::Anybody, ..Site::clone(node.site()) });
    node.host.set_site(&node.config.site, NOW);
    let name = ObjectName { kind: ObjectKind::FederatedRoom, namespace: "n".into(), name: "tea".into() };
    // Handles `input` at `minutes` after the start, and then requests the room's status. Returns the room's owners whom
    // its FederatedRoom object does not list.
    let mut owners_after = |input: Input, minutes: u64| {
        let now = Now { mono: NOW.mono + Duration::from_mins(minutes), ..NOW };
        settle(&mut node, &mut store, own.lane, input, now);
        let request = Input::RequestReports { call: 9, objects: vec![name.clone()] };
        match settle(&mut node, &mut store, own.lane, request, now).pop() {
            Some(Request::Reports { mut reports, .. }) => reports.pop()?.undeclared_owners,
            other => panic!("{other:?}"),
        }
    };
    let presence = |rest: &str| {
        let xml = format!("<presence from='alice@wonderland.lit/a' to='tea@rooms.lit/Alice' {rest}</presence>");
        Input::Stanza(Stanza::parse(xml.as_bytes()).unwrap())
    };
    let declare = |generation: i64, owner: &str| {
        let config =
            RoomConfig { affiliations: [(owner.parse().unwrap(), Affiliation::Owner)].into(), ..RoomConfig::default() };
        let body = Body::Room { jid: "tea@rooms.lit".parse().unwrap(), config, destroy_on_delete: false };
        let object = Object {
            name: name.clone(),
            uid: "u".into(),
            generation: Generation(generation),
            digest: owner.into(),
            body,
        };
        Input::Change { call: 1, change: Change::Apply(Box::new(object)) }
    };

    owners_after(presence("><x xmlns='http://jabber.org/protocol/muc'/>"), 0);
    let alice = UndeclaredOwners { count: 1, listed: vec!["alice@wonderland.lit".into()] };
    assert_eq!(owners_after(declare(1, "queen@wonderland.lit"), 0), Some(alice));
    owners_after(presence("type='unavailable'>"), 0);
    owners_after(Input::Tick, 10);
    assert_eq!(owners_after(Input::Tick, 20), None, "the owners of an unloaded room are unknown");
    assert_eq!(owners_after(declare(2, "alice@wonderland.lit"), 20), Some(UndeclaredOwners::default()));
}

/// Submits changes of one peer before any is stored, and then fails the writes whose bits are set in `failures`. A
/// change sets the peer's domain, or removes the peer.
fn check_overlapping_changes(domains: [Option<&str>; 3], failures: u8) {
    let name = ObjectName { kind: ObjectKind::FederationPeer, namespace: "n".into(), name: "peer".into() };
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let mut requests = Vec::new();
    let mut node = node(&mut store, own, &mut requests);
    requests.clear();
    for (call, domain) in (1..).zip(domains) {
        let name = name.clone();
        let uid = "u".to_owned();
        let change = match domain {
            Some(domain) => {
                let body = Body::Peer(PeerConfig { domain: domain.into(), ..PeerConfig::default() });
                Change::Apply(Box::new(Object { name, uid, generation: Generation(1), digest: domain.into(), body }))
            }
            None => Change::Remove { name, uid, deletion: RoomDeletion::AsDeclared },
        };
        node.handle(Input::Change { call, change }, NOW, &mut requests);
    }
    assert_eq!(requests.len(), domains.len());
    for (index, request) in requests.into_iter().enumerate() {
        let Request::Write(work) = request else { panic!("{request:?} before a commit") };
        let write_id = work.write_id().unwrap();
        let completion = if failures & (1 << index) == 0 {
            Completion::Done { write_id, lane: own.lane, batch: store.commit(own.lane, &[work]).unwrap() }
        } else {
            Completion::Failed { write_id, reason: "busy".into() }
        };
        node.handle(Input::Store(vec![completion]), NOW, &mut Vec::new());
    }
    let stored: Vec<_> = store.objects().unwrap().into_iter().map(|object| object.digest).collect();
    let used: Vec<_> = node.site().peers.keys().map(ToString::to_string).collect();
    assert_eq!(used, stored, "{domains:?} with the failures {failures:03b}");
}

#[test]
fn node_uses_the_stored_version_after_some_overlapping_writes_fail() {
    let [a, b, c] = ["a.lit", "b.lit", "c.lit"].map(Some);
    for domains in [[a, b, c], [a, a, b], [a, None, b], [a, b, None]] {
        for failures in 0..8 {
            check_overlapping_changes(domains, failures);
        }
    }
}

#[test]
fn repeated_removal_is_not_confirmed_before_the_first_is_stored() {
    let name = ObjectName { kind: ObjectKind::FederationPeer, namespace: "n".into(), name: "peer".into() };
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let mut node = node(&mut store, own, &mut Vec::new());
    let body = Body::Peer(PeerConfig { domain: "a.lit".into(), ..PeerConfig::default() });
    let object = Object { name: name.clone(), uid: "u".into(), generation: Generation(1), digest: "a".into(), body };
    settle(&mut node, &mut store, own.lane, Input::Change { call: 1, change: Change::Apply(Box::new(object)) }, NOW);
    let mut requests = Vec::new();
    for call in [2, 3] {
        let change = Change::Remove { name: name.clone(), uid: "u".into(), deletion: RoomDeletion::AsDeclared };
        node.handle(Input::Change { call, change }, NOW, &mut requests);
    }
    assert!(
        matches!(requests[..], [Request::Write(_), Request::CallResult { call: 3, outcome: Outcome::Failed(_) }]),
        "{requests:?}"
    );
}

#[test]
fn successor_takes_the_place_of_a_room_without_withdrawing_it() {
    let jid: BareJid = "tea@rooms.lit".parse().unwrap();
    let room = |uid: &str, generation: i64| {
        let config = RoomConfig { title: uid.into(), ..RoomConfig::default() };
        let body = Body::Room { jid: jid.clone(), config, destroy_on_delete: true };
        let name = ObjectName { kind: ObjectKind::FederatedRoom, namespace: "n".into(), name: "tea".into() };
        Box::new(Object { name, uid: uid.into(), generation: Generation(generation), digest: uid.into(), body })
    };
    let replacement = |predecessor: &str| Change::Replace { predecessor: predecessor.into(), object: room("new", 1) };
    let mut store = Memory::new();
    let own = store.take_over(Incarnation(1), NOW.wall).unwrap();
    let mut leader = node(&mut store, own, &mut Vec::new());
    settle(&mut leader, &mut store, own.lane, Input::Change { call: 1, change: Change::Apply(room("old", 5)) }, NOW);
    let join = Stanza::parse(b"<presence from='alice@wonderland.lit/a' to='tea@rooms.lit/Alice'/>").unwrap();
    settle(&mut leader, &mut store, own.lane, Input::Stanza(join), NOW);
    let stored_room = |store: &mut Memory| {
        let row = store.load_room(&jid, LoadLimits { messages: 0, bytes: 0, keys: 0 }).unwrap().unwrap().room;
        (row.id, row.object_uid)
    };
    let (id, _) = stored_room(&mut store);
    let mut follower = node(&mut store, own, &mut Vec::new());

    for (predecessor, declared_by) in [("another", "old"), ("old", "new"), ("old", "new")] {
        let input = Input::Change { call: 2, change: replacement(predecessor) };
        let requests = settle(&mut leader, &mut store, own.lane, input, NOW);
        let is_done = |request: &Request| matches!(request, Request::CallResult { outcome: Outcome::Done(_), .. });
        assert_eq!(requests.iter().any(is_done), declared_by == "new", "{requests:?}");
        assert_eq!(stored_room(&mut store), (id, declared_by.into()));
        assert_eq!(store.objects().unwrap()[0].uid, declared_by);
    }
    apply_committed_change(&mut follower, replacement("old"), NOW);
    assert_eq!(follower.registry(), leader.registry());
}
