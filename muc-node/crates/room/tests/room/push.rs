//! The requests for push notifications: whom a message concerns, and who may read it.

mod alerts;
mod fixture;
mod list;
mod marks;
mod mention_all;
mod on_call;
mod paging;
mod routes;
mod shared_phone;
mod urgent;

use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::notification::{PushRequest, Reason};
use warren_model::people::{Coverage, Header, List, People};
use warren_model::{
    Affiliation, AffiliationRow, Anonymity, BookmarkFor, Group, Groups, RoomConfig, Row, UrgentPosts, UserCreated,
    Webhook,
};
use warren_room::command::{Post, RoomCommand};
use warren_room::{Effect, Input, NewRoom, Site, conversation};
use warren_xmpp::ns;

use crate::harness::{Effects, NOW, RoomHarness, declared, peer, site};

const ROOM: &str = "ops@rooms.lit";
const PEER: &str = "ops@rooms.ship.lit";
const ALICE: &str = "alice@hq.lit/r";
const BOB: &str = "bob@hq.lit/r";
const SAM: &str = "sam@ship.lit/r";
const PEOPLE: [&str; 5] = ["alice", "bob", "lisa", "mia", "olga"];
const URGENT: &str = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
const MINUTE: Duration = Duration::from_mins(1);
const DAY: Duration = Duration::from_hours(24);

fn account(name: &str) -> BareJid {
    format!("{name}@hq.lit").parse().unwrap()
}

fn push_site() -> Site {
    let header = Header { users: "hq.lit".into(), coverage: Coverage::All, ..Header::default() };
    let names = PEOPLE.into_iter().map(|name| (name, "")).collect();
    let mut groups = Groups::default();
    for name in PEOPLE {
        groups.insert(Group::Pageable, account(name));
    }
    Site {
        home_domains: ["hq.lit".into()].into(),
        direct_domain: Some("hq.lit".into()),
        has_push: true,
        groups: Some(groups.into()),
        blocklists: Some(Arc::default()),
        people: Arc::new(People { sites: [("rooms.lit".into(), List { header, names })].into() }),
        ..site("rooms.lit", [peer("rooms.ship.lit", &["ship.lit"])])
    }
}

fn config() -> RoomConfig {
    let affiliations = [(account("alice"), Affiliation::Owner), (account("mia"), Affiliation::Member)].into();
    let mut config = RoomConfig { anonymity: Anonymity::NonAnonymous, affiliations, ..RoomConfig::default() };
    for (name, urgent) in [("ci", None), ("siren", Some(UrgentPosts::All))] {
        config
            .clients
            .webhooks
            .insert(name.into(), Webhook { nick: name.into(), token_sha256: [0; 32], urgent, heartbeat: None });
    }
    config
}

/// Alice and Bob are present. Lisa is only listed, Mia is a member who has never joined, and Olga has only an account.
fn room_with(config: RoomConfig) -> RoomHarness {
    let uid = if config.owners.user_created.is_some() { "" } else { "u" };
    let mut room = RoomHarness::create(NewRoom { uid: uid.into(), ..declared(ROOM, config) }, push_site(), NOW);
    room.join(ALICE, "Alice");
    room.join(BOB, "Bob");
    let x = format!("<x xmlns='{}'><stay-listed xmlns='{}'/></x>", ns::MUC, ns::WARREN_MEMBERS);
    room.stanza(&format!("<presence from='lisa@hq.lit/r' to='{ROOM}/Lisa'>{x}</presence>"));
    room.leave("lisa@hq.lit/r", "Lisa");
    room
}

fn change_site(room: &mut RoomHarness, change: impl FnOnce(&mut Site)) {
    let mut site = room.room.site().clone();
    change(&mut site);
    room.handle(Input::Site(site.into()));
}

fn follow(room: &mut RoomHarness, name: &str) {
    let group = Group::FollowersOf(ROOM.parse().unwrap());
    change_site(room, |site| Arc::make_mut(site.groups.as_mut().unwrap()).insert(group, account(name)));
}

