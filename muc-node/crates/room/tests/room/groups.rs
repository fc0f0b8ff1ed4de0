//! Affiliations that groups grant, and the rights of guests.

use std::sync::Arc;

use warren_model::{Affiliation, FederationConfig, Group, Groups, RemoteMembers, RoomClients, RoomConfig};
use warren_room::{Input, NewRoom, Site, may_create_rooms};

use crate::harness::{Effects, NOW, RoomHarness, declared, peer, site};

const ROOM: &str = "ops@rooms.lit";
const OWNER: &str = "owner@home.lit/a";
const ANN: &str = "ann@home.lit/a";
const GUEST: &str = "guest-1@home.lit/a";

/// A site whose groups have the given members. The group `guests` stands for the guests of [`ROOM`].
fn site_with(members: &[(&str, &str)]) -> Site {
    let mut groups = Groups::default();
    for (group, user) in members {
        let group = if *group == "guests" {
            Group::GuestsOfDeclared(ROOM.parse().unwrap())
        } else {
            Group::Named((*group).into())
        };
        groups.insert(group, user.parse::<jid::Jid>().unwrap().into_bare());
    }
    Site {
        home_domains: ["home.lit".into()].into(),
        direct_domain: Some("home.lit".into()),
        groups: Some(Arc::new(groups)),
        ..site("rooms.lit", [peer("rooms.far.lit", &["far.lit"])])
    }
}

fn config(entries: &[(&str, Affiliation)]) -> RoomConfig {
    let entries = entries.iter().chain(&[("owner@home.lit", Affiliation::Owner)]);
    let groups = [("sre".into(), Affiliation::Member), ("leads".into(), Affiliation::Admin)].into();
    RoomConfig {
        members_only: true,
        affiliations: entries.map(|(jid, value)| (jid.parse().unwrap(), *value)).collect(),
        clients: RoomClients { groups, ..RoomClients::default() },
        ..RoomConfig::default()
    }
}

fn set_groups(harness: &mut RoomHarness, members: &[(&str, &str)]) -> Effects {
    harness.handle(Input::Site(Arc::new(site_with(members))))
}

fn set_affiliation(harness: &mut RoomHarness, jid: &str, value: &str) {
    let query = format!(
        "<query xmlns='http://jabber.org/protocol/muc#admin'><item jid='{jid}' affiliation='{value}'/></query>"
    );
    let reply = harness.send_iq(OWNER, "set", &query).sent_to(OWNER).concat();
    assert!(reply.contains("type='result'"), "{reply}");
}

/// Joins, and returns the affiliation in the user's own presence, or the whole error.
fn join(harness: &mut RoomHarness, user: &str) -> String {
    let nick = user.split('@').next().unwrap();
    let reply = harness.join(user, nick).sent_to(user).concat();
    let own = reply.split("<presence").find(|presence| presence.contains("code='110'"));
    own.and_then(|own| own.split("affiliation='").nth(1)?.split('\'').next()).unwrap_or(&reply).to_owned()
}

fn is_in_room(harness: &RoomHarness, user: &str) -> bool {
    harness.room.roster().iter().any(|(_, jid, ..)| jid.as_str() == user)
}

#[test]
fn highest_group_admits_a_user_until_the_user_leaves_it() {
    let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("other", ANN)]));
    assert!(join(&mut harness, ANN).contains("registration-required"));
    set_groups(&mut harness, &[("sre", ANN), ("leads", ANN)]);
    assert_eq!(join(&mut harness, ANN), "admin");
    set_groups(&mut harness, &[("sre", ANN)]);
    assert_eq!(join(&mut harness, ANN), "member");
    let removal = set_groups(&mut harness, &[]).sent_to(ANN).concat();
    assert!(removal.contains("code='321'") && !is_in_room(&harness, ANN), "{removal}");
}

