use std::time::Duration;

use jid::BareJid;
use warren_model::recovery::{RecoveryRecord, RoomProgress, SourceState};
use warren_model::{PeerConfig, RecoveryRequest, StandbyRole, UnixMs};
use warren_room::Site;
use warren_xmpp::{Content, ns};

use super::records::Records;
use super::run::Run;
use super::wire::{self, Note, Page};

fn jid(text: &str) -> BareJid {
    BareJid::new(text).unwrap()
}

fn request(id: &str) -> RecoveryRequest {
    RecoveryRequest { id: id.into(), ..RecoveryRequest::default() }
}

fn hub() -> Site {
    let ship = PeerConfig { domain: "ship".into(), ..PeerConfig::default() };
    let standby = PeerConfig {
        domain: "standby".into(),
        standby: Some(StandbyRole::Standby { addresses: Vec::new() }),
        ..PeerConfig::default()
    };
    Site {
        domain: "hub".into(),
        peers: [ship, standby].map(|peer| (peer.domain.clone(), peer)).into(),
        ..Site::default()
    }
}

fn page(peer: &str, attributes: &str, rooms: &str) -> Option<Page> {
    let xml = format!("<holdings xmlns='{}' {attributes}>{rooms}</holdings>", ns::WARREN_FMUC);
    Page::parse(&Content::parse(xml.as_bytes()).unwrap().find(wire::LIST, ns::WARREN_FMUC).unwrap(), peer, "hub")
}

/// Returns the sources of the calls that are due.
fn poll(run: &mut Run, second: u64) -> Vec<String> {
    let recovery = Records::default().resolve(Some(&request("a")), &hub(), UnixMs(0)).unwrap();
    let due = run.poll(&recovery, &hub(), Duration::from_secs(second));
    due.calls.iter().map(|(_, call)| call.source.to_string()).collect()
}

fn run_with_ops_at(peers: &[&str]) -> Run {
    let mut run = Run::new(RecoveryRecord::default());
    poll(&mut run, 0);
    for peer in peers {
        run.sources.get_mut(*peer).unwrap().on_page(page(peer, "", "<room name='ops'/>").unwrap(), Duration::ZERO);
    }
    run
}

fn finish_ops(run: &mut Run, peer: &str) {
    let progress = RoomProgress { messages: 3, is_done: true, ..RoomProgress::default() };
    run.sources.get_mut(peer).unwrap().on_progress(
        &jid("ops@hub"),
        &jid(&format!("ops@{peer}")),
        progress,
        Duration::ZERO,
    );
}

#[test]
fn declared_recovery_is_in_force_at_once_and_runs_once_for_each_id() {
    let mut records = Records::default();
    for id in ["b", "a"] {
        let recovery = records.resolve(Some(&request(id)), &hub(), UnixMs(1)).unwrap();
        assert_eq!(recovery.trusted, ["standby".into()].into());
        let open = records.open().unwrap().clone();
        records.merge(RecoveryRecord { ended: Some(UnixMs(2)), ..open.clone() });
        records.merge(open);
        assert_eq!(records.resolve(Some(&request(id)), &hub(), UnixMs(3)), None);
    }
    assert_eq!(records.resolve(Some(&request("b")), &hub(), UnixMs(4)), None, "a revert in Git");
    assert_eq!(records.latest().unwrap().request, request("a"));
}

#[test]
fn ship_is_used_after_the_standby_and_a_new_leader_keeps_the_finished_peers() {
    let mut run = run_with_ops_at(&["ship", "standby"]);
    assert_eq!(poll(&mut run, 1), ["ops@standby"]);
    finish_ops(&mut run, "standby");
    finish_ops(&mut run, "standby");
    assert_eq!(poll(&mut run, 2), ["ops@ship"]);

    let mut successor = Run::new(run.record.clone());
    poll(&mut successor, 3);
    let states: Vec<_> = successor.record.sources.values().map(|source| (source.state, source.messages)).collect();
    assert_eq!(states, [(SourceState::Waiting, 0), (SourceState::Done, 3)]);

    assert!(!run.is_finished(Duration::MAX));
    finish_ops(&mut run, "ship");
    poll(&mut run, 3);
    assert!(run.is_finished(Duration::MAX) && run.record.is_complete());
}