fn block(room: &mut RoomHarness, name: &str, address: &str) {
    change_site(room, |site| {
        Arc::make_mut(site.blocklists.as_mut().unwrap()).set(account(name), [address.to_owned()].into_iter().collect());
    });
}

/// The text is also the message's id.
fn write(room: &mut RoomHarness, from: &str, text: &str, extra: &str) -> Effects {
    let to = room.room.jid().clone();
    room.stanza(&format!(
        "<message type='groupchat' from='{from}' to='{to}' id='{text}'><body>{text}</body>{extra}</message>"
    ))
}

fn replace(id: &str) -> String {
    format!("<replace xmlns='{}' id='{id}'/>", ns::CORRECT)
}

fn retract(id: &str) -> String {
    format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT)
}

/// Alice removes a message.
fn moderate(room: &mut RoomHarness, id: &str) {
    let retract = format!("<retract xmlns='{}'/>", ns::RETRACT);
    room.send_iq(ALICE, "set", &format!("<moderate xmlns='{}' id='{id}'>{retract}</moderate>", ns::MODERATE));
}

fn post(room: &mut RoomHarness, webhook: &str, text: &str, urgent: bool) -> Effects {
    let post = Post {
        webhook: webhook.into(),
        domain: "hq.lit".into(),
        id: text.into(),
        text: text.into(),
        urgent,
        notification: None,
    };
    room.command(&RoomCommand::Post(post)).unwrap().1
}

fn join_remotely(room: &mut RoomHarness, user: &str) {
    let children = format!("<x xmlns='{}'/><fmuc xmlns='{}' from='{user}'/>", ns::MUC, ns::FMUC);
    room.stanza(&format!("<presence from='{PEER}/Sam' to='{ROOM}/Sam'>{children}</presence>"));
}

/// Delivers a peer's message that is an hour old. The text is also its stanza id.
fn arrive_late(room: &mut RoomHarness, user: &str, text: &str, extra: &str) -> Effects {
    room.stanza(&format!(
        "<message type='groupchat' from='{PEER}/Sam' to='{ROOM}' id='{text}'><body>{text}</body>{extra}\
         <fmuc xmlns='{}' from='{user}'/><delay xmlns='urn:xmpp:delay' stamp='{}'/>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{PEER}' id='{text}'/></message>",
        ns::FMUC,
        NOW.wall.minus(60 * MINUTE)
    ))
}

fn requests(effects: &Effects) -> Vec<&PushRequest> {
    effects.iter().filter_map(|effect| if let Effect::Push(request) = effect { Some(request) } else { None }).collect()
}

/// The recipients, the text and any count of each request.
fn pushed(effects: &Effects) -> String {
    let describe = |PushRequest { notification, recipients, .. }: &PushRequest| {
        let names: Vec<_> = recipients.iter().map(|(user, _)| user.node().unwrap().as_str()).collect();
        let count = if notification.count > 1 { format!(" ({})", notification.count) } else { String::new() };
        format!("{}: {}{count}", names.join(" "), notification.text)
    };
    requests(effects).into_iter().map(describe).collect::<Vec<_>>().join("; ")
}

#[test]
fn one_request_has_the_mentioned_people_and_the_followers() {
    let mut room = room_with(config());
    assert_eq!(pushed(&write(&mut room, ALICE, "news", "")), "");
    for name in ["alice", "bob", "mia"] {
        follow(&mut room, name);
    }
    let effects = write(&mut room, ALICE, "@alice @bob @lisa @olga", "");
    let [request] = requests(&effects)[..] else { panic!("{}", pushed(&effects)) };
    let expected =
        [("bob", Reason::Personal), ("lisa", Reason::Personal), ("mia", Reason::Follower), ("olga", Reason::Personal)];
    assert_eq!(request.recipients, expected.map(|(name, reason)| (account(name), reason)));
    assert_eq!(request.present, [account("bob")].into());
    assert_eq!(request.notification.id.as_deref(), room.logged_ids().last().map(String::as_str));
    assert_eq!([request.notification.author.as_str(), &request.notification.room_name], ["Alice", "ops"]);
    assert_eq!(pushed(&post(&mut room, "ci", "built", false)), "alice bob mia: built");
}

