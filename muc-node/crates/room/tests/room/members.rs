//! Presence on request, and the list of present and absent people.

use warren_model::{Affiliation, Anonymity, Role, RoomConfig};
use warren_room::Site;
use warren_xmpp::broadcast::Audience;
use warren_xmpp::ns::{self, WARREN_MEMBERS as NS};

use crate::harness::{Effects, RoomHarness, incoming};

const ROOM: &str = "hall@rooms.lit";

fn config(anonymity: Anonymity) -> RoomConfig {
    let entries = [("boss", Affiliation::Owner), ("carol", Affiliation::Member), ("knave", Affiliation::Outcast)];
    let affiliations = entries.map(|(name, value)| (format!("{name}@users.lit").parse().unwrap(), value)).into();
    RoomConfig { anonymity, affiliations, ..RoomConfig::default() }
}

/// Ann is in the room.
fn room(config: RoomConfig) -> RoomHarness {
    let mut harness =
        RoomHarness::new(ROOM, config, Site { direct_domain: Some("users.lit".into()), ..Site::default() });
    join(&mut harness, "ann", "Ann");
    harness
}

fn client(user: &str) -> String {
    format!("{user}@users.lit/web")
}

fn join(harness: &mut RoomHarness, user: &str, nick: &str) -> Effects {
    let x = format!("<x xmlns='{}'><presence-on-request xmlns='{NS}'/><stay-listed xmlns='{NS}'/></x>", ns::MUC);
    harness.stanza(&format!("<presence from='{}' to='{ROOM}/{nick}'>{x}</presence>", client(user)))
}

fn visit(harness: &mut RoomHarness, user: &str, nick: &str) -> Effects {
    join(harness, user, nick).followed_by(harness.leave(&client(user), nick))
}

fn list(harness: &mut RoomHarness, user: &str, attributes: &str) -> String {
    harness.send_iq(&client(user), "get", &format!("<members xmlns='{NS}' {attributes}/>")).sent().concat()
}

/// The absent people are in parentheses.
pub fn names(page: &str) -> String {
    let name = |item: &str| {
        let nick = item.split('\'').next().unwrap();
        if item.contains(" role=") { nick.to_owned() } else { format!("({nick})") }
    };
    page.split("<member nick='").skip(1).map(name).collect::<Vec<_>>().join(" ")
}

#[test]
fn declining_ends_only_a_membership_that_was_never_used_and_that_no_manifest_grants() {
    let mut harness = room(RoomConfig { members_only: true, ..config(Anonymity::NonAnonymous) });
    join(&mut harness, "boss", "Boss");
    let send = |harness: &mut RoomHarness, user: &str, child: &str| {
        let x = format!("<x xmlns='{}'>{child}</x>", ns::MUC_USER);
        harness.stanza(&format!("<message from='{}' to='{ROOM}'>{x}</message>", client(user)));
    };
    send(&mut harness, "boss", "<invite to='dora@users.lit'/><invite to='emil@users.lit'/>");
    visit(&mut harness, "emil", "Emil");
    harness.restart();
    assert_eq!(names(&list(&mut harness, "boss", "")), "Boss (carol) (dora) (Emil)");
    for user in ["carol", "dora", "emil"] {
        send(&mut harness, user, "<decline/>");
    }
    assert_eq!(names(&list(&mut harness, "boss", "")), "Boss (carol) (Emil)");
}

#[test]
fn list_is_paged_and_searchable_and_survives_a_restart() {
    let mut harness = room(config(Anonymity::NonAnonymous));
    assert_eq!(names(&list(&mut harness, "ann", "")), "Ann (carol)");
    visit(&mut harness, "zola", "Émile");
    visit(&mut harness, "guest-1", "Guest");
    join(&mut harness, "carol", "Caz");
    for _ in 0..2 {
        let first = list(&mut harness, "ann", "max='2'");
        assert_eq!(names(&first), "Ann Caz");
        assert!(first.contains("present='2' absent='1' more='true'"), "{first}");
        for request in ["offset='2'", "search='EMI'", "search='zol'"] {
            let page = list(&mut harness, "ann", request);
            assert_eq!(names(&page), "(Émile)");
            assert!(page.contains("jid='zola@users.lit'") && !page.contains("more="), "{page}");
        }
        harness.restart();
    }
}

#[test]
fn anonymous_room_reveals_no_account_by_name_search_or_order() {
    let mut harness = room(config(Anonymity::SemiAnonymous));
    join(&mut harness, "secret0", "Fox");
    visit(&mut harness, "secret1", "Zebra");
    visit(&mut harness, "secret2", "Bee");
    let page = list(&mut harness, "ann", "");
    assert_eq!(names(&page), "Ann Fox (Bee) (Zebra)");
    assert!(!page.contains("secret") && !page.contains("jid="), "{page}");
    assert_eq!(names(&list(&mut harness, "ann", "search='secret'")), "");
    join(&mut harness, "boss", "Boss");
    assert_eq!(names(&list(&mut harness, "boss", "search='secret'")), "Fox (Bee) (Zebra)");
}

#[test]
fn hidden_occupants_are_neither_listed_nor_announced() {
    let presence_broadcast = Some([Role::Moderator].into_iter().collect());
    let mut harness = room(RoomConfig { presence_broadcast, ..config(Anonymity::NonAnonymous) });
    join(&mut harness, "bob", "Bob");
    assert_eq!(names(&list(&mut harness, "ann", "watch='true'")), "Ann");
    let lookup = format!("<members xmlns='{NS}'><nick>Bob</nick></members>");
    assert_eq!(names(&harness.send_iq(&client("ann"), "get", &lookup).sent().concat()), "");
    assert!(visit(&mut harness, "carol", "Caz").sent_to(&client("ann")).is_empty());
}

