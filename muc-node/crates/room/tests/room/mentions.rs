//! Clients, unread counts and notifications agree on whom a message mentions, on every site.

mod system;

use std::sync::Arc;

use warren_model::people::{Coverage, Header, List, People};
use warren_model::{Affiliation, Anonymity, LogRow, RoomConfig, Row, Webhook};
use warren_room::Site;
use warren_room::command::{Post, RoomCommand};
use warren_room::payload::{Message, Payload};
use warren_xmpp::{Stanza, ns};

use crate::harness::{Effects, NOW, RoomHarness, Sites, site};
use crate::three_sites::{ALL, HUB, SHIP, SHORE, site_config, three_sites, user};

const ROOM: &str = "ops@rooms.lit";
const ALICE: &str = "alice@hq.lit/r";
/// User names and nicks.
const MEMBERS: [(&str, &str); 10] = [
    ("tina", "Tina Berg"),
    ("john", "john"),
    ("john.doe", "JD"),
    ("yamamoto", "山本"),
    ("田中", "Tanaka"),
    ("ben", "ben"),
    ("robot", "[bot]"),
    ("ipek", "İpek Strauß"),
    ("zoe", "Zoë"),
    ("carol", "Caz"),
];

fn people(sites: &[(&str, &str, &str)]) -> Arc<People> {
    let list = |&(domain, user, name): &(&str, &str, &str)| {
        let header = Header { users: domain.into(), coverage: Coverage::All, ..Header::default() };
        (format!("rooms.{domain}").into(), List { header, names: [(user, name)].into_iter().collect() })
    };
    Arc::new(People { sites: sites.iter().map(list).collect() })
}

/// Alice is present, and all members have left. Olga has an account, and has never joined.
fn room(anonymity: Anonymity) -> RoomHarness {
    let members = MEMBERS.map(|(name, _)| (format!("{name}@hq.lit").parse().unwrap(), Affiliation::Member));
    let mut config = RoomConfig { anonymity, affiliations: members.into(), ..RoomConfig::default() };
    config
        .clients
        .webhooks
        .insert("ci".into(), Webhook { nick: "CI".into(), token_sha256: [0; 32], urgent: None, heartbeat: None });
    let people = people(&[("hq.lit", "olga", "Helga Berg"), ("ship.lit", "bob", "")]);
    let site = Site { home_domains: ["hq.lit".into()].into(), people, ..site("rooms.lit", []) };
    let mut room = RoomHarness::new(ROOM, config, site);
    for (name, nick) in MEMBERS {
        room.join(&format!("{name}@hq.lit/r"), nick);
        room.leave(&format!("{name}@hq.lit/r"), nick);
    }
    room.join(ALICE, "Alice");
    room
}

fn reference(address: &str, begin: usize, end: usize) -> String {
    format!("<reference xmlns='{}' type='mention' uri='xmpp:{address}' begin='{begin}' end='{end}'/>", ns::REFERENCE)
}

fn write(room: &mut RoomHarness, id: &str, text: &str, extra: &str) -> Effects {
    room.stanza(&format!(
        "<message type='groupchat' from='{ALICE}' to='{ROOM}' id='{id}'><body>{text}</body>{extra}</message>"
    ))
}

fn replace(id: &str) -> String {
    format!("<replace xmlns='{}' id='{id}'/>", ns::CORRECT)
}

/// The attributes of each `<mention/>`.
fn mentions_in(xml: &str) -> Vec<String> {
    let start = format!("<mention xmlns='{}' ", ns::WARREN_FMUC);
    xml.split(&start).skip(1).map(|rest| rest.split("/>").next().unwrap().to_owned()).collect()
}

fn shown(effects: &Effects) -> Vec<String> {
    let stanza = effects.broadcasts().next().unwrap().variants.plain.to(&ALICE.parse().unwrap());
    mentions_in(str::from_utf8(&stanza).unwrap())
}

fn archived(room: &mut RoomHarness, reader: &str) -> Vec<String> {
    mentions_in(&room.send_iq(reader, "set", &format!("<query xmlns='{}'/>", ns::MAM)).sent().concat())
}

