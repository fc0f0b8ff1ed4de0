//! Property tests with random input from users and federated rooms. After every input, the room's invariants must hold,
//! its broadcasts must be addressed to exactly the local sessions, and loading it from the store must give the same
//! state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;
use warren_model::{Affiliation, FederationConfig, Now, RoomConfig, Seq, Uplink};
use warren_room::{Effect, Input, Room, Site};
use warren_xmpp::broadcast::{GroupChange, Output, PathState, SessionId};

use crate::harness::{NOW, RoomHarness, declared, peer, site};

const ROOM: &str = "rabbithole@rooms.wonderland.lit";
const MUC: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";

/// A room that joins `tower@rooms.verona.lit` and accepts joins from the rooms of `talk.denmark.lit`.
fn federated_room() -> RoomHarness {
    let config = RoomConfig {
        affiliations: [("alice@wonderland.lit".parse().unwrap(), Affiliation::Owner)].into(),
        federation: Some(FederationConfig {
            uplink: Some(Uplink::to("tower@rooms.verona.lit".parse().unwrap())),
            ..FederationConfig::default()
        }),
        ..RoomConfig::default()
    };
    let peers = [peer("talk.denmark.lit", &["denmark.lit"]), peer("rooms.verona.lit", &["verona.lit"])];
    let site = Site { home_domains: ["wonderland.lit".into()].into(), ..site("rooms.wonderland.lit", peers) };
    // The monotonic clock starts at zero, which exposes any subtraction that underflows.
    RoomHarness::create(declared(ROOM, config), site, Now { mono: Duration::ZERO, ..NOW })
}

/// The sessions that receive the room's broadcasts, keyed by domain. In production, the node's delivery component
/// (egress) builds the same table from the room's effects.
#[derive(Default)]
struct RecipientGroups(BTreeMap<Box<str>, BTreeSet<SessionId>>);

impl RecipientGroups {
    fn apply(&mut self, effects: &[Effect]) {
        for effect in effects {
            match effect {
                Effect::Out(Output::ResendMembers) => self.0.clear(),
                Effect::Out(Output::Group { remote, change, .. }) => {
                    let group = self.0.entry(remote.clone()).or_default();
                    match change {
                        GroupChange::Reset(members) => *group = members.iter().map(|m| m.session).collect(),
                        GroupChange::Put(member) => {
                            group.insert(member.session);
                        }
                        GroupChange::Remove(session) => {
                            assert!(group.remove(session), "removed a session that egress does not have");
                        }
                    }
                }
                _ => {}
            }
        }
    }

    fn assert_match(&self, room: &Room) {
        let local_sessions = room.roster().iter().filter(|(.., local)| *local).count();
        let egress_sessions: usize = self.0.values().map(BTreeSet::len).sum();
        assert_eq!(local_sessions, egress_sessions, "egress must have exactly the local sessions");
    }
}

fn assert_store_matches_room(harness: &RoomHarness) {
    let (reloaded, effects) = harness.load();
    assert!(
        matches!(effects.first(), Some(Effect::Out(Output::ResendMembers))),
        "a loaded room must resend its groups first: {effects:?}"
    );
    let sorted = |room: &Room| {
        let mut roster: Vec<String> = room.roster().iter().map(|entry| format!("{entry:?}")).collect();
        roster.sort();
        roster
    };
    assert_eq!(sorted(&reloaded), sorted(&harness.room), "a reloaded room must have the same occupants");
    // A load interrupts the peerings. If an earlier outage had not ended yet, its notice becomes due.
    let notices = effects.log_rows();
    assert!(notices.iter().all(|row| row.nick.is_empty()), "a load may log only notices: {notices:?}");
    assert_eq!(reloaded.head().0, harness.room.head().0 + notices.len() as u64);
}

#[derive(Clone, Debug)]
enum Step {
    Stanza(String),
    Advance(u64),
    Path(&'static str, PathState),
    Replay(&'static str),
}

fn user() -> impl Strategy<Value = String> {
    (prop::sample::select(vec!["alice@wonderland.lit", "hatter@wonderland.lit", "hare@forest.lit"]), 0..2_u8)
        .prop_map(|(user, client)| format!("{user}/c{client}"))
}

fn nick() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec!["Alice", "Hatter", "Hare", "&lt;&apos;&amp;"])
}

fn remote() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec!["wonderland.lit", "forest.lit", "talk.denmark.lit", "rooms.verona.lit"])
}

/// Valid and invalid stanzas from local users.
fn local_stanza() -> impl Strategy<Value = String> {
    let kinds = prop::sample::select(vec![
        format!("<presence {{a}} to='{ROOM}/{{n}}'>{MUC}</presence>"),
        format!("<presence {{a}} to='{ROOM}/{{n}}'><show>away</show></presence>"),
        format!("<presence {{a}} type='unavailable' to='{ROOM}/{{n}}'/>"),
        format!("<presence {{a}} to='{ROOM}'/>"),
        format!("<message {{a}} type='groupchat' id='i' to='{ROOM}'><body>b</body></message>"),
        format!("<message {{a}} type='groupchat' to='{ROOM}'><subject>s</subject></message>"),
        format!("<message {{a}} type='chat' id='p' to='{ROOM}/{{n}}'><body>b</body></message>"),
        format!(
            "<message {{a}} type='error' id='i' to='{ROOM}/{{n}}'><error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
        ),
        format!(
            "<iq {{a}} type='set' id='k' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item nick='{{n}}' role='none'/></query></iq>"
        ),
        format!(
            "<iq {{a}} type='set' id='b' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'><item jid='hare@forest.lit' affiliation='outcast'/></query></iq>"
        ),
        format!("<iq {{a}} type='get' id='g' to='{ROOM}/{{n}}'><ping xmlns='urn:xmpp:ping'/></iq>"),
        format!("<iq {{a}} type='result' id='zz' to='{ROOM}/{{n}}'/>"),
    ]);
    (kinds, user(), nick())
        .prop_map(|(kind, user, nick)| kind.replace("{a}", &format!("from='{user}'")).replace("{n}", nick))
}

