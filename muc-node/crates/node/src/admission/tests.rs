//! Tests of the rate limits and the delay queue.

use warren_model::PeerConfig;

use super::*;

const NOW: Duration = Duration::from_secs(1000);
const SECOND: Duration = Duration::from_secs(1);
const ALICE: &str = "alice@wonderland.lit/a";
/// The number of messages that a user can send in one burst without delay: 15 seconds' worth of `messagesPerSecond`,
/// plus the message that exhausts the limit.
const MESSAGE_BURST: usize = 301;

struct Harness {
    admission: Admission,
    site: Site,
}

impl Harness {
    fn new() -> Self {
        let mut site = Site { home_domains: ["wonderland.lit".into()].into(), ..Site::default() };
        site.limits.users_per_domain = 2;
        Self { admission: Admission::default(), site }
    }

    fn admit(&mut self, stanza: Stanza) -> Result<Option<Stanza>, Refused> {
        self.admission.admit(stanza, &self.site, NOW)
    }

    fn passes(&mut self, stanza: Stanza) -> bool {
        matches!(self.admit(stanza), Ok(Some(_)))
    }

    /// Sends `count` stanzas at once and returns how many pass without delay.
    fn burst(&mut self, count: usize, stanza: impl Fn(usize) -> Stanza) -> usize {
        (0..count).filter(|n| self.passes(stanza(*n))).count()
    }

    /// The ids of the stanzas that are released within `time`, assuming that each makes a room send `fanout` bytes.
    fn released_within(&mut self, time: Duration, fanout: usize) -> Vec<String> {
        let mut ids = Vec::new();
        while let Some(now) = self.admission.deadline().filter(|at| *at <= NOW + time) {
            while let Some(stanza) = self.admission.release(&self.site.limits, now) {
                self.admission.charge_fanout(&stanza, fanout, &self.site.limits, now);
                ids.push(stanza.head.id.unwrap().to_string());
            }
        }
        ids
    }
}

fn stanza(tag: &str, from: &str, id: impl std::fmt::Display, content: &str) -> Stanza {
    let name = tag.split(' ').next().unwrap();
    let to = if tag.contains("to=") { "" } else { "to='r@rooms'" };
    Stanza::parse(format!("<{tag} from='{from}' {to} id='{id}'>{content}</{name}>").as_bytes()).unwrap()
}

fn message(from: &str, id: usize) -> Stanza {
    stanza("message type='groupchat'", from, id, "<body>x</body>")
}

fn ids(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|n| n.to_string()).collect()
}

#[test]
fn messages_beyond_the_burst_are_delayed_and_released_in_order_at_the_rate() {
    let mut harness = Harness::new();
    assert_eq!(harness.burst(1000, |n| message(ALICE, n)), MESSAGE_BURST);
    assert!(harness.passes(message("bob@wonderland.lit/a", 0)));
    assert_eq!(harness.released_within(SECOND, 0), ids(301..321));
    assert_eq!(harness.released_within(35 * SECOND, 0), ids(321..1000));
    assert_eq!((harness.admission.delayed_bytes(), harness.admission.deadline()), (0, None));
    assert_eq!(harness.admission.delayed()["messagesPerSecond"], 699);
    assert!(harness.admission.refused().is_empty());
}

#[test]
fn every_message_that_would_wait_too_long_gets_an_error() {
    let mut harness = Harness::new();
    let results: Vec<_> = (0..4000).map(|n| harness.admit(message(ALICE, n))).collect();
    let errors: Vec<_> = results.into_iter().filter_map(Result::err).map(|Refused(error)| error.unwrap()).collect();
    assert_eq!(MESSAGE_BURST + harness.released_within(MAX_DELAY, 0).len() + errors.len(), 4000);
    assert_eq!(harness.admission.refused()["messagesPerSecond"], 1299);
    let text = String::from_utf8_lossy(&errors[0]);
    assert!(text.contains("too many messages from alice@wonderland.lit: try again in 121 s"), "{text}");
}