fn notified(effects: &Effects) -> Vec<&str> {
    effects.unicasts().filter(|(to, _)| to.is_bare()).map(|(to, _)| to.node().unwrap().as_str()).collect()
}

/// The numbers of unread messages and mentions.
fn unread(room: &mut RoomHarness, reader: &str, attributes: &str) -> [usize; 2] {
    let sent = room.send_iq(reader, "get", &format!("<unread xmlns='{}' {attributes}/>", ns::WARREN_UNREAD)).sent();
    let result = Stanza::parse(sent[0].as_bytes()).unwrap();
    let counts = result.content.find("unread", ns::WARREN_UNREAD).unwrap();
    ["count", "mentions"].map(|name| counts.attr(name).unwrap().parse().unwrap())
}

#[test]
fn styling_notifications_and_counts_name_the_same_people() {
    type Named = (&'static str, usize, usize);
    let cases: &[(&str, &[Named])] = &[
        ("@tina", &[("tina", 0, 5)]),
        ("🎉 @TINA  berg's", &[("tina", 2, 13)]),
        ("@carol.", &[("carol", 0, 6)]),
        ("@carol@hq.lit", &[("carol", 0, 13)]),
        ("@john.doe", &[("john.doe", 0, 9)]),
        ("@john.smith, john-paul, john@example.org, x@john, benign, tina", &[]),
        ("https://example.org/john/ example.org/@john /home/john/x", &[]),
        ("npm i @ben/pkg src/john/main.rs C:\\john www.a.example?@ben", &[]),
        ("`user ben`\n&gt; @ben\n```\n@tina\n```\n&gt; 5 @ben", &[("ben", 36, 40)]),
        ("@山本さん、確認を", &[("yamamoto", 0, 3)]),
        ("＠田中さん", &[("田中", 0, 3)]),
        ("请@ben看一下", &[("ben", 1, 5)]),
        ("❤\u{fe0f}@ben", &[("ben", 2, 6)]),
        ("❤\u{fe0f}/@ben).rs", &[("ben", 3, 7)]),
        ("(ben/john)", &[("ben", 1, 4), ("john", 5, 9)]),
        ("[bot], go", &[("robot", 0, 5)]),
        ("ipek STRAUSS, Zoe\u{308}", &[("ipek", 0, 12), ("zoe", 14, 18)]),
    ];
    for (text, expected) in cases {
        let mut room = room(Anonymity::NonAnonymous);
        let effects = write(&mut room, "1", text, "");
        let names: Vec<_> = expected.iter().map(|(name, ..)| *name).collect();
        let elements: Vec<_> = expected
            .iter()
            .map(|(name, begin, end)| format!("jid='{name}@hq.lit' begin='{begin}' end='{end}'"))
            .collect();
        assert_eq!(shown(&effects), elements, "{text}");
        assert_eq!(notified(&effects), names, "{text}");
        assert_eq!(archived(&mut room, ALICE), elements, "{text}");
        for (name, nick) in MEMBERS {
            let counts = unread(&mut room, &format!("{name}@hq.lit/r"), &format!("nick='{nick}'"));
            assert_eq!(counts, [1, usize::from(names.contains(&name))], "{name} in {text}");
        }
    }
}

#[test]
fn only_an_account_that_can_read_the_room_is_mentioned() {
    let mut room = room(Anonymity::NonAnonymous);
    assert_eq!(shown(&write(&mut room, "1", "@olga @olag @bob", "")), ["jid='olga@hq.lit' begin='0' end='5'"]);
    room.join("guest-1@hq.lit/r", "Guest");
    assert!(shown(&room.send_message("guest-1@hq.lit/r", "<body>@olga @Helga Berg</body>")).is_empty());

    let effects = write(&mut room, "2", "@ben", &reference("ben@ship.lit", 1, 4));
    assert!(shown(&effects).is_empty() && notified(&effects).is_empty());
    assert_eq!(unread(&mut room, "ben@hq.lit/r", "nick='ben'"), [3, 0]);

    room.join("ben@hq.lit/r", "ben");
    room.declare(RoomConfig { members_only: true, ..room.room.config().clone() });
    assert!(shown(&room.send_message("ben@hq.lit/r", "<body>@olga</body>")).is_empty());
}

#[test]
fn display_name_mentions_an_outsider_only_in_a_non_anonymous_room() {
    let mentions = |anonymity| shown(&write(&mut room(anonymity), "1", "@helga berg, not Helga Berg or @Helga", ""));
    assert_eq!(mentions(Anonymity::NonAnonymous), ["jid='olga@hq.lit' begin='0' end='11'"]);
    assert!(mentions(Anonymity::SemiAnonymous).is_empty());
}

#[test]
fn echo_in_an_open_room_does_not_reveal_a_ban() {
    let echo = |affiliation| {
        let mut room = room(Anonymity::NonAnonymous);
        let mut config = room.room.config().clone();
        config.affiliations.extend(affiliation);
        room.declare(config);
        room.join("guest-1@hq.lit/r", "Guest");
        let by_guest =
            room.send_message("guest-1@hq.lit/r", &format!("<body>x</body>{}", reference("olga@hq.lit", 0, 0)));
        [shown(&by_guest), shown(&write(&mut room, "1", "@olga", ""))]
    };
    assert_eq!(echo(Some(("olga@hq.lit".parse().unwrap(), Affiliation::Outcast))), echo(None));
}

#[test]
fn quotation_of_a_reply_counts_for_nothing() {
    let mut room = room(Anonymity::NonAnonymous);
    let reply = format!(
        "<reply xmlns='{0}' id='x'/><fallback xmlns='{1}' for='{0}'><body start='0' end='18'/></fallback>",
        ns::REPLY,
        ns::FALLBACK
    );
    let effects = write(&mut room, "1", "Jo: @tina the pump@ben on it", &(reply + &reference("tina@hq.lit", 5, 9)));
    assert_eq!(shown(&effects), ["jid='ben@hq.lit' begin='18' end='22'"]);
    let row = effects.log_rows().pop().unwrap();
    let finds = |text| warren_room::search::SearchText::parse(text).unwrap().matches(&row);
    assert!(finds("on it") && !finds("pump"));
    let request = format!("<unread xmlns='{}'><word>pump</word></unread>", ns::WARREN_UNREAD);
    assert!(room.send_iq("tina@hq.lit/r", "get", &request).sent()[0].contains("mentions='0'"));
}

#[test]
fn sender_cannot_supply_the_decision() {
    let forged = format!("<mention xmlns='{}' jid='ben@hq.lit' begin='0' end='2'/>", ns::WARREN_FMUC);
    assert!(shown(&write(&mut room(Anonymity::NonAnonymous), "1", "@x", &forged)).is_empty());
}

#[test]
fn webhook_mentions_a_user_name() {
    let post = Post {
        webhook: "ci".into(),
        domain: "hq.lit".into(),
        id: "1".into(),
        text: "@tina".into(),
        urgent: false,
        notification: None,
    };
    let (_, effects) = room(Anonymity::NonAnonymous).command(&RoomCommand::Post(post)).unwrap();
    assert_eq!(shown(&effects), ["jid='tina@hq.lit' begin='0' end='5'"]);
    assert_eq!(notified(&effects), ["tina"]);
}

#[test]
fn correction_reaches_an_added_user_once() {
    let mut room = room(Anonymity::NonAnonymous);
    write(&mut room, "1", "@bne @john", "");
    let after = |room: &RoomHarness| format!("after='{}'", room.logged_ids().last().unwrap());
    let after_original = after(&room);
    assert_eq!(notified(&write(&mut room, "2", "@ben @john", &replace("1"))), ["ben"]);
    let after_correction = after(&room);
    assert!(notified(&write(&mut room, "3", "@ben!", &replace("1"))).is_empty());
    assert_eq!(unread(&mut room, "ben@hq.lit/r", ""), [1, 1]);
    assert_eq!(unread(&mut room, "ben@hq.lit/r", &after_original), [1, 1]);
    assert_eq!(unread(&mut room, "ben@hq.lit/r", &after_correction), [0, 0]);
    assert_eq!(unread(&mut room, "john@hq.lit/r", ""), [1, 0]);
}

#[test]
fn large_count_does_not_fall_with_corrections_and_counts_an_added_mention_once() {
    let mut room = room(Anonymity::NonAnonymous);
    for number in 0..1100 {
        write(&mut room, &number.to_string(), &format!("message {number}"), "");
    }
    write(&mut room, "a", "@ben", &replace("1099"));
    write(&mut room, "b", "@ben!", &replace("1099"));
    assert_eq!(unread(&mut room, "ben@hq.lit/r", ""), [1100, 1]);
}

#[test]
fn retraction_removes_the_mentioned_address() {
    let mut room = room(Anonymity::NonAnonymous);
    write(&mut room, "1", "@olga", "");
    assert!(room.log_contains("olga@hq.lit"));
    let id = room.logged_ids().pop().unwrap();
    write(&mut room, "2", "Deleted", &format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT));
    assert!(!room.log_contains("olga"));
}

