//! The room and the web client agree on the mentions in generated messages.

use std::io::Write;
use std::process::{Command, Stdio};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::json;
use warren_xmpp::El;

use super::*;

const MESSAGES: usize = 10_000;
/// `agreement.ts` knows the name and the highlight word.
const WORDS: [&str; 12] =
    ["@tina", "@tina", "@TINA", "＠tina", "@tinas", "pump", "Pump", "pumps", "ｐｕｍｐ", "a", "東", "5"];
const MARKUP: [&str; 37] = [
    " ",
    " ",
    " ",
    " ",
    " ",
    " ",
    "\n",
    "\n",
    "\n> ",
    "\n>> ",
    "\n>",
    "\n```\n",
    "```",
    "``",
    "`",
    "`",
    " `",
    "` ",
    " *",
    "* ",
    " _",
    "_ ",
    " **",
    "\n- ",
    "(",
    ")",
    ", ",
    "。",
    "❤\u{fe0f}",
    "=",
    "/",
    " /me ",
    " https://a.example/",
    " www.a.example/",
    " src/",
    ".rs",
    "](http://b) ",
];

fn text(max_pieces: usize) -> impl Strategy<Value = String> {
    let piece = prop_oneof![2 => prop::sample::select(&WORDS[..]), 3 => prop::sample::select(&MARKUP[..])];
    prop::collection::vec(piece, 1..max_pieces).prop_map(|pieces| pieces.concat())
}

/// The children of a message, which may be a reply, an action or unstyled.
fn children() -> impl Strategy<Value = String> {
    (prop::option::weighted(0.2, text(6)), text(25), 0..10).prop_map(|(quotation, text, variant)| {
        let quotation = quotation.unwrap_or_default();
        let action = if variant == 0 { "/me " } else { "" };
        let body = El::new("body").text(&format!("{quotation}{action}{text}")).to_bytes();
        let unstyled = if variant == 1 { format!("<unstyled xmlns='{}'/>", ns::STYLING) } else { String::new() };
        let reply = match quotation.chars().count() {
            0 => String::new(),
            end => format!(
                "<reply xmlns='{0}' id='x'/><fallback xmlns='{1}' for='{0}'><body start='0' end='{end}'/></fallback>",
                ns::REPLY,
                ns::FALLBACK
            ),
        };
        format!("{}{unstyled}{reply}", str::from_utf8(&body).unwrap())
    })
}

#[test]
fn node_and_web_client_agree_on_every_mention() {
    let mut runner = TestRunner::default();
    let mut cases = Vec::new();
    for _ in 0..MESSAGES / 100 {
        let mut room = room(Anonymity::NonAnonymous);
        let mut after = String::new();
        for _ in 0..100 {
            let effects = room.send_message(ALICE, &children().new_tree(&mut runner).unwrap().current());
            let stanza = effects.broadcasts().next().unwrap().variants.plain.to(&ALICE.parse().unwrap());
            let request = format!("<unread xmlns='{}' {after}><word>pump</word></unread>", ns::WARREN_UNREAD);
            let has_word = room.send_iq("ben@hq.lit/r", "get", &request).sent()[0].contains("mentions='1'");
            after = format!("after='{}'", room.logged_ids().pop().unwrap());
            cases.push(json!({"stanza": str::from_utf8(&stanza).unwrap(), "hasWord": has_word}).to_string());
        }
    }
    let mut client = Command::new("node_modules/.bin/tsx")
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../web-client"))
        .arg("test/agreement.ts")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the web client's packages are installed: run make browser");
    client.stdin.take().unwrap().write_all(cases.join("\n").as_bytes()).unwrap();
    let output = client.wait_with_output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    println!("{report}");
    assert!(output.status.success() && report.contains(&format!("{MESSAGES} messages")), "{report}");
}
