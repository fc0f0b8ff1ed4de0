//! The sizes that the tables achieve, and their behaviour when they are full.

use data_encoding::{BASE64, HEXLOWER};

use crate::check::{A, B};
use crate::support::{Chat, FMUC, Pair, acknowledgement, message, noise};

#[test]
fn chat_message_costs_40_bytes_beyond_its_text() {
    let mut pair = Pair::new();
    for n in 1..=200 {
        for side in 0..2 {
            let chat = Chat { side, user: n % 20, n, acknowledged: n - 1, ..Chat::FIRST };
            let size = pair.send(side, &chat.xml());
            assert!(n <= 21 || size == 40 + chat.body.len(), "message {n} has {size} bytes");
        }
    }
    // These rooms share one sequence of ids, so `p` is not the route's previous id and takes a byte.
    for n in 201..=300 {
        let chat = Chat { room: 1 + n % 4, n, acknowledged: 200, ..Chat::FIRST };
        let size = pair.send(0, &chat.xml());
        assert!(n <= 209 || size == 41 + chat.body.len(), "message {n} has {size} bytes");
    }
}

#[test]
fn english_text_is_compressed() {
    let mut pair = Pair::new();
    let body = "Can you please check the weather for tomorrow morning?";
    let sizes = [1, 2, 3].map(|n| pair.send(0, &Chat { n, body, ..Chat::FIRST }.xml()));
    assert!(sizes[2] < 40 + body.len() * 2 / 3, "{sizes:?}");
}

#[test]
fn acknowledgements_and_pings_take_a_few_bytes() {
    let mut pair = Pair::new();
    let sizes = [1, 2].map(|n| {
        pair.send(0, &Chat { n, ..Chat::FIRST }.xml());
        let ping = format!(
            "<iq from='{A}' to='{B}' type='get' id='ping30ec2fb3344507d1-{n}'><ping xmlns='urn:xmpp:ping'/></iq>"
        );
        (pair.send(1, &acknowledgement(1, n)), pair.send(0, &ping))
    });
    assert_eq!(sizes[1], (5, 7));
}

#[test]
fn occupant_with_capabilities_and_an_avatar_takes_at_most_60_bytes() {
    let mut pair = Pair::new();
    for n in 10..30 {
        let (ver, photo) = (BASE64.encode(&noise(0, 20)), HEXLOWER.encode(&noise(n, 20)));
        let presence = format!(
            "<presence from='room0@{A}/User{n}' to='room0@{B}'><c xmlns='http://jabber.org/protocol/caps' \
             hash='sha-1' node='https://gajim.org' ver='{ver}'/><x xmlns='vcard-temp:x:update'><photo>{photo}</photo>\
             </x><fmuc {FMUC} from='user{n}@example.org/gajim.K3TZ81{n}'/>\
             <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x>\
             </presence>"
        );
        let size = pair.send(0, &presence);
        assert!(n == 10 || size <= 60, "occupant {n} has {size} bytes");
    }
}

#[test]
fn evicted_entries_are_defined_again() {
    let mut pair = Pair::new();
    // 2,100 senders on 300 routes, with 300 templates and 300 words of each kind.
    let presence = |n: usize| {
        let k = n % 300;
        format!(
            "<presence from='r{k}@{A}/n{n}' to='r{k}@{B}'><e{k}/><c node='{k}'/><fmuc {FMUC} from='u{n}@d{k}/r'/>\
             </presence>"
        )
    };
    for n in 0..2100 {
        let first = pair.send(0, &presence(n));
        if n % 50 == 0 {
            pair.send(0, &presence(n));
            assert!(pair.send(0, &presence(n)) < first.min(10));
        }
    }
    for n in 0..300 {
        assert!(pair.send(0, &presence(n)) > 20);
    }
}

#[test]
fn reference_stays_valid_while_a_backlog_overtakes_it() {
    let mut pair = Pair::new();
    let chat = |n| Chat { n, ..Chat::FIRST }.xml();
    pair.send(0, &chat(1));
    pair.queue(1, &acknowledgement(1, 1));
    // The backlog has more ids than the table holds.
    for n in 2..=4200 {
        pair.send(0, &chat(n));
    }
    pair.deliver(1, usize::MAX);

    // The next acknowledgement reports the count of received ids, after which ids are numbered again.
    assert!(pair.send(1, &acknowledgement(1, 4200)) > 26);
    let sizes = [4201, 4202].map(|n| {
        pair.send(0, &chat(n));
        pair.send(1, &acknowledgement(1, n))
    });
    assert_eq!(sizes[1], 5);
}