#[test]
fn anonymous_room_treats_right_and_wrong_guesses_alike() {
    let observe = |guess: &str| {
        let mut room = room(Anonymity::SemiAnonymous);
        let address = format!("{guess}@hq.lit");
        assert!(shown(&write(&mut room, "1", &format!("@{guess} @{address}"), "")).is_empty());
        let by_nick = shown(&write(&mut room, "2", "@Caz", "")).concat();
        assert!(by_nick.starts_with("id=") && !by_nick.contains("carol"), "{by_nick}");
        write(&mut room, "3", "@Caz", &reference(&address, 1, 4));
        write(&mut room, "4", "@Caz", &(reference(&address, 0, 0) + &replace("2")));
        archived(&mut room, ALICE).join("\n").replace(guess, "GUESS")
    };
    for wrong in ["tina", "olga", "missing"] {
        assert_eq!(observe("carol"), observe(wrong));
    }
}

#[test]
fn mention_stays_with_its_account_when_another_user_takes_the_nick() {
    let mut room = room(Anonymity::SemiAnonymous);
    let mention = shown(&write(&mut room, "1", "@Caz", ""));
    room.restart();
    room.join("olga@hq.lit/r", "Caz");
    assert_eq!(archived(&mut room, "olga@hq.lit/r"), mention);
    assert_eq!(unread(&mut room, "olga@hq.lit/r", "nick='Caz'"), [1, 0]);
    assert_eq!(unread(&mut room, "carol@hq.lit/r", "nick='Other'"), [1, 1]);
}