#[test]
fn removing_the_group_from_the_manifest_removes_its_members() {
    let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("sre", ANN)]));
    join(&mut harness, ANN);
    harness.declare(RoomConfig { affiliations_authoritative: true, title: "Ops".into(), ..config(&[]) });
    assert!(is_in_room(&harness, ANN), "an authoritative list keeps the members of its groups");
    harness.declare(RoomConfig { clients: RoomClients::default(), ..config(&[]) });
    assert!(!is_in_room(&harness, ANN));
}

#[test]
fn bans_override_groups() {
    for banned in ["ann@home.lit", "home.lit", "*@home.lit"] {
        let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("sre", ANN)]));
        join(&mut harness, ANN);
        set_affiliation(&mut harness, banned, "outcast");
        assert!(!is_in_room(&harness, ANN), "{banned}");
        set_groups(&mut harness, &[("leads", ANN)]);
        assert!(join(&mut harness, ANN).contains("forbidden"), "{banned}");
        set_affiliation(&mut harness, banned, "none");
        assert_eq!(join(&mut harness, ANN), "admin", "{banned}");

        harness.declare(config(&[(banned, Affiliation::Outcast)]));
        assert!(!is_in_room(&harness, ANN) && join(&mut harness, ANN).contains("forbidden"), "{banned}");
    }
}

#[test]
fn ban_by_another_site_outlasts_changes_of_groups_and_manifest() {
    let federation =
        Some(FederationConfig { remote_members: Some(RemoteMembers::Listed), ..FederationConfig::default() });
    let config = RoomConfig { federation, ..config(&[("juliet@far.lit", Affiliation::Member)]) };
    let mut harness = RoomHarness::new(ROOM, config.clone(), site_with(&[("sre", ANN)]));
    join(&mut harness, ANN);
    harness.stanza(&format!(
        "<presence from='ops@rooms.far.lit/Juliet' to='{ROOM}/Juliet'><x xmlns='http://jabber.org/protocol/muc'/>\
         <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@far.lit/a'/></presence>"
    ));
    harness.stanza(&format!(
        "<presence type='unavailable' from='ops@rooms.far.lit/ann' to='{ROOM}/ann'>\
         <fmuc xmlns='http://isode.com/protocol/fmuc' from='{ANN}'/><x xmlns='http://jabber.org/protocol/muc#user'>\
         <item affiliation='outcast' role='none'/><status code='301'/></x></presence>"
    ));
    let is_refused = |harness: &mut RoomHarness| join(harness, ANN).contains("you are banned at rooms.far.lit");
    assert!(is_refused(&mut harness));

    set_groups(&mut harness, &[]);
    set_groups(&mut harness, &[("sre", ANN)]);
    assert!(is_refused(&mut harness), "after a change of the groups");
    set_groups(&mut harness, &[]);
    let mut listed = config;
    listed.affiliations.insert("ann@home.lit".parse().unwrap(), Affiliation::Member);
    harness.declare(listed);
    assert!(is_refused(&mut harness), "after a change of the manifest");
}

#[test]
fn own_affiliation_outlasts_the_group() {
    let mut harness =
        RoomHarness::new(ROOM, config(&[("ann@home.lit", Affiliation::Member)]), site_with(&[("leads", ANN)]));
    set_affiliation(&mut harness, "bob@home.lit", "member");
    set_groups(&mut harness, &[("leads", ANN), ("sre", "bob@home.lit")]);
    assert_eq!(join(&mut harness, ANN), "admin");
    set_groups(&mut harness, &[]);
    assert!(is_in_room(&harness, ANN));
    assert_eq!([join(&mut harness, ANN), join(&mut harness, "bob@home.lit/a")], ["member", "member"]);
}

