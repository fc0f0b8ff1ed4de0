//! Files, erasures, moderation, delivery status and notices in a fleet with a standby.

use std::time::Duration;

use warren_model::files::FileState;
use warren_model::{PeerConfig, RecoveryRequest};
use warren_node::admin::{EraseStep, Response, RoomCommand};
use warren_room::erasure::{SiteState, stored_site_states};
use warren_store::Model;
use warren_xmpp::ns;

use super::fleet::{A, B, Fleet, HUB, STANDBY, assert_has, assert_lacks, ops};

/// The status of the newest message of the ship `A`.
fn status(fleet: &mut Fleet) -> Vec<String> {
    fleet.command(A, RoomCommand::Delivery(None));
    fleet.wait(6);
    let Response::Delivery { report, .. } = fleet.command(A, RoomCommand::Delivery(None)) else { panic!("no report") };
    report.unwrap().sites.iter().map(|(site, state)| format!("{} {}", &site[6..8], state.name())).collect()
}

#[test]
fn file_that_the_hub_has_only_announced_comes_from_its_ship() {
    let mut fleet = Fleet::new();
    fleet.delay = Some("<get ");
    let file = fleet.post(A);
    fleet.wait(3);
    fleet.delay = None;
    fleet.lose_hub();
    for site in [STANDBY, B] {
        file.assert_stored(&mut fleet.sites[site]);
    }
    fleet.reconnect();
    file.assert_stored(&mut fleet.sites[HUB]);
}

#[test]
fn hubs_file_comes_from_any_ship_once_the_standby_has_its_manifest() {
    let mut fleet = Fleet::new();
    fleet.delay = Some("<data ");
    let file = fleet.post(HUB);
    fleet.wait(3);
    fleet.delay = None;
    fleet.cut(HUB, STANDBY, Duration::MAX);
    fleet.cut(HUB, A, Duration::MAX);
    fleet.wait(15);
    assert_eq!(file.received(&mut fleet.sites[STANDBY]), 0);
    fleet.lose_hub();
    fleet.wait(30);
    for site in [STANDBY, A] {
        file.assert_stored(&mut fleet.sites[site]);
    }
}

#[test]
fn lost_file_reaches_every_site_when_a_later_recovery_trusts_the_ship_that_has_it() {
    let mut fleet = Fleet::new();
    fleet.delay = Some("<get ");
    let file = fleet.post(HUB);
    fleet.wait(3);
    fleet.delay = None;
    fleet.cut(HUB, STANDBY, Duration::MAX);
    fleet.cut(HUB, B, Duration::MAX);
    fleet.wait(15);
    fleet.lose_hub();
    fleet.replace_store(HUB, Model::default());
    fleet.reconnect();
    fleet.wait(200);
    for site in [HUB, STANDBY, B] {
        assert_eq!(file.row(&mut fleet.sites[site]).unwrap().state, FileState::Unavailable, "site {site}");
    }
    let request =
        RecoveryRequest { id: "2".into(), trust: ["rooms.s2.lit".into()].into(), ..RecoveryRequest::default() };
    fleet.configure(HUB, |service, _| service.recovery = Some(request.clone()));
    fleet.wait(60);
    for site in &mut fleet.sites {
        file.assert_stored(site);
    }
    let hub = fleet.sites[HUB].nodes().next().unwrap();
    assert!(hub.site().recovery.is_none());
    assert!(hub.recovery().unwrap().sources.values().all(|source| source.lost_files == 0));
}

#[test]
fn rebuilt_hub_offers_a_large_file_that_only_its_ship_has() {
    let mut fleet = Fleet::new();
    let limit = |peer: &mut PeerConfig| peer.files.auto_fetch_bytes = (!peer.is_standby()).then_some(100);
    fleet.configure(HUB, |_, peer| limit(peer));
    let file = fleet.post(A);
    fleet.wait(10);
    fleet.cut(HUB, A, Duration::MAX);
    fleet.replace_store(HUB, Model::default());
    fleet.configure(HUB, |service, peer| {
        service.recovery = Some(RecoveryRequest { id: "1".into(), ..RecoveryRequest::default() });
        limit(peer);
    });
    fleet.wait(30);
    fleet.reconnect();
    fleet.wait(600);
    assert_eq!(file.row(&mut fleet.sites[HUB]).unwrap().state, FileState::OnRequest);
    fleet.command(HUB, RoomCommand::FetchFile(file.id));
    fleet.wait(60);
    for site in [HUB, STANDBY] {
        file.assert_stored(&mut fleet.sites[site]);
    }
}

#[test]
fn standby_copies_a_large_file_when_the_hub_has_fetched_it() {
    for is_cut_off in [false, true] {
        let mut fleet = Fleet::new();
        fleet.configure(HUB, |_, peer| peer.files.auto_fetch_bytes = Some(100));
        let file = fleet.post(A);
        fleet.wait(10);
        assert_eq!(file.row(&mut fleet.sites[STANDBY]).unwrap().state, FileState::OnRequest);
        if is_cut_off {
            fleet.sever(HUB, STANDBY);
        }
        fleet.command(HUB, RoomCommand::FetchFile(file.id));
        fleet.wait(3);
        fleet.reconnect();
        file.assert_stored(&mut fleet.sites[STANDBY]);
    }
}

