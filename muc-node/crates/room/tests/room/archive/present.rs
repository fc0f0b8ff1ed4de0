//! Messages in their present state (`urn:warren:state:0`).

use std::collections::BTreeMap;
use std::fmt::Write;

use warren_model::{Anonymity, LogRow, Row, UnixMs};
use warren_room::payload::Payload;

use super::*;
use crate::recovery::fleet::{Fleet, HUB, SHIP, TUG, between};

const FULLTEXT: &str = "{urn:xmpp:fulltext:0}fulltext";

fn occupied_room(config: RoomConfig) -> RoomHarness {
    let owner = ("hatter@wonderland.lit".parse().unwrap(), Affiliation::Owner);
    let mut harness = room_with(RemotePolicy::default(), RoomConfig { affiliations: [owner].into(), ..config });
    harness.join(ALICE, "Alice");
    harness.join(HATTER, "Hatter");
    harness
}

fn busy_room() -> RoomHarness {
    occupied_room(RoomConfig::default())
}

/// Returns the stanza id.
fn send(harness: &mut RoomHarness, from: &str, id: &str, children: &str) -> String {
    harness.advance(Duration::from_secs(1));
    let count = harness.logged_ids().len();
    harness.stanza(&format!("<message type='groupchat' id='{id}' from='{from}' to='{ROOM}'>{children}</message>"));
    harness.logged_ids().swap_remove(count)
}

fn body(text: &str) -> String {
    format!("<body>{text}</body>")
}

fn correction(text: &str, id: &str) -> String {
    format!("<body>{text}</body><replace xmlns='{}' id='{id}'/>", ns::CORRECT)
}

fn reaction(emoji: &str, id: &str) -> String {
    let emoji = if emoji.is_empty() { String::new() } else { format!("<reaction>{emoji}</reaction>") };
    format!("<reactions xmlns='{}' id='{id}'>{emoji}</reactions><store xmlns='{}'/>", ns::REACTIONS, ns::HINTS)
}

fn reply(text: &str, id: &str) -> String {
    format!("<body>{text}</body><reply xmlns='{}' id='{id}'/>", ns::REPLY)
}

fn retraction(id: &str) -> String {
    format!("<body>fallback</body><retract xmlns='{}' id='{id}'/>", ns::RETRACT)
}

/// More entries than the room keeps in memory, and than one read returns.
fn fill(harness: &mut RoomHarness) {
    for number in 0..300 {
        harness.send_message(HATTER, &body(&format!("filler {number}")));
    }
}

fn form(fields: &[(&str, &str)]) -> String {
    let mut form = "<x xmlns='jabber:x:data' type='submit'>".to_owned();
    for (var, value) in [("{urn:warren:state:0}present", "true")].iter().chain(fields) {
        write!(form, "<field var='{var}'><value>{value}</value></field>").unwrap();
    }
    form + "</x>"
}

fn ask(harness: &mut RoomHarness, from: &str, children: &str) -> String {
    harness.advance(Duration::from_mins(1));
    harness.handle(query(from, "q", children)).sent_to(from).concat()
}

/// One line for each message: its text, `>` and the excerpt, and `|` before each amendment. `†` is a removal.
fn states(response: &str) -> Vec<String> {
    assert!(response.contains("<fin"), "{response}");
    let mut lines: Vec<String> = Vec::new();
    for result in between(response, "<result ", "</result>") {
        let first = |start| between(result, start, "<").next();
        let text = if result.contains("<retract") { Some("†") } else { first("<body>").or(first("<reaction>")) };
        let text = text.unwrap_or("-");
        if result.contains("<amends") {
            write!(lines.last_mut().unwrap(), " | {text}").unwrap();
        } else if let Some((attributes, excerpt)) = first("<excerpt").and_then(|rest| rest.split_once('>')) {
            lines.push(format!("{text} > {}", if attributes.contains("removed") { "†" } else { excerpt }));
        } else {
            lines.push(text.to_owned());
        }
    }
    lines
}