#[test]
fn setting_the_affiliation_that_a_group_grants_does_not_make_it_permanent() {
    for (group, values) in [
        ("sre", &["member"][..]),
        ("guests", &["member"]),
        ("sre", &["admin", "member"]),
        ("sre", &["outcast", "member"]),
    ] {
        let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[(group, ANN)]));
        for value in values {
            set_affiliation(&mut harness, "ann@home.lit", value);
        }
        assert_eq!(join(&mut harness, ANN), "member", "{group} {values:?}");
        set_groups(&mut harness, &[]);
        assert!(!is_in_room(&harness, ANN), "{group} {values:?}");
    }
}

#[test]
fn admin_can_exempt_a_group_member_from_the_ban_of_a_domain() {
    let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("sre", ANN)]));
    set_affiliation(&mut harness, "home.lit", "outcast");
    set_affiliation(&mut harness, "ann@home.lit", "member");
    assert_eq!(join(&mut harness, ANN), "member");
}

#[test]
fn room_admits_no_guests_of_an_earlier_room_at_its_address() {
    let mut groups = Groups::default();
    let guest: jid::BareJid = "guest-1@home.lit".parse().unwrap();
    groups.insert(Group::GuestsOf(warren_model::RoomId(u64::MAX >> 2)), guest.clone());
    groups.insert(Group::GuestsOfDeclared(ROOM.parse().unwrap()), guest);
    let config = RoomConfig { members_only: true, ..RoomConfig::default() };
    let user_created = NewRoom { uid: String::new(), ..declared(ROOM, config) };
    let site = Site { groups: Some(Arc::new(groups)), ..site_with(&[]) };
    let mut harness = RoomHarness::create(user_created, site, NOW);
    assert!(join(&mut harness, GUEST).contains("registration-required"));
}

#[test]
fn reloaded_room_keeps_its_grants_until_it_knows_the_groups() {
    let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("sre", ANN)]));
    join(&mut harness, ANN);
    harness.restart();
    assert!(harness.room.uses_groups());
    harness.handle(Input::Site(Arc::new(Site { groups: None, ..site_with(&[]) })));
    assert!(is_in_room(&harness, ANN));
    set_groups(&mut harness, &[]);
    assert!(!is_in_room(&harness, ANN));
}

#[test]
fn group_member_is_notified_of_mentions() {
    let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("sre", ANN)]));
    join(&mut harness, OWNER);
    join(&mut harness, ANN);
    harness.leave(ANN, "ann");
    let sent = harness.send_message(OWNER, "<body>ann: look</body>").sent_to("ann@home.lit").concat();
    assert!(sent.contains("urn:xmpp:mmn:0"), "{sent}");
}

#[test]
fn peer_sees_the_granted_affiliation_and_cannot_claim_one() {
    let federation =
        Some(FederationConfig { remote_members: Some(RemoteMembers::Listed), ..FederationConfig::default() });
    let config = RoomConfig { federation, ..config(&[("juliet@far.lit", Affiliation::Member)]) };
    let mut harness = RoomHarness::new(ROOM, config, site_with(&[("sre", ANN)]));
    for (nick, user) in [("Juliet", "juliet@far.lit/a"), ("Forged", ANN), ("Namesake", "ann@far.lit/a")] {
        harness.stanza(&format!(
            "<presence from='ops@rooms.far.lit/{nick}' to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/>\
             <fmuc xmlns='http://isode.com/protocol/fmuc' from='{user}'/></presence>"
        ));
    }
    assert_eq!(harness.room.roster().into_iter().map(|(nick, ..)| nick).collect::<Vec<_>>(), ["Juliet"]);
    let joined = harness.join(ANN, "Ann").sent_to_peers().concat();
    assert!(joined.contains("affiliation='member'"), "{joined}");
    let left = set_groups(&mut harness, &[]).sent_to_peers().concat();
    assert!(left.contains("type='unavailable'"), "{left}");
}