#[test]
fn erasure_covers_the_messages_of_both_routes() {
    // The erasure starts before the failover, during it, or after the return.
    for moment in 0..3 {
        let mut fleet = Fleet::new();
        let user: jid::BareJid = "bob@s2.lit".parse().unwrap();
        fleet.join(A, "bob");
        fleet.write(A, "bob", "private");
        fleet.wait(3);
        fleet.offline.insert(HUB);
        if moment > 0 {
            fleet.lose_hub();
            fleet.write(A, "bob", "private too");
            fleet.wait(3);
        }
        if moment > 1 {
            fleet.reconnect();
        }
        let mut step = Box::new(EraseStep::first(user.clone()));
        while let Response::Erasing(next) = fleet.command(A, RoomCommand::Erase(step)) {
            step = next;
        }
        if moment == 0 {
            fleet.lose_hub();
        }
        fleet.wait(10);
        for site in [STANDBY, B] {
            assert_lacks(&fleet.log(site), "private");
        }
        fleet.reconnect();
        assert_lacks(&fleet.log(HUB), "private");
        let states = stored_site_states(&fleet.room_rows(A, &ops(A)).unwrap(), &user);
        assert_eq!(states.values().collect::<Vec<_>>(), [&SiteState::Confirmed; 3], "{moment}: {states:?}");
    }
}

#[test]
fn recovery_ends_without_a_file_that_its_source_awaits_and_the_file_arrives_later() {
    let mut fleet = Fleet::new();
    fleet.delay = Some("<get ");
    let file = fleet.post(A);
    fleet.wait(3);
    fleet.delay = None;
    fleet.sever(A, HUB);
    fleet.sever(A, STANDBY);
    // The message must be too old for the join history.
    for _ in 0..60 {
        fleet.say(HUB);
    }
    assert_eq!(file.row(&mut fleet.sites[HUB]).unwrap().state, FileState::Waiting);
    fleet.replace_store(B, Model::default());
    let request = RecoveryRequest { id: "1".into(), ..RecoveryRequest::default() };
    fleet.configure(B, |service, _| service.recovery = Some(request.clone()));
    fleet.wait(300);
    let record = fleet.sites[B].nodes().next().unwrap().recovery().unwrap();
    assert!(record.ended.is_some(), "{record:?}");
    assert_eq!(record.sources.values().map(|source| source.lost_files).max(), Some(1), "{record:?}");

    fleet.reconnect();
    fleet.wait(300);
    file.assert_stored(&mut fleet.sites[B]);
}

#[test]
fn moderation_during_a_failover_reaches_every_site_once() {
    let mut fleet = Fleet::new();
    fleet.configure(A, |service, _| service.staff.admins.extend(["root@s2.lit".parse::<jid::BareJid>().unwrap()]));
    fleet.join(A, "root");
    fleet.say(B);
    let id = fleet.room_log(A, &ops(A)).pop().unwrap().id.unwrap();
    fleet.lose_hub();
    let request = format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    fleet.inject(A, &format!("<iq type='set' id='m' from='root@s2.lit/r' to='{}'>{request}</iq>", ops(A)));
    fleet.wait(1);
    assert_has(&fleet.shown_to(B, "ann"), "<moderated");
    fleet.reconnect();
    for site in [HUB, A, B] {
        assert_eq!(
            fleet.shown_to(site, "ann").matches(&format!("<moderated xmlns='{}'", ns::MODERATE)).count(),
            1,
            "site {site}"
        );
    }
}

#[test]
fn delivery_status_follows_the_standby() {
    let mut fleet = Fleet::new();
    fleet.say(A);
    assert_eq!(status(&mut fleet), ["s0 stored", "s1 stored", "s3 stored"]);
    fleet.lose_hub();
    fleet.say(A);
    assert_eq!(status(&mut fleet), ["s0 waiting", "s1 stored", "s3 stored"]);
    fleet.reconnect();
    assert_eq!(status(&mut fleet), ["s0 stored", "s1 stored", "s3 stored"]);
}

#[test]
fn outage_of_an_unused_standby_is_hidden_from_users() {
    let mut fleet = Fleet::new();
    fleet.sever(HUB, STANDBY);
    fleet.say(A);
    fleet.wait(120);
    assert_eq!(status(&mut fleet), ["s0 stored", "s3 stored"]);
    fleet.reconnect();
    fleet.assert_settled();
    for site in [HUB, A] {
        assert_lacks(&fleet.log(site), "s1.lit");
    }
}

#[test]
fn users_room_waits_for_the_hub_and_says_so() {
    let mut fleet = Fleet::new();
    let addresses = "from='ann@s2.lit/r' to='tea@rooms.s2.lit";
    let form = format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'/></query>", ns::MUC_OWNER);
    fleet.inject(A, &format!("<presence {addresses}/ann'><x xmlns='{}'/></presence>", ns::MUC));
    fleet.wait(1);
    fleet.inject(A, &format!("<iq type='set' id='c' {addresses}'>{form}</iq>"));
    fleet.inject(
        A,
        &format!("<message {addresses}'><x xmlns='{}'><invite to='ann@s3.lit'/></x></message>", ns::MUC_USER),
    );
    fleet.wait(5);
    fleet.lose_hub();
    fleet.inject(A, &format!("<message type='groupchat' {addresses}'><body>Darjeeling</body></message>"));
    fleet.wait(30);
    assert_has(&fleet.shown_to(A, "ann"), "The standby hub does not carry this chat");
    assert_lacks(&fleet.traffic(B), "Darjeeling");
    fleet.reconnect();
    assert_has(&fleet.traffic(B), "Darjeeling");
    assert_lacks(&fleet.traffic(STANDBY), "tea");
}