fn select(harness: &mut RoomHarness, fields: &[(&str, &str)]) -> Vec<String> {
    states(&ask(harness, ALICE, &form(fields)))
}

/// All messages except the fillers, which must be the same from both ends.
fn pages(harness: &mut RoomHarness, max: usize) -> Vec<String> {
    let [forwards, mut backwards] =
        [("", "after", "<last"), ("<before/>", "before", "<first")].map(|(start, bound, end)| {
            let mut pages = Vec::new();
            let mut position = start.to_owned();
            loop {
                let set = format!("<set xmlns='{RSM}'><max>{max}</max>{position}</set>");
                let response = ask(harness, ALICE, &(form(&[]) + &set));
                pages.push(states(&response));
                if response.replace('"', "'").contains("complete='true'") {
                    return pages;
                }
                assert_eq!(pages.last().unwrap().len(), max, "amendments must not shorten a page");
                let id = between(&response, end, "<").next().unwrap().split('>').nth(1).unwrap();
                position = format!("<{bound}>{id}</{bound}>");
            }
        });
    backwards.reverse();
    assert_eq!(forwards.concat(), backwards.concat());
    forwards.concat().into_iter().filter(|line| !line.starts_with("filler")).collect()
}

/// Changes the stored entries that contain `text`, behind the room's back.
fn rewrite(harness: &mut RoomHarness, text: &str, change: impl Fn(LogRow) -> LogRow) {
    let rows = harness.log().into_iter().filter(|row| String::from_utf8_lossy(&row.payload).contains(text));
    harness.commit(rows.map(change).map(Row::UpsertLog).collect());
}

#[test]
fn page_search_and_id_give_the_same_state_however_far_the_amendments_are() {
    let mut harness = busy_room();
    let original = send(&mut harness, ALICE, "m1", &body("muster at deck three"));
    send(&mut harness, HATTER, "r1", &reaction("👀", &original));
    fill(&mut harness);
    let first = send(&mut harness, ALICE, "m2", &correction("muster at deck four", "m1"));
    fill(&mut harness);
    let second = send(&mut harness, ALICE, "m3", &correction("muster at deck five", "m2"));
    send(&mut harness, HATTER, "r2", &reaction("👍", &first));
    send(&mut harness, ALICE, "r3", &reaction("🎉", &original));
    send(&mut harness, ALICE, "r4", &reaction("", &original));
    let answer = send(&mut harness, HATTER, "m4", &reply("coming", &first));
    send(&mut harness, HATTER, "m5", &format!("<poll xmlns='urn:example'/><store xmlns='{}'/>", ns::HINTS));

    let state = "muster at deck three | muster at deck five | 👍 | -";
    let quoting = "coming > muster at deck five";
    assert_eq!(pages(&mut harness, 50), [state, quoting]);
    for id in [&original, &first, &second] {
        assert_eq!(select(&mut harness, &[("ids", id), ("ids", "expired"), ("ids", &original)]), [state]);
    }
    assert_eq!(select(&mut harness, &[("ids", &answer)]), [quoting]);
    assert_eq!(select(&mut harness, &[("ids", "expired")]), [""; 0]);
    assert_eq!(select(&mut harness, &[(FULLTEXT, "muster")]), [state]);
    assert_eq!(select(&mut harness, &[(FULLTEXT, "three")]), [""; 0]);
    let response = ask(&mut harness, ALICE, &form(&[("ids", &second)]));
    assert_eq!(between(&response, "<version id='", "'").collect::<Vec<_>>(), [first, second]);
    assert_eq!(query_all(&mut harness, 100, false), harness.logged_ids(), "the ordinary query returns the log");
}

#[test]
fn correction_and_retraction_of_another_author_change_nothing() {
    let mut harness = busy_room();
    let original = send(&mut harness, ALICE, "m1", &body("tea"));
    send(&mut harness, HATTER, "m2", &correction("poison", "m1"));
    send(&mut harness, HATTER, "m3", &retraction(&original));
    harness.leave(ALICE, "Alice");
    harness.join("knave@wonderland.lit/tarts", "Alice");
    send(&mut harness, "knave@wonderland.lit/tarts", "m4", &correction("treacle", "m1"));
    send(&mut harness, HATTER, "m5", &reply("yes", &original));
    assert_eq!(pages(&mut harness, 1), ["tea", "poison", "treacle", "yes > tea"]);
}