#[test]
fn listing_grants_nothing_and_ends_on_request_kick_or_erasure() {
    let mut harness = room(config(Anonymity::NonAnonymous));
    for user in ["boss", "kicked", "erased", "leaver"] {
        join(&mut harness, user, user);
    }
    assert!(list(&mut harness, "boss", "max='0'").contains("present='5'"));
    let kick = format!("<query xmlns='{}'><item nick='kicked' role='none'/></query>", ns::MUC_ADMIN);
    harness.send_iq(&client("boss"), "set", &kick);
    harness.erase_user("erased@users.lit");
    let from = client("leaver");
    harness.stanza(&format!(
        "<presence type='unavailable' from='{from}' to='{ROOM}/leaver'><unlist xmlns='{NS}'/></presence>"
    ));
    harness.leave(&client("ann"), "Ann");
    assert_eq!(names(&list(&mut harness, "boss", "")), "boss (Ann) (carol)");
    harness.declare(RoomConfig { members_only: true, ..config(Anonymity::NonAnonymous) });
    assert_eq!(names(&list(&mut harness, "boss", "")), "boss (carol)");
    assert!(join(&mut harness, "ann", "Ann").sent().concat().contains("registration-required"));
}

#[test]
fn outsiders_and_malformed_requests_are_refused() {
    let mut harness = room(config(Anonymity::NonAnonymous));
    assert!(list(&mut harness, "carol", "").contains("<forbidden"));
    assert!(list(&mut harness, "ann", "offset='-1'").contains("offset must be a number"));
    assert!(list(&mut harness, "ann", &format!("search='{}'", "x".repeat(257))).contains("<bad-request"));
}

#[test]
fn searches_are_limited_and_counts_are_not() {
    let affiliations = (0..20_000).map(|n| (format!("u{n}@users.lit").parse().unwrap(), Affiliation::Member)).collect();
    let mut harness = room(RoomConfig { affiliations, ..RoomConfig::default() });
    let answered = (0..100).filter(|_| !list(&mut harness, "ann", "search='a'").contains("resource-constraint"));
    assert!((45..55).contains(&answered.count()));
    assert!(list(&mut harness, "ann", "max='0'").contains("present='1'"));
}

#[test]
fn rejoin_changes_the_choice() {
    let mut harness = room(config(Anonymity::NonAnonymous));
    assert!(!join(&mut harness, "bob", "Bob").sent().concat().contains("/Ann"));
    assert_eq!(harness.room.presence_recipient_count(), 0);
    assert!(harness.join(&client("bob"), "Bob").sent().concat().contains("/Ann"));
    harness.restart();
    assert_eq!(harness.room.presence_recipient_count(), 1);
}

#[test]
fn typing_in_a_large_room_reaches_only_clients_with_presence() {
    let mut harness = room(config(Anonymity::NonAnonymous));
    for (others, expected) in [(0..99, Audience::All), (99..100, Audience::Others)] {
        for n in others {
            join(&mut harness, &format!("u{n}"), &format!("u{n}"));
        }
        let effects = harness.send_message(&client("ann"), &format!("<composing xmlns='{}'/>", ns::CHAT_STATES));
        assert_eq!(effects.broadcasts().next().unwrap().variants.audience, expected);
    }
}

#[test]
fn typing_on_watch_reaches_a_session_only_while_it_watches() {
    let mut harness = room(config(Anonymity::NonAnonymous));
    let options = format!("<presence-on-request xmlns='{NS}'/><typing-on-watch xmlns='{NS}'/>");
    let x = format!("<x xmlns='{}'>{options}</x>", ns::MUC);
    harness.stanza(&format!("<presence from='{}' to='{ROOM}/Bob'>{x}</presence>", client("bob")));
    // `None` stands for all sessions. Ann has not chosen the option.
    let recipients = |harness: &mut RoomHarness, content: &str| {
        let effects = harness.send_message(&client("ann"), content);
        effects.broadcasts().next().unwrap().variants.own.as_ref().map(|(sessions, _)| sessions.len())
    };
    let typing = format!("<composing xmlns='{}'/>", ns::CHAT_STATES);
    assert_eq!(recipients(&mut harness, &typing), Some(1));
    assert_eq!(recipients(&mut harness, &format!("{typing}<body>x</body><no-store xmlns='{}'/>", ns::HINTS)), None);
    list(&mut harness, "bob", "watch='true'");
    for _ in 0..2 {
        assert_eq!(recipients(&mut harness, &typing), Some(2), "typing must not end the watch");
    }
    visit(&mut harness, "cid", "Cid");
    assert_eq!(recipients(&mut harness, &typing), Some(1));
    join(&mut harness, "bob", "Bob");
    assert_eq!(recipients(&mut harness, &typing), None);
}

#[test]
fn all_direct_users_can_count_unread_messages_at_once() {
    let mut harness = room(config(Anonymity::NonAnonymous));
    for n in 0..1000 {
        let count = format!(
            "<iq type='get' id='1' from='u{n}@users.lit/web' to='{ROOM}'><unread xmlns='{}'/></iq>",
            ns::WARREN_UNREAD
        );
        assert!(harness.deliver(incoming(&count)).sent().is_empty());
    }
    assert_eq!(harness.complete_reads().sent().iter().filter(|text| text.contains("count='0'")).count(), 1000);
}