/// Valid and invalid stanzas from peers.
fn peer_stanza() -> impl Strategy<Value = String> {
    let fmuc = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='{u}'>{e}</fmuc>";
    let item = "<x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/>{s}</x>";
    let kinds = prop::sample::select(vec![
        format!("<presence from='{{p}}/{{n}}' to='{ROOM}/{{n}}'>{fmuc}{MUC}{item}</presence>"),
        format!("<presence from='{{p}}/{{n}}' to='{ROOM}/{{n}}'>{fmuc}{item}</presence>"),
        format!("<presence type='unavailable' from='{{p}}/{{n}}' to='{ROOM}/{{n}}'>{fmuc}{item}</presence>"),
        format!(
            "<message type='groupchat' from='{{p}}/{{n}}' to='{ROOM}'><body>b</body>{fmuc}<stanza-id xmlns='urn:xmpp:sid:0' by='{{p}}' id='1'/></message>"
        ),
        format!("<message type='groupchat' from='{{p}}/{{n}}' to='{ROOM}'><subject>t</subject>{fmuc}</message>"),
        format!(
            "<presence from='{{p}}' to='{ROOM}'><fmuc xmlns='http://isode.com/protocol/fmuc'>{{c}}</fmuc></presence>"
        ),
        format!(
            "<presence type='error' from='{{p}}' to='{ROOM}'><error type='wait'><remote-server-timeout xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>"
        ),
    ]);
    let peer =
        prop::sample::select(vec!["elsinore@talk.denmark.lit", "tower@rooms.verona.lit", "globe@rooms.venice.lit"]);
    let about = prop::sample::select(vec![
        "hamlet@denmark.lit/a",
        "hamlet@denmark.lit/b",
        "juliet@verona.lit/a",
        "alice@wonderland.lit/c0",
        "nobody",
        "x@venice.lit/y",
    ]);
    let ext = prop::sample::select(vec![
        "",
        "<peering xmlns='urn:warren:fmuc:0' mode='primary'/><s xmlns='urn:warren:fmuc:0' session='1'/>",
        "<presence-session xmlns='urn:xmpp:presence-session:0' session='1' id='one'/><s xmlns='urn:warren:fmuc:0'/>",
        "<presence-session xmlns='urn:xmpp:presence-session:0' session='1' id='two'/><s xmlns='urn:warren:fmuc:0' p='one'/>",
        "<echo xmlns='urn:warren:fmuc:0'/>",
    ]);
    let control = prop::sample::select(vec![
        "<left/>",
        "<reject/>",
        "<resumed xmlns='urn:warren:fmuc:0' session='2'/>",
        "<resync xmlns='urn:warren:fmuc:0'/>",
        "<synced xmlns='urn:warren:fmuc:0'/>",
        "<gone xmlns='urn:warren:fmuc:0'/>",
        "<s xmlns='urn:warren:fmuc:0' h='aaaaaaaaaaaaaaaaaaaaaaaaaa'/>",
        "",
    ]);
    let status = prop::sample::select(vec!["", "<status code='303'/>", "<status code='307'/>", "<status code='x'/>"]);
    (kinds, peer, nick(), about, ext, control, status).prop_map(|(kind, peer, nick, about, ext, control, status)| {
        kind.replace("{p}", peer)
            .replace("{n}", nick)
            .replace("{u}", about)
            .replace("{e}", ext)
            .replace("{c}", control)
            .replace("{s}", status)
    })
}

fn step() -> impl Strategy<Value = Step> {
    let state = prop::sample::select(vec![PathState::Up, PathState::Suspect, PathState::Down]);
    prop_oneof![
        6 => local_stanza().prop_map(Step::Stanza),
        6 => peer_stanza().prop_map(Step::Stanza),
        2 => prop::sample::select(vec![1, 3, 11, 70, 700]).prop_map(Step::Advance),
        1 => (remote(), state).prop_map(|(remote, state)| Step::Path(remote, state)),
        1 => remote().prop_map(Step::Replay),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn invariants_hold_for_arbitrary_input(steps in prop::collection::vec(step(), 1..60)) {
        let (mut harness, mut groups) = (federated_room(), RecipientGroups::default());
        for step in steps {
            let effects = match step {
                Step::Stanza(xml) => harness.stanza(&xml),
                Step::Advance(seconds) => {
                    harness.skip_to(harness.now.mono + Duration::from_secs(seconds));
                    let effects = harness.handle(Input::Tick);
                    let due = harness.room.next_deadline();
                    prop_assert!(due.is_none_or(|due| due > harness.now.mono), "a tick left an expired deadline: {due:?}");
                    effects
                }
                Step::Path(remote, state) => harness.handle(Input::Path { remote: remote.into(), state }),
                Step::Replay(remote) => harness.handle(Input::Replay { remote: remote.into(), after: Seq(0) }),
            };
            groups.apply(&effects);
            groups.assert_match(&harness.room);
            assert_store_matches_room(&harness);
        }
    }
}