#[test]
fn site_without_push_requests_nothing_and_lets_the_room_sleep() {
    let mut room = room_with(config());
    change_site(&mut room, |site| site.has_push = false);
    assert_eq!(pushed(&write(&mut room, ALICE, "@bob", URGENT)), "");
    assert!(!fixture::is_awake(&mut room));
}

#[test]
fn reply_omits_its_quotation_and_correction_notifies_only_added_people() {
    let mut room = room_with(config());
    write(&mut room, BOB, "ready?", "");
    let id = room.logged_ids().pop().unwrap();
    let reply = format!(
        "<reply xmlns='{0}' id='{id}'/><fallback xmlns='{1}' for='{0}'><body start='0' end='9'/></fallback>",
        ns::REPLY,
        ns::FALLBACK
    );
    assert_eq!(pushed(&write(&mut room, ALICE, "&gt; ready?\nyes", &reply)), "bob: yes");
    write(&mut room, ALICE, "@bob", "");
    follow(&mut room, "mia");
    assert_eq!(pushed(&write(&mut room, ALICE, "@bob @lisa", &replace("@bob"))), "lisa: @bob @lisa");
    assert_eq!(pushed(&write(&mut room, ALICE, "removed", &retract("@bob"))), "");
}

#[test]
fn access_and_blocks_apply() {
    let mut room = room_with(config());
    block(&mut room, "bob", "alice@hq.lit");
    block(&mut room, "mia", "ops@rooms.lit/Alice");
    assert_eq!(pushed(&write(&mut room, ALICE, "@bob @lisa @mia", "")), "lisa: @bob @lisa @mia");
    room.declare(RoomConfig { password: Some("sesame".into()), ..config() });
    assert_eq!(pushed(&post(&mut room, "siren", "fire", true)), "alice bob mia: fire");
    room.declare(RoomConfig { members_only: true, ..config() });
    assert_eq!(pushed(&post(&mut room, "siren", "flood", true)), "alice mia: flood");
}

#[test]
fn room_of_a_user_notifies_people_who_never_joined_only_if_it_is_in_their_list() {
    for (bookmark, expected) in [
        (None, "bob lisa: fire"),
        (Some(BookmarkFor::Members), "bob lisa mia: fire"),
        (Some(BookmarkFor::Everybody), "bob lisa mia olga: fire"),
    ] {
        let mut config = config();
        config.owners.user_created = Some(UserCreated::default());
        config.owners.bookmark = bookmark;
        let mut room = room_with(config);
        room.commit(vec![Row::Affiliation(AffiliationRow::new(account("mia"), Affiliation::Member))]);
        room.restart();
        assert_eq!(pushed(&write(&mut room, ALICE, "fire", URGENT)), expected);
    }
}

#[test]
fn copy_pages_a_member_who_has_never_joined_only_if_the_original_is_declared() {
    for (origin, member, created, expected) in [
        ("", "declared='true'", "", "bob mia: fire"),
        ("", "", "", "bob mia: fire"),
        ("", "", "<created/>", "bob: fire"),
        ("origin='2'", "declared='true'", "", "bob mia: fire"),
        ("origin='2'", "", "", "bob mia: fire"),
        ("origin='2'", "", "<relays-created/>", "bob: fire"),
    ] {
        let mut site = push_site();
        site.peers.get_mut("rooms.ship.lit").unwrap().subscribe = true;
        let offer = format!(
            "<presence from='{PEER}' to='{ROOM}' id='v{}'><fmuc xmlns='{}'><offer xmlns='{}' session='1' {origin}>\
             <settings/><member jid='mia@hq.lit' {member}/>{created}</offer></fmuc></presence>",
            NOW.wall.0,
            ns::FMUC,
            ns::WARREN_FMUC
        );
        let config = warren_room::copy::initial_config(&PEER.parse().unwrap(), &site);
        let mut room =
            RoomHarness::create_by(NewRoom { uid: String::new(), ..declared(ROOM, config) }, Some(&offer), site, NOW);
        room.join(ALICE, "Alice");
        room.join(BOB, "Bob");
        assert_eq!(pushed(&write(&mut room, ALICE, "fire", URGENT)), expected, "{offer}");
    }
}

