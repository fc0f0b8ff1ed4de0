//! The message archive (XEP-0313) with an in-memory store: its content, paging and limits.

use std::collections::VecDeque;
use std::time::Duration;

use proptest::prelude::*;
use warren_model::{Affiliation, History, PeerConfig, RemoteModeration, RemotePolicy, RoomConfig, Seq};
use warren_room::{Input, Site};
use warren_xmpp::{Content, ns};

use crate::harness::{Effects, RoomHarness, incoming, peer, site};

mod present;
mod queries;
mod retraction;
mod search;

const ROOM: &str = "rabbithole@rooms.wonderland.lit";
const ALICE: &str = "alice@wonderland.lit/rabbit";
const HATTER: &str = "hatter@wonderland.lit/tea";
const RSM: &str = "http://jabber.org/protocol/rsm";

/// One page of results: the message ids and the result set metadata.
#[derive(Debug, PartialEq)]
struct Page {
    ids: Vec<String>,
    complete: bool,
    first: Option<String>,
    last: Option<String>,
}

fn room() -> RoomHarness {
    room_with(RemotePolicy::default(), RoomConfig::default())
}

/// A room that may federate with the site `talk.denmark.lit`. `remote` is the policy for actions of that site's
/// moderators.
fn room_with(remote: RemotePolicy, config: RoomConfig) -> RoomHarness {
    let peer = PeerConfig { remote, ..peer("talk.denmark.lit", &["denmark.lit"]) };
    let site = Site { home_domains: ["wonderland.lit".into()].into(), ..site("rooms.wonderland.lit", [peer]) };
    RoomHarness::new(ROOM, config, site)
}

/// The input for an archive query.
fn query(from: &str, id: &str, children: &str) -> Input {
    let query = format!("<query xmlns='{}'>{children}</query>", ns::MAM);
    incoming(&format!("<iq type='set' id='{id}' from='{from}' to='{ROOM}'>{query}</iq>"))
}

fn parse(stanzas: &[String]) -> Content {
    Content::parse(stanzas.concat().as_bytes()).unwrap()
}

/// Queries one page, and advances the clock until the response arrives.
fn query_page(harness: &mut RoomHarness, from: &str, children: &str) -> Page {
    let mut sent = harness.handle(query(from, "q", children)).sent_to(from);
    while !parse(&sent).has("iq", ns::CLIENT) {
        harness.now.mono = harness.room.next_deadline().expect("a pending query must have a deadline");
        sent.extend(harness.handle(Input::Tick).sent_to(from));
    }
    parse_page(&sent)
}

/// Pages through the whole archive, and returns the ids in chronological order.
fn query_all(harness: &mut RoomHarness, max: usize, backwards: bool) -> Vec<String> {
    let direction = if backwards { "before" } else { "after" };
    let (mut cursor, mut all) = (String::new(), VecDeque::new());
    loop {
        let bound = if cursor.is_empty() && !backwards {
            String::new()
        } else {
            format!("<{direction}>{cursor}</{direction}>")
        };
        let page = query_page(harness, HATTER, &format!("<set xmlns='{RSM}'><max>{max}</max>{bound}</set>"));
        assert!(page.ids.len() <= max);
        if backwards {
            page.ids.into_iter().rev().for_each(|id| all.push_front(id));
        } else {
            all.extend(page.ids);
        }
        if page.complete {
            return all.into();
        }
        cursor = if backwards { page.first } else { page.last }.expect("an incomplete page must have a cursor");
    }
}

fn parse_page(stanzas: &[String]) -> Page {
    let (mut ids, mut fin) = (Vec::new(), None);
    // In a federated room, a notice follows a client's first query.
    for stanza in parse(stanzas).iter().filter(|stanza| !stanza.children().has("notice", ns::WARREN_FMUC)) {
        let children = stanza.children();
        ids.extend(children.find("result", ns::MAM).map(|result| result.attr("id").unwrap().to_string()));
        assert!(!children.has("error", ns::CLIENT), "{children:?}");
        fin =
            children.find("fin", ns::MAM).map(|fin| (fin.attr("complete").as_deref() == Some("true"), fin.children()));
    }
    let (complete, fin) = fin.expect("the response must end with <fin/>");
    let set = fin.find("set", RSM).expect("<fin/> must have a result set").children();
    let text = |name| set.find(name, RSM).map(|child| child.text());
    let page = Page { ids, complete, first: text("first"), last: text("last") };
    if let (Some(first), Some(last)) = (page.ids.first(), page.ids.last()) {
        assert_eq!((page.first.as_ref(), page.last.as_ref()), (Some(first), Some(last)));
    }
    page
}