#[test]
fn messages_of_an_earlier_release_are_matched_when_read() {
    let mut room = room(Anonymity::NonAnonymous);
    let mut last = write(&mut room, "1", "Hello", "").log_rows().pop().unwrap();
    let referenced = format!("<body>@Caz</body>{}", reference(&format!("{ROOM}/Caz"), 1, 4));
    for content in [referenced.as_str(), "<body>Hi Caz</body>", "<body>https://example.org/Caz/</body>"] {
        let message = Message { content: content.as_bytes().to_vec().into(), ..Message::default() };
        last = LogRow { seq: last.seq.next(), payload: Payload::Message(message).encode(), ..last };
        room.commit(vec![Row::Log(last.clone())]);
    }
    room.restart();
    assert_eq!(unread(&mut room, "carol@hq.lit/r", "nick='Caz'"), [4, 2]);
    room.join("carol@hq.lit/r", "Caz");
    assert_eq!(
        archived(&mut room, "carol@hq.lit/r"),
        ["jid='carol@hq.lit' begin='0' end='4'", "jid='carol@hq.lit' begin='3' end='6'"]
    );
}

/// The ship and the shore each have an account `sam`.
fn fleet(anonymity: Anonymity) -> Sites {
    let config_of = |at| Site {
        people: people(&[("s0.lit", "sam", "Sam Berg"), ("s1.lit", "user", ""), ("s2.lit", "sam", "Sam Lee")]),
        ..site_config(at)
    };
    let mut sites = three_sites(None, config_of, NOW.wall);
    for at in ALL {
        sites.act(at, |room| room.declare(RoomConfig { anonymity, ..room.room.config().clone() }));
    }
    sites
}

fn sam(at: usize) -> String {
    format!("sam@s{at}.lit/r")
}

fn mentions_of_sam(sites: &mut Sites, at: usize) -> usize {
    let [messages, mentions] = unread(&mut sites.rooms[at], &sam(at), "nick='sam'");
    assert_eq!(messages, 1);
    mentions
}