#[test]
fn only_leaves_and_errors_are_exempt() {
    for (tag, expected) in [
        ("message type='unavailable'", MESSAGE_BURST),
        ("message type='result'", MESSAGE_BURST),
        ("message type='get'", MESSAGE_BURST),
        ("iq type='unavailable'", 3001),
        ("presence type='result'", 3001),
        ("presence type='probe'", 3001),
        ("presence type='unavailable'", 3100),
        ("presence type='error'", 3100),
        ("message type='error'", 3100),
    ] {
        let stanza = stanza(tag, ALICE, 0, "");
        assert_eq!(Harness::new().burst(3100, |_| stanza.clone()), expected, "{tag}");
    }
}

#[test]
fn an_undefined_type_does_not_bypass_the_fanout_limit() {
    let mut harness = Harness::new();
    harness.admission.charge_fanout(&message(ALICE, 0), 8 << 20, &harness.site.limits, NOW);
    assert!(harness.passes(stanza("iq type='get'", ALICE, 0, "")));
    for (n, tag) in ["message type='unavailable'", "message type='result'", "iq type='unavailable'"].iter().enumerate()
    {
        assert!(!harness.passes(stanza(tag, &format!("{ALICE}{n}"), n, "")), "{tag}");
    }
}

#[test]
fn no_stanza_overtakes_an_earlier_one_of_the_same_client_to_the_same_room() {
    let mut harness = Harness::new();
    harness.burst(MESSAGE_BURST + 1, |n| message(ALICE, n));
    let tags = ["iq type='get'", "iq type='result'", "presence", "message type='error'", "presence type='unavailable'"];
    for (n, tag) in tags.iter().enumerate() {
        assert!(!harness.passes(stanza(&format!("{tag} to='r@rooms/Alice'"), ALICE, 302 + n, "")), "{tag}");
        assert!(harness.passes(stanza(tag, "alice@wonderland.lit/phone", 0, "")), "another client: {tag}");
        assert!(harness.passes(stanza(&format!("{tag} to='s@rooms'"), ALICE, 0, "")), "another room: {tag}");
    }
    assert_eq!(harness.released_within(SECOND, 0), ids(301..307));
}

#[test]
fn a_large_fanout_delays_only_its_sender() {
    let mut harness = Harness::new();
    harness.admission.charge_fanout(&message(ALICE, 0), 3 << 20, &harness.site.limits, NOW);
    assert_eq!(harness.burst(8, |n| message(&format!("{ALICE}{n}"), n)), 0);
    assert!(harness.passes(message("bob@wonderland.lit/a", 0)));
    assert_eq!(harness.released_within(2 * SECOND, 1 << 20), ids(0..4), "half a second each");
    assert_eq!(std::iter::from_fn(|| harness.admission.release_early()).count(), 4);
}

#[test]
fn a_full_queue_refuses_messages_and_keeps_one_leave() {
    let mut harness = Harness::new();
    let body = format!("<body>{}</body>", "x".repeat(200_000));
    let refused = (0..40).filter_map(|n| harness.admit(stanza("message", ALICE, n, &body)).err());
    let errors: Vec<_> = refused.map(|Refused(error)| error).collect();
    assert!(!errors.is_empty() && errors.iter().all(Option::is_some));
    assert_eq!(harness.burst(100, |_| stanza("presence type='unavailable'", ALICE, "leave", &body)), 0);
    assert!(harness.admission.delayed_bytes() < MAX_USER_BYTES + 210_000);
    let released = harness.released_within(MAX_DELAY, 0);
    assert_eq!(released.iter().position(|id| id == "leave"), Some(released.len() - 1));
}

#[test]
fn a_foreign_domain_has_one_share_for_all_its_accounts() {
    let mut harness = Harness::new();
    assert_eq!(harness.burst(1000, |n| message(&format!("u{n}@denmark.lit/a"), n)), 601);
    assert_eq!(harness.burst(1000, |n| message(&format!("u{n}@wonderland.lit/a"), n)), 1000);
    assert_eq!(harness.released_within(10 * SECOND, 0), ids(601..1000));
}