#[test]
fn guests_of_any_site_reach_only_followers() {
    let mut room = room_with(config());
    follow(&mut room, "mia");
    room.join("guest-1@hq.lit/r", "Guest");
    let local = write(&mut room, "guest-1@hq.lit/r", "@all Bob", URGENT);
    assert_eq!(pushed(&local), "mia: @all Bob");
    assert_eq!(local.sent().concat().matches("guests may not").count(), 2);
    join_remotely(&mut room, "guest-2@ship.lit/r");
    let remote = arrive_late(&mut room, "guest-2@ship.lit/r", "Bob", URGENT).followed_by(room.advance(5 * MINUTE));
    assert_eq!(pushed(&remote), "mia: Bob");
    assert!(!requests(&remote)[0].notification.is_urgent);
}

#[test]
fn private_message_notifies_only_its_recipient() {
    let mut room = room_with(config());
    let xml = format!("<message type='chat' from='{ALICE}' to='{ROOM}/Bob'><body>@lisa</body>{URGENT}</message>");
    let effects = room.stanza(&xml);
    assert_eq!(pushed(&effects), "bob: @lisa");
    let notification = &requests(&effects)[0].notification;
    assert!(notification.is_private && !notification.is_urgent && notification.id.is_none());
    assert_eq!(pushed(&room.stanza(&xml)), "");
    room.advance(5 * MINUTE);
    for address in ["alice@hq.lit", "ops@rooms.lit/Alice"] {
        block(&mut room, "bob", address);
        assert_eq!(pushed(&room.stanza(&xml)), "");
    }
    block(&mut room, "bob", "olga@hq.lit");
    assert_eq!(pushed(&room.stanza(&xml)), "bob: @lisa");
}

#[test]
fn conversation_notifies_the_other_member() {
    let address = conversation::addresses([&account("alice"), &account("bob")], "rooms.lit").next().unwrap();
    let config = conversation::initial_config(&address, account("alice"), &push_site(), NOW);
    let new_room = NewRoom { uid: String::new(), ..declared(address.as_str(), config) };
    let mut room = RoomHarness::create(new_room, push_site(), NOW);
    let request = conversation::creation_request(&ALICE.parse().unwrap(), &address, &account("bob"));
    room.handle(Input::Stanza(request.into()));
    let effects = write(&mut room, ALICE, "ask @olga", "");
    assert_eq!(pushed(&effects), "bob: ask @olga");
    assert!(requests(&effects)[0].notification.is_private);
    assert_eq!(requests(&write(&mut room, BOB, "help", URGENT))[0].recipients, [(account("alice"), Reason::Personal)]);
}

#[test]
fn backlog_causes_one_notification_with_the_current_text() {
    let mut room = room_with(config());
    follow(&mut room, "mia");
    join_remotely(&mut room, SAM);
    let texts = (0..200).map(|n| if n < 4 { format!("Lisa {n}") } else { format!("news {n}") });
    for text in texts.clone().chain(texts) {
        assert_eq!(pushed(&arrive_late(&mut room, SAM, &text, "")), "");
    }
    arrive_late(&mut room, SAM, "removed", &retract("Lisa 3"));
    arrive_late(&mut room, SAM, "corrected", &replace("Lisa 2"));
    let effects = room.advance(10 * MINUTE);
    assert_eq!(pushed(&effects), "mia: news 199 (200); lisa: corrected (3)");
    assert_eq!(requests(&effects)[0].notification.author, "Sam · ship.lit");
}