#[test]
fn correction_belongs_to_the_newest_earlier_message_with_a_reused_id() {
    let mut harness = busy_room();
    let first = send(&mut harness, ALICE, "7", &body("first"));
    send(&mut harness, ALICE, "8", &correction("first, edited", "7"));
    fill(&mut harness);
    send(&mut harness, ALICE, "7", &body("second"));
    fill(&mut harness);
    send(&mut harness, ALICE, "7", &correction("second, edited", "7"));
    send(&mut harness, ALICE, "7", &correction("second, edited again", "7"));
    assert_eq!(select(&mut harness, &[("ids", &first)]), ["first | first, edited"]);
    assert_eq!(pages(&mut harness, 50), ["first | first, edited", "second | second, edited again"]);
}

#[test]
fn versions_from_another_site_count_in_the_order_of_writing() {
    let mut harness = busy_room();
    send(&mut harness, ALICE, "m3", &correction("tea at seven", "m1"));
    fill(&mut harness);
    send(&mut harness, ALICE, "m1", &body("tea at five"));
    send(&mut harness, ALICE, "m2", &correction("tea at six", "m1"));
    for (at, text) in [(5, "five"), (6, "six"), (7, "seven")] {
        let ingress = Some("tea@talk.denmark.lit".parse().unwrap());
        rewrite(&mut harness, text, |row| LogRow { sent_at: UnixMs(at), ingress: ingress.clone(), ..row });
    }
    assert_eq!(pages(&mut harness, 50), ["tea at five | tea at seven"]);
    assert_eq!(select(&mut harness, &[(FULLTEXT, "seven")]), ["tea at five | tea at seven"]);
    assert_eq!(select(&mut harness, &[(FULLTEXT, "six")]), [""; 0]);
}

#[test]
fn correction_counts_after_the_clock_was_set_back() {
    let mut harness = busy_room();
    send(&mut harness, ALICE, "m1", &body("five"));
    send(&mut harness, ALICE, "m2", &correction("six", "m1"));
    harness.now.wall = harness.now.wall.minus(Duration::from_hours(1));
    send(&mut harness, ALICE, "m3", &correction("seven", "m1"));
    assert_eq!(pages(&mut harness, 1), ["five | seven"]);
}

#[test]
fn first_correction_takes_the_place_of_an_expired_original() {
    let mut harness = busy_room();
    let original = send(&mut harness, ALICE, "m1", &body("five"));
    let position = harness.log().pop().unwrap().seq;
    send(&mut harness, ALICE, "m2", &correction("six", "m1"));
    fill(&mut harness);
    send(&mut harness, ALICE, "m3", &correction("seven", "m1"));
    send(&mut harness, HATTER, "m4", &reply("when?", &original));
    harness.trim_log(position);
    assert_eq!(pages(&mut harness, 50), ["six | seven", "when?"]);
}