#[test]
fn values_too_long_for_a_table_arrive_unchanged() {
    let mut pair = Pair::new();
    for length in [255, 256, 257, 1000] {
        let long = "n".repeat(length);
        for _ in 0..2 {
            pair.send(0, &format!("<message from='{long}@{A}/{long}' to='{long}@{B}/{long}'/>"));
            pair.send(
                0,
                &format!("<message from='{A}' to='{B}' id='{long}' xml:lang='{long}'><a b='{long}'/></message>"),
            );
            pair.send(0, &message(&format!("<c node='{long}'/><fmuc {FMUC} from='u@{long}'/>")));
        }
    }
}

#[test]
fn complex_stanza_is_sent_as_compressed_xml() {
    let items = (0..500).map(|n| format!("<item jid='room{n}@{A}' name='Room {n}'/>")).collect::<Vec<_>>().concat();
    let xml = message(&format!("<query xmlns='http://jabber.org/protocol/disco#items'>{items}</query>"));
    assert!(Pair::new().send(0, &xml) < xml.len() / 5);
}

#[test]
fn largest_incompressible_stanza_fits_a_frame() {
    let text: String = noise(1, 500 * 1024).into_iter().map(|byte| char::from(b'?' + byte % 64)).collect();
    Pair::new().send(0, &message(&format!("<body>{}</body>", text.replace(']', " "))));
}

#[test]
fn report_of_20_unreachable_sites_costs_little_more_than_their_names() {
    let names = "aurora borealis corona dauntless endeavour fortitude galatea hermes invincible juno kestrel leander \
                 minerva nautilus orion pegasus quest resolute sirius triton";
    let rooms: Vec<_> = names.split(' ').map(|name| format!("bridge@rooms.{name}.fleet.example")).collect();
    let mut pair = Pair::new();
    let [_, size] = [&rooms[1..], &rooms[..]].map(|rooms| {
        let report = format!("<unreachable xmlns='urn:warren:fmuc:0'>{}</unreachable>", rooms.join(" "));
        pair.send(0, &format!("<presence from='bridge@{A}' to='bridge@{B}'><fmuc {FMUC}>{report}</fmuc></presence>"))
    });
    assert!(size <= 200, "the report has {size} bytes");
}

#[test]
fn mark_on_a_known_alert_costs_two_bytes() {
    let mut plain = Pair::new();
    let mut marked = Pair::new();
    for n in 1..=20 {
        let chat = Chat { n, ..Chat::FIRST }.xml();
        let version = 1_795_176_000_123 + n * 1001;
        let mark = format!("<acknowledged xmlns='urn:warren:alerts:0' scope='5f0c11d29b41e6d0' v='{version}'/><fmuc");
        let extra = marked.send(0, &chat.replace("<fmuc", &mark)) - plain.send(0, &chat);
        assert!(n <= 2 || extra == 2, "mark {n} has {extra} bytes");
    }
}

#[test]
fn version_of_an_alert_keeps_any_spelling() {
    let mut pair = Pair::new();
    for version in ["0", "1795176000123", "007", "+7", "-7", "253402300800000", "18446744073709551616", "soon"] {
        pair.send(0, &message(&format!("<firing xmlns='urn:warren:alerts:0'><alert v='{version}'/></firing>")));
    }
}

#[test]
fn urgency_costs_only_the_id_of_the_stamp_after_a_short_template() {
    let mut plain = Pair::new();
    let mut urgent = Pair::new();
    let urgency = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>\
                   <urgent xmlns='urn:warren:alerts:0' id='5f0c11d29b41e6d0'/><fmuc";
    for n in 1..=20 {
        let chat = Chat { n, ..Chat::FIRST }.xml();
        let extra = urgent.send(0, &chat.replace("<fmuc", urgency)) - plain.send(0, &chat);
        assert!(extra <= if n <= 2 { 25 } else { 9 }, "message {n} has {extra} more bytes");
    }
    urgent.send(0, &message(&urgency.replace("high", "low").replace("<fmuc", "")));
}
