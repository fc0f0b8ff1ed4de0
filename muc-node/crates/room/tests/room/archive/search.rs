//! Full-text search (XEP-0431).

use warren_model::search::Term;
use warren_room::search::terms_of;

use super::*;

const FULLTEXT: &str = "{urn:xmpp:fulltext:0}fulltext";

fn form(fields: &[(&str, &str)]) -> String {
    let fields = fields.iter().map(|(var, value)| format!("<field var='{var}'><value>{value}</value></field>"));
    format!("<x xmlns='jabber:x:data' type='submit'>{}</x>", fields.collect::<Vec<_>>().concat())
}

fn occupied_room() -> RoomHarness {
    let mut harness = room();
    harness.join(ALICE, "Alice");
    harness.join(HATTER, "Hatter");
    harness
}

/// Returns the message's stanza id.
fn say(harness: &mut RoomHarness, from: &str, id: &str, body: &str, more: &str) -> String {
    let children = format!("<body>{body}</body>{more}");
    harness.stanza(&format!("<message type='groupchat' id='{id}' from='{from}' to='{ROOM}'>{children}</message>"));
    harness.logged_ids().pop().unwrap()
}

fn search(harness: &mut RoomHarness, text: &str) -> Vec<String> {
    query_page(harness, HATTER, &form(&[(FULLTEXT, text)])).ids
}

#[test]
fn search_matches_words_in_any_script_and_has_no_syntax() {
    let cases: [(&str, &[&str], &[&str]); 8] = [
        (
            "Deploy the fix",
            &["deploy", "FIX deploy", "\"fix\"*", "-fix", "fix dep"],
            &["de", "dep* fix", "ploy", "fix OR tea", "body"],
        ),
        ("Café Straße Łódź", &["cafe", "CAFE\u{301}", "strasse", "lodz"], &["caf lodz"]),
        ("db-01.example.org, db-02", &["db-01", "example.org", "ＤＢ-02"], &["db-02.example.org", "db-0"]),
        ("see OPS-1234 &amp; #77", &["ops-1234", "1234", "#77"], &["OPS-77", "amp"]),
        ("明日は東京でdeployします", &["東京", "京", "deploy"], &["京東", "て"]),
        ("서울에서 ภาษาไทย", &["서울", "ไทย"], &["우"]),
        ("ΟΔΌΣ Привет مُحَمَّد", &["οδος", "ПРИВЕТ", "محمد"], &["прив محمد"]),
        ("done🚀 हिन्दी", &["🚀", "done", "हिन्दी"], &["🎉", "दी"]),
    ];
    for (body, matching, others) in cases {
        let mut harness = occupied_room();
        let id = say(&mut harness, ALICE, "m", body, "");
        for text in matching {
            assert_eq!(search(&mut harness, text), [&*id], "{text} in {body}");
        }
        for text in others {
            assert!(search(&mut harness, text).is_empty(), "{text} in {body}");
        }
    }
}

#[test]
fn search_finds_only_the_current_version_of_a_message() {
    let mut harness = occupied_room();
    let replace = |id: &str| format!("<replace xmlns='{}' id='{id}'/>", ns::CORRECT);
    say(&mut harness, ALICE, "m1", "tea at five", "");
    for _ in 0..300 {
        harness.send_message(HATTER, "<body>filler</body>");
    }
    say(&mut harness, ALICE, "m2", "tea at six", &replace("m1"));
    let current = say(&mut harness, ALICE, "m3", "tea at seven", &replace("m1"));
    say(&mut harness, HATTER, "m4", "not the author", &replace("m1"));
    assert_eq!(search(&mut harness, "tea"), [&*current]);
    assert!(search(&mut harness, "five").is_empty() && search(&mut harness, "six").is_empty());
}

#[test]
fn search_omits_removed_and_expired_messages_and_fallback_text() {
    let mut harness = occupied_room();
    say(&mut harness, ALICE, "m0", "tea", "");
    harness.trim_log(harness.log().pop().unwrap().seq);
    let retracted = say(&mut harness, ALICE, "m1", "tea", "");
    let kept = say(&mut harness, ALICE, "m2", "tea", "");
    say(&mut harness, ALICE, "m3", "tea", &format!("<retract xmlns='{}' id='{retracted}'/>", ns::RETRACT));
    say(&mut harness, ALICE, "m4", "tea", &format!("<reactions xmlns='{}' id='{kept}'/>", ns::REACTIONS));
    assert_eq!(search(&mut harness, "tea"), [kept]);
    assert_eq!(harness.log().iter().filter(|row| terms_of(row).contains(&Term::of(&["tea"]))).count(), 1);
}