#[test]
fn one_mention_marks_at_most_one_of_two_sams() {
    for (from, children, expected) in [
        (SHIP, "<body>@sam</body>".to_owned(), [1, 0]),
        (SHORE, "<body>@sam</body>".to_owned(), [0, 1]),
        (SHORE, "<body>@Sam Berg</body>".to_owned(), [1, 0]),
        (SHORE, format!("<body>@sam</body>{}", reference("sam@s0.lit", 1, 4)), [1, 0]),
        (HUB, "<body>@sam</body>".to_owned(), [0, 0]),
    ] {
        let mut sites = fleet(Anonymity::NonAnonymous);
        let decision = shown(&sites.act(from, |room| room.send_message(&user(from), &children)));
        assert_eq!([SHIP, SHORE].map(|at| mentions_of_sam(&mut sites, at)), expected, "{children} on {from}");
        for at in ALL {
            assert_eq!(mentions_in(&sites.shown(at)), decision, "{children} from {from} to {at}");
        }
    }
}

#[test]
fn reference_names_an_account_that_another_sites_list_still_lacks() {
    for (from, is_accepted) in [(SHORE, true), (SHIP, false)] {
        let mut sites = fleet(Anonymity::NonAnonymous);
        let children = format!("<body>@new</body>{}", reference("new@s0.lit", 1, 4));
        let decision = shown(&sites.act(from, |room| room.send_message(&user(from), &children)));
        assert_eq!(decision.concat().contains("new@s0.lit"), is_accepted, "{decision:?} on {from}");
    }
}

#[test]
fn nick_means_the_user_who_has_it_on_the_authors_site() {
    for lacks_decision in [false, true] {
        for (text, expected) in [("sam: tea?", [1, 0]), ("@sam (rooms.s1.lit)", [0, 1])] {
            let mut sites = fleet(Anonymity::SemiAnonymous);
            if lacks_decision {
                sites.filters.insert((SHIP, HUB), |xml| Some(xml.replace("<mention ", "<unknown ")));
            }
            // The joins cross, so each site shows the other's Sam under an alias.
            sites.queue(SHIP, |room| room.join(&sam(SHIP), "sam"));
            sites.act(HUB, |room| room.join(&sam(HUB), "sam"));
            sites.act(SHIP, |room| room.send_message(&user(SHIP), &format!("<body>{text}</body>")));
            assert_eq!([SHIP, HUB].map(|at| mentions_of_sam(&mut sites, at)), expected, "{text}, {lacks_decision}");
        }
    }
}

#[test]
fn anonymous_room_names_a_remote_user_by_the_id_of_that_users_messages() {
    let mut sites = fleet(Anonymity::SemiAnonymous);
    sites.act(SHIP, |room| room.join(&sam(SHIP), "sam"));
    let mention = shown(&sites.act(HUB, |room| room.send_message(&user(HUB), "<body>@sam</body>"))).concat();
    sites.act(SHIP, |room| room.send_message(&sam(SHIP), "<body>here</body>"));
    let id = mention.split(' ').next().unwrap();
    assert!(id.starts_with("id=") && sites.shown(HUB).split_once("<body>here").unwrap().1.contains(id), "{mention}");
}

#[test]
fn anonymous_room_withholds_an_absent_members_address_from_peers() {
    let mut sites = fleet(Anonymity::SemiAnonymous);
    let affiliations = [("sam@s0.lit".parse().unwrap(), Affiliation::Member)].into();
    sites.act(SHIP, |room| room.declare(RoomConfig { affiliations, ..room.room.config().clone() }));
    sites.act(SHIP, |room| room.join(&sam(SHIP), "sam"));
    sites.act(SHIP, |room| room.leave(&sam(SHIP), "sam"));
    sites.act(SHIP, |room| room.send_message(&user(SHIP), "<body>@sam</body>"));
    assert_eq!(mentions_in(&sites.received[HUB].concat()), ["begin='0' end='4'"]);
    assert_eq!([SHIP, SHORE].map(|at| mentions_of_sam(&mut sites, at)), [1, 0]);
}