#[test]
fn guest_has_only_the_rights_of_its_invitation() {
    let mut harness = RoomHarness::new(ROOM, config(&[("home.lit", Affiliation::Member)]), site_with(&[]));
    assert_eq!(join(&mut harness, ANN), "member");
    assert!(join(&mut harness, GUEST).contains("registration-required"), "the domain's membership excludes guests");
    set_groups(&mut harness, &[("guests", GUEST)]);
    assert_eq!(join(&mut harness, GUEST), "member");
    set_groups(&mut harness, &[]);
    assert!(!is_in_room(&harness, GUEST));

    let may_create = |user: &str| may_create_rooms(&user.parse().unwrap(), &site_with(&[])).is_ok();
    assert!(may_create(ANN) && !may_create(GUEST));
}

#[test]
fn guest_cannot_grant_membership_by_an_invitation() {
    let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("sre", ANN), ("guests", GUEST)]));
    let allow_invites = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
                         <field var='muc#roomconfig_allowinvites'><value>1</value></field></x></query>";
    let reply = harness.send_iq(OWNER, "set", allow_invites).sent_to(OWNER).concat();
    assert!(reply.contains("type='result'"), "{reply}");
    for (inviter, is_admitted) in [(GUEST, false), (ANN, true)] {
        join(&mut harness, inviter);
        harness.stanza(&format!(
            "<message from='{inviter}' to='{ROOM}'>\
             <x xmlns='http://jabber.org/protocol/muc#user'><invite to='eve@other.lit'/></x></message>"
        ));
        let outcome = join(&mut harness, "eve@other.lit/a");
        assert_eq!(outcome == "member", is_admitted, "{inviter}: {outcome}");
    }
}

#[test]
fn declaration_lets_members_of_a_group_invite_and_an_owner_cannot_override_it() {
    for (declared, submitted) in [(true, 0), (false, 1)] {
        let config = RoomConfig { allow_invites: Some(declared), ..config(&[]) };
        let mut harness = RoomHarness::new(ROOM, config, site_with(&[("sre", ANN)]));
        let form = format!(
            "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
             <field var='muc#roomconfig_allowinvites'><value>{submitted}</value></field></x></query>"
        );
        let reply = harness.send_iq(OWNER, "set", &form).sent_to(OWNER).concat();
        assert!(reply.contains("type='error'"), "{reply}");
        join(&mut harness, ANN);
        harness.stanza(&format!(
            "<message from='{ANN}' to='{ROOM}'>\
             <x xmlns='http://jabber.org/protocol/muc#user'><invite to='eve@home.lit'/></x></message>"
        ));
        let outcome = join(&mut harness, "eve@home.lit/a");
        assert_eq!(outcome == "member", declared, "{outcome}");
    }
}

#[test]
fn guests_cannot_use_up_the_nick_reservations_of_a_room() {
    let mut harness = RoomHarness::new(ROOM, RoomConfig::default(), site_with(&[]));
    let mut reserve = |nick: &str| {
        let user = format!("{nick}@home.lit/a");
        let query = format!(
            "<query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>\
             <field var='muc#register_roomnick'><value>of {nick}</value></field></x></query>"
        );
        harness.join(&user, nick);
        let reply = harness.send_iq(&user, "set", &query).sent_to(&user).concat();
        harness.leave(&user, nick);
        reply.contains("type='result'")
    };
    assert_eq!((0..1002).filter(|n| reserve(&format!("guest-{n}"))).count(), 1000);
    assert!(reserve("ann"));
}

fn admin_request(harness: &mut RoomHarness, from: &str, item: &str) -> String {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query>");
    harness.send_iq(from, "set", &query).sent_to(from).concat()
}