#[test]
fn entries_that_were_left_out_may_still_arrive_from_another_peer() {
    let mut run = run_with_ops_at(&["ship", "standby"]);
    finish_ops(&mut run, "standby");
    for untrusted in [2, 0] {
        let progress = RoomProgress { untrusted, is_done: true, ..RoomProgress::default() };
        run.sources.get_mut("ship").unwrap().on_progress(&jid("ops@hub"), &jid("ops@ship"), progress, Duration::ZERO);
        poll(&mut run, 10);
        assert_eq!(run.is_finished(Duration::from_secs(10)), untrusted == 0);
        assert!(run.is_finished(Duration::from_mins(1)));
    }
    assert!(run.record.is_complete());
}

#[test]
fn silent_standby_delays_a_ship_for_one_minute() {
    let mut run = run_with_ops_at(&["ship"]);
    assert!(poll(&mut run, 59).is_empty());
    assert_eq!(poll(&mut run, 60), ["ops@ship"]);
}

/// A finished recovery in which `ops` stays absent. The standby's second list has `rooms`.
fn run_with_absent_room(rooms: &str) -> Run {
    let mut run = run_with_ops_at(&["standby"]);
    run.sources.get_mut("ship").unwrap().on_refusal();
    poll(&mut run, 1);
    let report_absence = |run: &mut Run, second, is_reachable| {
        let standby = run.sources.get_mut("standby").unwrap();
        standby.on_absent(&jid("ops@hub"), is_reachable, PeerConfig::default().timers, Duration::from_secs(second));
        poll(run, second);
    };
    for (second, is_reachable) in [(1, true), (200, false), (400, true), (520, true)] {
        report_absence(&mut run, second, is_reachable);
        assert!(!run.is_finished(Duration::MAX));
    }
    run.sources.get_mut("standby").unwrap().on_page(page("standby", "", rooms).unwrap(), Duration::from_secs(521));
    poll(&mut run, 521);
    report_absence(&mut run, 522, true);
    assert!(run.is_finished(Duration::MAX));
    run
}

#[test]
fn room_that_was_withdrawn_during_the_recovery_does_not_fail() {
    assert!(run_with_absent_room("").record.sources["standby"].is_complete());
}

#[test]
fn old_peer_and_absent_room_end_the_recovery_as_incomplete() {
    let run = run_with_absent_room("<room name='ops'/>");
    assert_eq!(run.record.sources["ship"].state, SourceState::Unable);
    assert!(run.record.sources["standby"].failures[0].starts_with("ops@hub: "));
}

#[test]
fn endless_list_with_repeated_pages_fills_a_bounded_window() {
    let mut run = run_with_ops_at(&[]);
    let mut after = String::new();
    for name in 1000..1300 {
        for _ in 0..2 {
            let page = page("standby", &format!("after='{after}' more='true'"), &format!("<room name='{name}'/>"));
            run.sources.get_mut("standby").unwrap().on_page(page.unwrap(), Duration::ZERO);
        }
        after = name.to_string();
    }
    assert_eq!(poll(&mut run, 1).len(), 16);
    assert_eq!(run.record.sources["standby"].rooms, 256);
}

#[test]
fn malformed_pages_are_refused() {
    for rooms in [
        "",
        "<room/>",
        "<room name='a'/><room name='A'/>",
        "<room name='a' yours='a@other/'/>",
        "<room name='a@other'/>",
    ] {
        assert!(page("ship", "more='true'", rooms).is_none(), "{rooms}");
    }
}

#[test]
fn notes_are_accepted_only_from_the_own_site() {
    let progress =
        RoomProgress { messages: 1, files: 2, untrusted: 3, lost_files: 4, is_done: true, failure: Some("<".into()) };
    let answer = Note::Progress { id: "a".into(), room: jid("ops@hub"), source: jid("ops@ship"), progress };
    for note in [Note::Changed, Note::Absent(jid("ops@hub")), answer] {
        assert_eq!(Note::parse(&note.to_stanza("ship"), "hub"), None);
        assert_eq!(Note::parse(&note.to_stanza("hub"), "hub"), Some(note));
    }
}