#[test]
fn guests_have_one_share_that_does_not_delay_the_users_of_their_domain() {
    let mut harness = Harness::new();
    harness.site.direct_domain = Some("wonderland.lit".into());
    assert_eq!(harness.burst(1000, |n| message(&format!("guest-{n}@wonderland.lit/a"), n)), 601);
    assert_eq!(harness.burst(1000, |n| message(&format!("u{n}@wonderland.lit/a"), n)), 1000);
}

#[test]
fn registrations_count_as_presences() {
    let register = stanza("iq type='set'", ALICE, 0, "<query xmlns='jabber:iq:register'/>");
    assert_eq!(Harness::new().burst(1300, |_| register.clone()), 1201);
}

#[test]
fn responses_have_a_limit_of_their_own() {
    let mut harness = Harness::new();
    let response = stanza("iq type='result'", ALICE, 0, &format!("<vCard>{}</vCard>", "x".repeat(100_000)));
    assert!((310..320).contains(&harness.burst(330, |_| response.clone())));
    assert!(harness.passes(message("alice@wonderland.lit/phone", 0)));
}

#[test]
fn user_limits_do_not_apply_to_an_active_peer() {
    for (suspended, expected) in [(false, 1000), (true, MESSAGE_BURST)] {
        let mut harness = Harness::new();
        let peer = PeerConfig { domain: "talk.denmark.lit".into(), suspended, ..PeerConfig::default() };
        harness.site.peers.insert(peer.domain.clone(), peer);
        assert_eq!(harness.burst(1000, |n| message("r@talk.denmark.lit/alice", n)), expected);
    }
}

#[test]
fn refusals_do_not_make_a_client_leave() {
    assert_eq!(temporary_error(&stanza("presence", ALICE, 0, "<show>away</show>"), "later"), None);
    let error = temporary_error(&stanza("iq type='get'", ALICE, 0, "<ping xmlns='urn:xmpp:ping'/>"), "later").unwrap();
    let error = String::from_utf8_lossy(&error);
    assert!(error.contains("<remote-server-timeout ") && error.contains("type='wait'"), "{error}");
}

#[test]
fn the_fanout_bound_admits_a_long_text_in_the_largest_room() {
    let mut admission = Admission::default();
    let text = |chars| stanza("message type='groupchat'", ALICE, 0, &format!("<body>{}</body>", "語".repeat(chars)));
    assert!(admission.check_fanout(&text(5000), 10_000).is_ok());
    assert!(admission.check_fanout(&text(20_000), 500).is_ok());
    assert!(admission.check_fanout(&text(20_000), 1000).is_err_and(|Refused(error)| error.is_some()));
}

#[test]
fn attributes_count_in_their_escaped_form() {
    let stanza = stanza("message", ALICE, "&apos;".repeat(8000), "");
    assert_eq!(relayed_len(&stanza), 48_000);
}

fn with_limited_peer() -> Harness {
    let mut harness = Harness::new();
    let mut peer = PeerConfig { domain: "ship.lit".into(), ..PeerConfig::default() };
    peer.limits.stanzas_per_second = Some(4);
    harness.site.peers.insert(peer.domain.clone(), peer);
    harness
}

fn file_data(id: usize, bytes: usize) -> Stanza {
    let data = format!("<data xmlns='{}'>{}</data>", ns::WARREN_FILES, "A".repeat(bytes));
    stanza("presence", "r@ship.lit", id, &format!("<fmuc xmlns='{}'>{data}</fmuc>", ns::FMUC))
}

#[test]
fn file_transfers_are_delayed_in_order_and_leave_the_peers_allowance_to_chat() {
    let mut harness = with_limited_peer();
    assert_eq!(harness.burst(200, |id| file_data(id, 4)), 16);
    assert_eq!(harness.burst(200, |id| message("r@ship.lit/Ann", id)), 61);
    assert_eq!(harness.released_within(SECOND, 0), ["16", "17", "18", "19"]);
}

#[test]
fn delayed_file_transfers_are_bounded() {
    let mut harness = with_limited_peer();
    let data = file_data(0, 100_000);
    harness.burst(300, |_| data.clone());
    assert!(harness.admission.delayed_bytes() < 17 << 20);
    assert!(harness.admission.refused()[FILES_LIMIT] > 100);
    assert!(harness.passes(message("r@ship.lit/Ann", 0)));
}