#[test]
fn flood_is_combined_and_delays_neither_a_mention_nor_an_urgent_message() {
    let mut room = room_with(config());
    follow(&mut room, "mia");
    let effects: Effects = (0..100).map(|n| write(&mut room, ALICE, &format!("news {n}"), "")).collect();
    assert_eq!(requests(&effects).len(), 60);
    assert_eq!(pushed(&write(&mut room, ALICE, "@lisa", "")), "lisa: @lisa");
    assert_eq!(pushed(&write(&mut room, ALICE, "fire", URGENT)), "bob lisa mia: fire");
    block(&mut room, "mia", "bob@hq.lit");
    write(&mut room, BOB, "blocked", "");
    assert_eq!(pushed(&room.advance(MINUTE / 2)), "mia: @lisa (42)");
}

#[test]
fn notification_has_the_text_that_the_room_shows() {
    let mut room = room_with(config());
    let styled = write(&mut room, ALICE, "@bob **bold** [label](https://a.example) :thumbsup:", "");
    assert_eq!(pushed(&styled), "bob: @bob bold label (https://a.example) 👍");
    let unstyled = write(&mut room, ALICE, "@bob *a*", &format!("<unstyled xmlns='{}'/>", ns::STYLING));
    assert_eq!(pushed(&unstyled), "bob: @bob *a*");
    let spoiler =
        write(&mut room, ALICE, "@lisa the butler", &format!("<spoiler xmlns='{}'>Film</spoiler>", ns::SPOILER));
    assert_eq!(pushed(&spoiler), "lisa: Spoiler: Film");
    assert!(spoiler.sent_to("lisa@hq.lit").concat().contains("<body>Alice: Spoiler: Film</body>"));
}

/// The hint for the sender with the name replaced, and whether the account gets a push and an XMPP notification.
fn mention_outsider(room: &mut RoomHarness, from: &str, name: &str) -> (String, [bool; 2]) {
    let effects = write(room, from, &format!("see @{name}"), "");
    let hint = effects.sent_to(from).concat().replace(name, "NAME");
    (hint, [!requests(&effects).is_empty(), !effects.sent_to(account(name).as_str()).is_empty()])
}

#[test]
fn mention_reaches_an_outsider_who_may_enter_and_the_hint_is_the_same_for_all() {
    let mut banning = config();
    banning.affiliations.insert(account("olga"), Affiliation::Outcast);
    let (hint, reached) = mention_outsider(&mut room_with(config()), ALICE, "olga");
    assert!(hint.contains("NAME may not see your message") && reached == [true; 2], "{hint} {reached:?}");
    for (config, name) in [(banning.clone(), "olga"), (config(), "nobody")] {
        assert_eq!(mention_outsider(&mut room_with(config), ALICE, name), (hint.clone(), [false; 2]), "{name}");
    }
    assert_eq!(mention_outsider(&mut room_with(config()), ALICE, "lisa"), (String::new(), [true; 2]));

    let closings: [fn(RoomConfig) -> RoomConfig; 3] = [
        |config| RoomConfig { members_only: true, ..config },
        |config| RoomConfig { anonymity: Anonymity::SemiAnonymous, ..config },
        |config| RoomConfig { password: Some("sesame".into()), ..config },
    ];
    let mut outcomes = Vec::new();
    for close in closings {
        for (config, name) in [(config(), "olga"), (banning.clone(), "olga"), (config(), "nobody")] {
            let mut room = room_with(config.clone());
            room.declare(close(config));
            outcomes.push(mention_outsider(&mut room, ALICE, name));
        }
    }
    let mut room = room_with(config());
    room.join("guest-1@hq.lit/r", "Guest");
    let (guests_hint, reached) = mention_outsider(&mut room, "guest-1@hq.lit/r", "olga");
    outcomes.push((guests_hint.replace("guest-1@hq.lit/r", ALICE), reached));
    outcomes.dedup();
    assert!(
        matches!(&outcomes[..], [(hint, [false, false])] if hint.contains("NAME will not be notified")),
        "{outcomes:?}"
    );
}