#[test]
fn removed_member_stays_out_until_added_again_whatever_granted_the_membership() {
    let listed = [("ann@home.lit", Affiliation::Member)];
    for (user, groups, entries) in [
        (GUEST, &[("guests", GUEST)][..], &[][..]),
        (ANN, &[("sre", ANN)], &[]),
        (ANN, &[], &listed),
        (ANN, &[("sre", ANN)], &listed),
        (ANN, &[], &[]),
    ] {
        let (account, name) = (user.strip_suffix("/a").unwrap(), user.split('@').next().unwrap());
        for item in [format!("jid='{account}' affiliation='none'"), format!("nick='{name}' role='none'")] {
            let mut harness = RoomHarness::new(ROOM, config(entries), site_with(groups));
            if groups.is_empty() && entries.is_empty() {
                set_affiliation(&mut harness, account, "member");
            }
            assert_eq!(join(&mut harness, user), "member");
            admin_request(&mut harness, OWNER, &item);
            assert!(!is_in_room(&harness, user), "{item} {groups:?}");

            harness.restart();
            set_groups(&mut harness, groups);
            harness.declare(RoomConfig { title: "Ops".into(), ..config(entries) });
            assert!(join(&mut harness, user).contains("registration-required"), "{item} {groups:?} {entries:?}");
            let archive = harness.send_iq(user, "set", "<query xmlns='urn:xmpp:mam:2'/>").sent_to(user).concat();
            assert!(archive.contains("forbidden"), "{archive}");

            set_affiliation(&mut harness, account, "member");
            assert_eq!(join(&mut harness, user), "member");
        }
    }
}

#[test]
fn removal_ends_with_the_grant_that_it_overrides() {
    let listed = config(&[("bob@home.lit", Affiliation::Member)]);
    let mut harness = RoomHarness::new(ROOM, listed.clone(), site_with(&[("sre", ANN)]));
    set_affiliation(&mut harness, "ann@home.lit", "none");
    set_affiliation(&mut harness, "bob@home.lit", "none");
    set_groups(&mut harness, &[]);
    harness.declare(config(&[]));
    assert!(harness.record_keys().iter().all(|key| !key.contains("@home.lit")));
    set_groups(&mut harness, &[("sre", ANN)]);
    harness.declare(listed);
    assert_eq!([join(&mut harness, ANN), join(&mut harness, "bob@home.lit/a")], ["member", "member"]);
}

#[test]
fn manifest_does_not_lift_the_ban_of_a_member_of_a_private_room() {
    let listed = config(&[("ann@home.lit", Affiliation::Member)]);
    let mut harness = RoomHarness::new(ROOM, listed.clone(), site_with(&[]));
    set_affiliation(&mut harness, "ann@home.lit", "outcast");
    harness.declare(RoomConfig { title: "Ops".into(), ..listed });
    assert!(join(&mut harness, ANN).contains("forbidden"));
}

#[test]
fn removal_that_cannot_last_says_why() {
    let listed = config(&[("ann@home.lit", Affiliation::Member)]);
    for (config, cause) in [
        (config(&[("home.lit", Affiliation::Member)]), "domain"),
        (RoomConfig { affiliations_authoritative: true, ..listed }, "manifest"),
    ] {
        let mut harness = RoomHarness::new(ROOM, config, site_with(&[]));
        join(&mut harness, OWNER);
        join(&mut harness, ANN);
        let refusal = admin_request(&mut harness, OWNER, "jid='ann@home.lit' affiliation='none'");
        assert!(refusal.contains("not-allowed") && refusal.contains(cause), "{refusal}");
        let notice = admin_request(&mut harness, OWNER, "nick='ann' role='none'");
        assert!(notice.contains("ann can enter again") && notice.contains(cause), "{notice}");
    }
}

#[test]
fn moderator_who_is_no_admin_learns_that_a_kicked_member_can_return() {
    let mut harness = RoomHarness::new(ROOM, config(&[]), site_with(&[("sre", ANN), ("guests", GUEST)]));
    join(&mut harness, ANN);
    join(&mut harness, GUEST);
    admin_request(&mut harness, OWNER, "nick='ann' role='moderator'");
    let notice = admin_request(&mut harness, ANN, "nick='guest-1' role='none'");
    assert!(notice.contains("guest-1 can enter again") && notice.contains("ask an admin"), "{notice}");
}
