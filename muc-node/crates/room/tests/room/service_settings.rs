//! A user-created room follows the `archive` settings of the MucService.

use std::sync::Arc;
use std::time::Duration;

use warren_model::{Retention, RoomConfig, Unset, UserCreated};
use warren_room::{Input, NewRoom, Site, undeclared_retention, user_created_config};
use warren_xmpp::ns;

use crate::harness::{NOW, RoomHarness, declared};

const ROOM: &str = "court@rooms.lit";
const OWNER: &str = "queen@users.lit/q";

fn service(max_messages: u32, archive_disabled: bool) -> Site {
    let retention = Some(Retention { max_messages: Some(max_messages), ..Retention::default() });
    Site { retention, archive_disabled, ..Site::default() }
}

/// A room that the Queen has created on `site`. `change` modifies its initial configuration.
fn room(site: Site, change: impl FnOnce(&mut RoomConfig)) -> RoomHarness {
    let mut config = user_created_config(&ROOM.parse().unwrap(), "queen@users.lit".parse().unwrap(), &site, NOW);
    change(&mut config);
    let mut harness = RoomHarness::create(NewRoom { uid: String::new(), ..declared(ROOM, config) }, site, NOW);
    harness.join(OWNER, "Queen");
    harness.send_message(OWNER, "<body>secret</body>");
    harness
}

fn is_readable_with(harness: &mut RoomHarness, site: Site) -> bool {
    harness.handle(Input::Site(Arc::new(site)));
    harness.send_iq(OWNER, "set", &format!("<query xmlns='{}'/>", ns::MAM)).sent().concat().contains("secret")
}

fn limit_with(harness: &mut RoomHarness, site: Site) -> Option<u32> {
    let while_unloaded = undeclared_retention(harness.room.config(), &site);
    harness.handle(Input::Site(Arc::new(site)));
    assert_eq!(harness.room.config().retention, while_unloaded);
    while_unloaded.max_messages
}

#[test]
fn service_disables_and_enables_the_archive() {
    for was_disabled in [false, true] {
        let mut harness = room(service(100, was_disabled), |_| {});
        assert!(!is_readable_with(&mut harness, service(100, true)));
        harness.restart();
        assert!(is_readable_with(&mut harness, service(100, false)));
    }
}

#[test]
fn service_does_not_enable_an_archive_that_the_owner_disabled() {
    let mut harness = room(service(100, false), |config| config.archive_disabled = true);
    assert!(!is_readable_with(&mut harness, service(100, true)));
    assert!(!is_readable_with(&mut harness, service(100, false)));
}

#[test]
fn retention_follows_the_service_and_stays_while_there_is_none() {
    let mut harness = room(service(100, false), |_| {});
    assert_eq!(limit_with(&mut harness, service(50_000, false)), Some(50_000));
    assert_eq!(limit_with(&mut harness, Site::default()), Some(50_000));
    assert_eq!(limit_with(&mut harness, service(5, false)), Some(5));
    assert_eq!(harness.room.config().history.max_messages, 5);
}

#[test]
fn room_with_its_own_limits_follows_the_service_once_their_limits_are_equal() {
    let unmark = |config: &mut RoomConfig| config.owners.user_created.as_mut().unwrap().inherits_retention = false;
    let mut harness = room(service(100, false), unmark);
    assert_eq!(limit_with(&mut harness, service(5, false)), Some(100));
    assert_eq!(limit_with(&mut harness, service(100, false)), Some(100));
    assert_eq!(limit_with(&mut harness, service(5, false)), Some(5));
}

#[test]
fn undeclared_room_keeps_only_the_limits_that_its_own_manifest_had_set() {
    let none = Retention::default();
    let former_default = Retention { max_age: None, max_messages: Some(10_000), max_bytes: Some(32 << 20) };
    let year = Retention { max_age: Some(Duration::from_hours(365 * 24)), ..none };
    let former_init = Retention { max_bytes: Some(1 << 30), ..year };
    let declared = Unset { recorded: true, ..Unset::default() };
    for (origin, unset, stored, expected) in [
        ("an import", Unset::default(), former_default, none),
        ("an import on a site from init", Unset::default(), former_init, none),
        ("a manifest without limits", Unset { own_retention: Some(true), ..declared }, year, none),
        ("a manifest with limits", Unset { own_retention: Some(false), ..declared }, former_init, former_init),
    ] {
        let mut harness = room(Site::default(), |config| {
            config.owners.user_created = Some(UserCreated::default());
            config.unset = unset;
            config.retention = stored;
            config.history.max_age = stored.max_age;
        });
        limit_with(&mut harness, Site { retention: Some(none), ..Site::default() });
        assert_eq!(harness.room.config().retention, expected, "{origin}");
        assert_eq!(harness.room.config().history.max_age, expected.max_age, "{origin}");
    }
}