#[test]
fn typing_notifications_are_not_logged() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    for n in 0..5 {
        for _ in 0..5 {
            for state in ["composing", "paused"] {
                harness.send_message(
                    ALICE,
                    &format!("<{state} xmlns='{}'/><no-store xmlns='{}'/>", ns::CHAT_STATES, ns::HINTS),
                );
            }
        }
        harness.send_message(ALICE, &format!("<body>{n}</body>"));
    }
    assert_eq!(harness.log().len(), 6, "expected five messages and one join");
    let history = parse(&harness.join(HATTER, "Hatter").sent_to(HATTER));
    let bodies = history.iter().filter(|stanza| stanza.children().has("body", ns::CLIENT));
    assert_eq!(bodies.count(), 5);
    assert_eq!(query_page(&mut harness, HATTER, "").ids, harness.logged_ids());
}

#[test]
fn page_size_is_limited_in_bytes() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    harness.join(HATTER, "Hatter");
    for _ in 0..10 {
        harness.send_message(ALICE, &format!("<body>{}</body>", "x".repeat(60 << 10)));
    }
    assert_eq!(query_page(&mut harness, HATTER, "").ids.len(), 4, "a page holds at most 256 KiB");
    assert_eq!(query_all(&mut harness, 100, true), harness.logged_ids());
    assert_eq!(query_all(&mut harness, 100, false), harness.logged_ids());
    harness.send_message(ALICE, &format!("<body>{}</body>", "x".repeat(255 << 10)));
    assert_eq!(query_all(&mut harness, 100, true), harness.logged_ids());
}

#[test]
fn queries_of_one_user_are_queued_and_throttled() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    harness.send_message(ALICE, &format!("<body>{}</body>", "x".repeat(200 << 10)));
    let effects: Effects = (0..25).map(|n| harness.deliver(query(ALICE, &format!("q{n}"), ""))).collect();
    assert_eq!(harness.pending_read_count(), 1, "only one query per user may run");
    let refused = effects.sent_to(ALICE);
    assert_eq!(refused.len(), 4, "only 20 queries per user may be queued");
    assert!(refused.concat().contains("resource-constraint"));
    harness.deliver(query(HATTER, "h", ""));
    assert_eq!(harness.pending_read_count(), 2, "another user's query must not wait");

    // The room sends large responses to one user at no more than 512 KiB/s, so each response of 200 KiB takes 400 ms.
    let begin = harness.now.mono;
    let mut answered = 0;
    while answered < 21 {
        let mut effects = harness.complete_reads();
        if let Some(due) = harness.room.next_deadline() {
            harness.now.mono = due;
            effects = effects.followed_by(harness.deliver(Input::Tick));
        }
        answered += parse(&effects.sent_to(ALICE)).iter().filter(|stanza| stanza.name == "iq").count();
    }
    let took = harness.now.mono.saturating_sub(begin);
    assert!((7..9).contains(&took.as_secs()), "{took:?}");
}

#[test]
fn concurrent_queries_per_room_are_limited() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    harness.send_message(ALICE, "<body>x</body>");
    let requester = |n| format!("user{n}@denmark.lit/a");
    let effects: Effects = (0..600).map(|n| harness.deliver(query(&requester(n), "q", ""))).collect();
    assert_eq!(harness.pending_read_count(), 16, "only 16 queries may run at once");
    assert_eq!(harness.room.next_deadline(), None, "queued queries wait for running ones, not for a timer");
    let refused = (0..600).filter(|n| effects.sent_to(&requester(*n)).concat().contains("resource-constraint"));
    assert_eq!(refused.count(), 84, "only 500 queries may be queued");
    let response = harness.deliver(query(ALICE, "long", &"<x/>".repeat(5000))).sent_to(ALICE).concat();
    assert!(response.contains("bad-request"), "an oversized query must not be queued");
    let effects = effects.followed_by(harness.complete_reads());
    assert!((0..516).all(|n| parse_page(&effects.sent_to(&requester(n))).ids.len() == 1));
}

#[test]
fn mam_query_by_ids_returns_all_matches() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    for n in 0..70 {
        harness.send_message(ALICE, &format!("<body>{n}</body>"));
    }
    let wanted = harness.logged_ids()[..60].to_vec();
    let values = format!("<value>{}</value>", wanted.join("</value><value>"));
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>{}</value></field>\
         <field var='ids'>{values}</field></x>",
        ns::MAM
    );
    let page = query_page(&mut harness, ALICE, &form);
    assert_eq!((page.ids, page.complete), (wanted.clone(), true));
    let last = query_page(&mut harness, ALICE, &format!("{form}<set xmlns='{RSM}'><max>10</max><before/></set>"));
    assert_eq!((last.ids, last.complete), (wanted[50..].to_vec(), false));
}