#[test]
fn removed_message_appears_once_and_leaves_no_text() {
    for removal in ["retraction", "moderation", "erasure"] {
        let mut harness = busy_room();
        let original = send(&mut harness, ALICE, "m1", &body("secret"));
        fill(&mut harness);
        let edit = send(&mut harness, ALICE, "m2", &correction("secret, edited", "m1"));
        send(&mut harness, HATTER, "r", &reaction("👍", &original));
        send(&mut harness, HATTER, "m3", &reply("oh", &edit));
        let moderate =
            format!("<moderate xmlns='{}' id='{original}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
        match removal {
            "retraction" => drop(send(&mut harness, ALICE, "x", &retraction(&original))),
            "moderation" => drop(harness.send_iq(HATTER, "set", &moderate)),
            _ => drop(harness.erase_user("alice@wonderland.lit")),
        }
        if removal == "erasure" {
            assert_eq!(pages(&mut harness, 50), ["†", "†", "oh > †"], "nothing relates erased entries");
        } else {
            assert_eq!(pages(&mut harness, 50), ["† | †", "oh > †"], "{removal}");
            assert_eq!(select(&mut harness, &[("ids", &edit)]), ["† | †"], "{removal}");
        }
    }
}

#[test]
fn versions_with_different_tombstones_appear_once() {
    let mut harness = busy_room();
    let original = send(&mut harness, ALICE, "m1", &body("secret"));
    fill(&mut harness);
    let edit = send(&mut harness, ALICE, "second-version", &correction("secret, edited", "m1"));
    send(&mut harness, ALICE, "x", &retraction(&original));
    // Another site sends one retraction for each end of the versions, and their lookups can overlap.
    rewrite(&mut harness, "second-version", |row| {
        let Some(Payload::Message(mut message)) = Payload::decode(&row.payload) else { panic!() };
        message.retracted = Some(format!("<retracted xmlns='{}' id='y'/>", ns::RETRACT).into_bytes().into());
        LogRow { payload: Payload::Message(message).encode(), ..row }
    });
    assert_eq!(pages(&mut harness, 50), ["† | †"]);
    assert_eq!(select(&mut harness, &[("ids", &edit)]), ["† | †"]);
}

#[test]
fn text_that_the_log_keeps_after_a_removal_is_not_returned() {
    let mut harness = busy_room();
    let original = send(&mut harness, ALICE, "m1", &body("secret"));
    send(&mut harness, ALICE, "m2", &correction("surviving secret", "m1"));
    send(&mut harness, HATTER, "m3", &reply("oh", &original));
    // Another site's moderation hides the text at first, and earlier releases missed distant corrections.
    rewrite(&mut harness, "<body>secret", |row| {
        let Some(Payload::Message(mut message)) = Payload::decode(&row.payload) else { panic!() };
        message.retracted = Some(format!("<retracted xmlns='{}'/>", ns::RETRACT).into_bytes().into());
        LogRow { payload: Payload::Message(message).encode(), ..row }
    });
    assert_eq!(pages(&mut harness, 1), ["†", "oh > †"]);
    assert_eq!(select(&mut harness, &[(FULLTEXT, "secret")]), [""; 0]);
    assert!(!ask(&mut harness, ALICE, &form(&[])).contains("secret"));
}

#[test]
fn retraction_during_a_query_is_part_of_its_result() {
    let mut harness = busy_room();
    let original = send(&mut harness, ALICE, "m1", &body("secret"));
    send(&mut harness, ALICE, "m2", &correction("secret, edited", "m1"));
    send(&mut harness, HATTER, "m3", &reply("oh", &original));
    harness.deliver(query(HATTER, "q", &form(&[])));
    harness.complete_next_read();
    let page = harness.take_next_answer().unwrap();
    send(&mut harness, ALICE, "x", &retraction(&original));
    assert_eq!(states(&harness.handle(page).sent_to(HATTER).concat()), ["secret | †", "oh > †"]);
}

#[test]
fn excerpt_is_short_and_hides_spoilers_and_anonymous_authors() {
    for anonymity in [Anonymity::SemiAnonymous, Anonymity::NonAnonymous] {
        let mut harness = occupied_room(RoomConfig { anonymity, ..RoomConfig::default() });
        let long = send(&mut harness, HATTER, "m1", &body(&"é".repeat(300)));
        let spoiler = format!("<body>the butler</body><spoiler xmlns='{}'>ending</spoiler>", ns::SPOILER);
        let spoiler = send(&mut harness, HATTER, "m2", &spoiler);
        let replies = [long, spoiler].map(|id| send(&mut harness, ALICE, &id, &reply("re", &id)));
        send(&mut harness, HATTER, "r", &reaction("👍", &replies[1]));
        let response = ask(&mut harness, ALICE, &form(&[("ids", &replies[0]), ("ids", &replies[1])]));
        assert_eq!(states(&response), [format!("re > {}", "é".repeat(200)), "re > ending | 👍".to_owned()]);
        assert_eq!(response.contains("hatter@"), anonymity == Anonymity::NonAnonymous, "{response}");
    }
}

#[test]
fn query_is_refused_once_the_user_has_lost_access() {
    let mut harness = busy_room();
    send(&mut harness, HATTER, "m", &body("secret"));
    let request = || query(ALICE, "q", &form(&[]));
    harness.deliver(request());
    harness.complete_next_read();
    harness.complete_next_read();
    let amendments = harness.take_next_answer().unwrap();
    let config = harness.room.config().clone();
    harness.declare(RoomConfig { members_only: true, ..config });
    for input in [amendments, request()] {
        let response = harness.handle(input).sent_to(ALICE).concat();
        assert!(response.contains("forbidden") && !response.contains("<body"), "{response}");
    }
}

#[test]
fn author_or_period_needs_no_search_text_and_a_nickname_matches_in_any_case() {
    let mut harness = busy_room();
    send(&mut harness, ALICE, "m1", &body("tea"));
    fill(&mut harness);
    let start = harness.now.wall.plus(Duration::from_secs(1)).to_string();
    send(&mut harness, ALICE, "m2", &correction("green tea", "m1"));
    send(&mut harness, ALICE, "m3", &body("cake"));
    let with = format!("{ROOM}/ÁLICE");
    assert_eq!(select(&mut harness, &[("with", &with)]), ["tea | green tea", "cake"]);
    assert_eq!(select(&mut harness, &[("with", &with), (FULLTEXT, "tea")]), ["tea | green tea"]);
    assert_eq!(select(&mut harness, &[("start", &start)]), ["cake"]);
    let ordinary = form(&[("with", &with)]).replace(">true<", ">false<");
    assert_eq!(query_page(&mut harness, HATTER, &ordinary).ids, [""; 0]);
}

#[test]
fn flood_of_amendments_is_reported_and_spares_other_messages() {
    let mut harness = busy_room();
    let quiet = send(&mut harness, ALICE, "m1", &body("quiet"));
    send(&mut harness, ALICE, "m2", &correction("quiet, edited", "m1"));
    let loud = send(&mut harness, HATTER, "m3", &body("loud"));
    for number in 0..20 {
        send(
            &mut harness,
            HATTER,
            &format!("e{number}"),
            &correction(&format!("{number} {}", "x".repeat(60 << 10)), "m3"),
        );
    }
    send(&mut harness, HATTER, "last", &correction("loud, edited", "m3"));
    let response = ask(&mut harness, ALICE, &form(&[("ids", &quiet), ("ids", &loud)]));
    assert_eq!(states(&response), ["quiet | quiet, edited", "loud | loud, edited"]);
    assert_eq!(response.matches("incomplete='true'").count(), 1);
}

#[test]
fn amendments_count_towards_the_bytes_of_a_page() {
    let mut harness = busy_room();
    for number in 0..6 {
        let id = format!("m{number}");
        send(&mut harness, ALICE, &id, &body(&id));
        send(&mut harness, ALICE, &format!("e{number}"), &correction(&"x".repeat(60 << 10), &id));
    }
    let response = ask(&mut harness, ALICE, &(form(&[]) + &format!("<set xmlns='{RSM}'><before/></set>")));
    assert_eq!(states(&response).iter().map(|line| &line[..2]).collect::<Vec<_>>(), ["m2", "m3", "m4", "m5"]);
    assert!(!response.replace('"', "'").contains("complete='true'"));
}

#[test]
fn recovered_messages_get_the_amendments_that_arrived_before_them() {
    let mut fleet = Fleet::new();
    let original = fleet.send(SHIP, "m1", &body("five"));
    fleet.send(SHIP, "m2", &correction("six", "m1"));
    fleet.send(TUG, "r1", &reaction("👀", &original));
    fleet.rebuild(HUB);
    fleet.send(SHIP, "m3", &correction("seven", "m1"));
    fleet.send(TUG, "r2", &reaction("👍", &original));
    fleet.send(HUB, "m4", &reply("noted", &original));
    fleet.recover(HUB, SHIP);
    for at in [HUB, SHIP, TUG] {
        let mut states = states(&fleet.query(at, &form(&[])));
        states.retain(|line| !line.starts_with(char::is_uppercase));
        assert_eq!(states, ["five | seven | 👍", "noted > seven"], "{at}");
    }
}

/// What a reader of the whole log knows of a message.
#[derive(Default)]
struct Expected {
    author: usize,
    /// The client id, the stanza id and the text of each version.
    versions: Vec<(String, String, String)>,
    /// By author, each with the step that has set it.
    reactions: BTreeMap<usize, (usize, &'static str)>,
    quoted: Option<usize>,
    is_removed: bool,
}

impl Expected {
    fn line(&self, all: &[Self]) -> String {
        if self.is_removed {
            return "† | †".to_owned();
        }
        let mut line = self.versions[0].2.clone();
        if let Some(quoted) = self.quoted.map(|index| &all[index]) {
            write!(line, " > {}", if quoted.is_removed { "†" } else { &quoted.versions.last().unwrap().2 }).unwrap();
        }
        let mut reactions: Vec<_> = self.reactions.values().collect();
        reactions.sort_unstable();
        let newest = self.versions[1..].last().map(|version| version.2.as_str());
        for amendment in newest.into_iter().chain(reactions.into_iter().map(|(_, emoji)| *emoji)) {
            write!(line, " | {amendment}").unwrap();
        }
        line
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn pages_equal_the_fold_of_the_whole_log(
        steps in prop::collection::vec((0..8_u8, 0..2_usize, any::<usize>(), any::<usize>()), 1..50),
        max in 1..8_usize,
        id_width in prop::sample::select(vec![1, 32]),
    ) {
        let mut harness = busy_room();
        let mut all: Vec<Expected> = Vec::new();
        let authors = [ALICE, HATTER];
        for (step, (action, author, message, version)) in steps.into_iter().enumerate() {
            let id = format!("{step:0id_width$}");
            let text = format!("t{step}");
            let index = message.checked_rem(all.len()).filter(|index| action > 1 && !all[*index].is_removed);
            let Some(index) = index else {
                let stanza_id = send(&mut harness, authors[author], &id, &body(&text));
                all.push(Expected { author, versions: vec![(id, stanza_id, text)], ..Expected::default() });
                continue;
            };
            let target = &mut all[index];
            let (client_id, stanza_id, _) = target.versions[version % target.versions.len()].clone();
            match action {
                2 | 3 => {
                    let stanza_id = send(&mut harness, authors[target.author], &id, &correction(&text, &client_id));
                    target.versions.push((id, stanza_id, text));
                }
                4 | 5 => {
                    let emoji = ["👍", "🎉", "👀"][step % 3];
                    send(&mut harness, authors[author], &id, &reaction(emoji, &stanza_id));
                    target.reactions.insert(author, (step, emoji));
                }
                6 => {
                    let versions = vec![(id.clone(), send(&mut harness, authors[author], &id, &reply(&text, &stanza_id)), text)];
                    all.push(Expected { author, versions, quoted: Some(index), ..Expected::default() });
                }
                _ => {
                    send(&mut harness, authors[target.author], &id, &retraction(&stanza_id));
                    target.is_removed = true;
                }
            }
        }
        let lines: Vec<_> = all.iter().map(|message| message.line(&all)).collect();
        prop_assert_eq!(&pages(&mut harness, max), &lines);
        for (message, line) in all.iter().zip(&lines) {
            let (_, id, text) = message.versions.last().unwrap();
            prop_assert_eq!(select(&mut harness, &[("ids", id)]), [line.as_str()]);
            let found = select(&mut harness, &[(FULLTEXT, &format!("{text} {text}"))]);
            prop_assert_eq!(found.first(), (!message.is_removed).then_some(line));
        }
    }
}