#[test]
fn search_combines_with_filters_and_paging() {
    let mut harness = occupied_room();
    let mut ids = Vec::new();
    let mut times = Vec::new();
    for n in 0..6 {
        harness.advance(Duration::from_secs(1));
        times.push(harness.now.wall.to_string());
        ids.push(say(&mut harness, [ALICE, HATTER][n % 2], &format!("m{n}"), "tea", ""));
        harness.send_message(ALICE, "<body>coffee</body>");
    }
    let mut page = |filters: &[(&str, &str)], set: &str| {
        let form = form(&[&[("withtext", "tea")], filters].concat());
        let page = query_page(&mut harness, HATTER, &format!("{form}<set xmlns='{RSM}'>{set}</set>"));
        let found: Vec<_> = page.ids.iter().map(|id| ids.iter().position(|other| other == id).unwrap()).collect();
        (found, page.complete)
    };
    assert_eq!(page(&[("with", &format!("{ROOM}/Alice"))], ""), (vec![0, 2, 4], true));
    assert_eq!(page(&[("start", &times[2]), ("end", &times[3])], ""), (vec![2, 3], true));
    assert_eq!(page(&[], "<max>4</max><before/>"), (vec![2, 3, 4, 5], false));
    assert_eq!(page(&[], &format!("<max>4</max><before>{}</before>", ids[2])), (vec![0, 1], true));
    assert_eq!(page(&[], &format!("<max>2</max><after>{}</after>", ids[2])), (vec![3, 4], false));
    assert_eq!(page(&[], "<max>1</max><index>5</index>"), (vec![5], true));
}

#[test]
fn search_stops_at_its_work_limit_and_continues_from_the_cursor() {
    let mut harness = occupied_room();
    let wanted = say(&mut harness, ALICE, "m", "tea", "");
    for _ in 0..260 {
        harness.send_message(ALICE, &format!("<body>{}</body>", "x".repeat(40 << 10)));
    }
    let before = |id: &str| format!("{}<set xmlns='{RSM}'><before>{id}</before></set>", form(&[(FULLTEXT, "tea")]));
    let first = query_page(&mut harness, HATTER, &before(""));
    assert!(first.ids.is_empty() && !first.complete, "{first:?}");
    assert_eq!(query_page(&mut harness, HATTER, &before(&first.first.unwrap())).ids, [wanted]);
}

#[test]
fn search_without_a_word_or_with_too_many_is_refused() {
    for (text, reason) in [("*?", "has no word"), (&"a ".repeat(65), "at most 64 words")] {
        let response = room().handle(query(HATTER, "q", &form(&[(FULLTEXT, text)]))).sent_to(HATTER).concat();
        assert!(response.contains("bad-request") && response.contains(reason), "{response}");
    }
}

#[test]
fn search_is_refused_once_the_user_has_lost_access() {
    let mut harness = occupied_room();
    say(&mut harness, ALICE, "m", "secret", "");
    let request = || query(HATTER, "q", &form(&[(FULLTEXT, "secret")]));
    harness.deliver(request());
    let answer = harness.take_next_answer().unwrap();
    harness.declare(RoomConfig { members_only: true, ..RoomConfig::default() });
    for input in [answer, request()] {
        let response = harness.handle(input).sent_to(HATTER).concat();
        assert!(response.contains("forbidden") && !response.contains("<body"), "{response}");
    }
}

#[test]
fn archive_selects_the_reactions_to_given_messages() {
    let mut harness = occupied_room();
    let targets = ["a", "b"].map(|id| say(&mut harness, ALICE, id, "tea", ""));
    let reactions = [0, 1, 0].map(|target| {
        for _ in 0..100 {
            harness.send_message(HATTER, "<body>filler</body>");
        }
        say(&mut harness, HATTER, "r", "", &format!("<reactions xmlns='{}' id='{}'/>", ns::REACTIONS, targets[target]))
    });
    let filter = form(&[("{urn:warren:fmuc:0}reactions-to", &targets[0])]);
    assert_eq!(query_page(&mut harness, ALICE, &filter).ids, [&*reactions[0], &*reactions[2]]);
    assert_eq!(terms_of(&harness.log().pop().unwrap()), [Term((Term::of(&["reacts:", &targets[0]]).0 << 8) | 1)]);
}