#[test]
fn author_filter_scans_a_long_log_over_several_pages() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    harness.join(HATTER, "Hatter");
    harness.send_message(HATTER, "<body>first</body>");
    for _ in 0..12_000 {
        harness.send_message(ALICE, "<body>x</body>");
    }
    let with = format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>{}</value></field>\
         <field var='with'><value>{ROOM}/Hatter</value></field></x>",
        ns::MAM
    );
    let empty_page = query_page(&mut harness, ALICE, &format!("{with}<set xmlns='{RSM}'><before/></set>"));
    assert!(empty_page.ids.is_empty() && !empty_page.complete, "{empty_page:?}");
    let cursor = empty_page.first.unwrap();
    let found = query_page(&mut harness, ALICE, &format!("{with}<set xmlns='{RSM}'><before>{cursor}</before></set>"));
    assert_eq!((found.ids, found.complete), (harness.logged_ids()[..1].to_vec(), true));
}

#[test]
fn archive_starts_after_the_trimmed_entries() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    harness.send_message(ALICE, "<subject>tea</subject>");
    for _ in 0..10 {
        harness.send_message(ALICE, "<body>x</body>");
    }
    let ids = harness.logged_ids();
    harness.trim_log(Seq(5));
    assert_eq!(query_all(&mut harness, 3, true), ids[4..], "the retained subject precedes a gap and must be omitted");
    let metadata = harness.send_iq(ALICE, "get", &format!("<metadata xmlns='{}'/>", ns::MAM)).sent_to(ALICE).concat();
    assert!(metadata.contains(&ids[4]) && metadata.contains(ids.last().unwrap()), "{metadata}");
    let after_trimmed = query(ALICE, "q", &format!("<set xmlns='{RSM}'><after>{}</after></set>", ids[2]));
    assert!(harness.handle(after_trimmed).sent_to(ALICE).concat().contains("item-not-found"));
}

fn arbitrary_stanza() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec![
        "<message type='groupchat' from='alice@wonderland.lit/rabbit' to='{r}'><body>a</body></message>",
        "<message type='groupchat' from='alice@wonderland.lit/rabbit' to='{r}'><subject>a</subject></message>",
        "<presence type='unavailable' from='alice@wonderland.lit/rabbit' to='{r}/Alice'/>",
        "<presence from='alice@wonderland.lit/rabbit' to='{r}/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
        "<message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' to='{r}' id='{n}'><body>h</body>\
         <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/a'/>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='far-{n}'/></message>",
    ])
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn paging_in_either_direction_returns_the_whole_log(steps in prop::collection::vec(arbitrary_stanza(), 0..40), max in 1_usize..8) {
        let mut harness = room();
        harness.join(ALICE, "Alice");
        harness.stanza(&format!(
            "<presence from='elsinore@talk.denmark.lit/Hamlet' to='{ROOM}/Hamlet'><x xmlns='{}'/>\
             <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/a'/></presence>", ns::MUC));
        let mut remote_messages = 0;
        for (n, step) in steps.iter().enumerate() {
            remote_messages += usize::from(step.contains("far-"));
            harness.now.wall = harness.now.wall.plus(Duration::from_millis(u64::try_from(n % 3).unwrap()));
            harness.stanza(&step.replace("{r}", ROOM).replace("{n}", &n.to_string()));
        }
        let logged = harness.logged_ids();
        prop_assert_eq!(logged.iter().filter(|id| id.starts_with("far-")).count(), remote_messages);
        prop_assert_eq!(query_all(&mut harness, max, false), logged.clone());
        prop_assert_eq!(query_all(&mut harness, max, true), logged);
    }
}

#[test]
fn messages_of_one_millisecond_get_increasing_timestamps() {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    for n in 0..6 {
        harness.send_message(ALICE, "<body>x</body>");
        if n == 2 {
            harness.restart();
        }
    }
    let times: Vec<_> = harness.log().iter().skip(1).map(|row| (row.at, row.sent_at)).collect();
    assert_eq!(times.len(), 6);
    assert!(times.is_sorted_by(|a, b| a.0 < b.0 && a.1 < b.1), "{times:?}");
}
