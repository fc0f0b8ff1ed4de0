//! Messages that are retracted, moderated or corrected while they wait in the queue of a link.

use std::time::Duration;

use warren_model::{FlavourHint, PeerConfig};
use warren_testkit::memory::Links;
use warren_xmpp::ns;

use crate::federation::link::{DOMAINS, DOWNSTREAM, HOMES, OWNER, Sites, UPSTREAM, slow_peer};

const BACKLOG: usize = 20;
const URGENT: &str = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";

/// Two connected sites. The downstream one has queued a backlog.
fn congested(flavour: FlavourHint) -> Sites {
    let peer = PeerConfig { flavour, ..slow_peer() };
    let links = Links::Compact { bits_per_second: 300, round_trip: Duration::from_secs(2) };
    let mut sites = Sites::new(&peer, links, &["tea".to_owned()]);
    for (site, user) in [(UPSTREAM, 0), (DOWNSTREAM, 0), (DOWNSTREAM, OWNER)] {
        sites.join(site, "tea", user);
    }
    sites.run(Duration::from_mins(2));
    sites.clear_traffic();
    for _ in 0..BACKLOG {
        sites.send(DOWNSTREAM, "tea", "backlog");
    }
    sites
}

fn addresses(user: usize) -> String {
    format!("from='u{user}@{}/r' to='tea@{}'", HOMES[DOWNSTREAM], DOMAINS[DOWNSTREAM])
}

/// Returns the stanza id. The text is also the message's `id`.
fn write(sites: &mut Sites, text: &str, extra: &str) -> String {
    let xml = format!("<message type='groupchat' id='{text}' {}><body>{text}</body>{extra}</message>", addresses(0));
    sites.inject(DOWNSTREAM, &xml);
    sites.last_id.clone()
}

fn correct(sites: &mut Sites, id: &str, text: &str) {
    write(sites, text, &format!("<replace xmlns='{}' id='{id}'/>", ns::CORRECT));
}

fn moderate(sites: &mut Sites, id: &str) {
    let request = format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    sites.inject(DOWNSTREAM, &format!("<iq type='set' id='1' {}>{request}</iq>", addresses(OWNER)));
}

/// Drains the link, which must not need a resync. Returns the texts that arrived apart from the backlog.
fn drain(sites: &mut Sites) -> Vec<String> {
    write(sites, "last", "");
    sites.run(Duration::from_mins(5));
    assert_eq!(sites.count_sent(DOWNSTREAM, "<peering"), 0);
    let (backlog, others): (Vec<_>, _) = sites.received[UPSTREAM].iter().cloned().partition(|text| text == "backlog");
    assert_eq!(backlog.len(), BACKLOG);
    others
}

#[test]
fn retracted_message_and_its_correction_never_cross_the_link() {
    for (flavour, header) in [(FlavourHint::Auto, ""), (FlavourHint::Auto, URGENT), (FlavourHint::Xep, "")] {
        let mut sites = congested(flavour);
        let id = write(&mut sites, "secret", header);
        correct(&mut sites, "secret", "secret again");
        let quote = format!("<quote xmlns='urn:example'><stanza-id xmlns='{}' id='{id}'/></quote>", ns::SID);
        write(&mut sites, "quote", &quote);
        write(&mut sites, "retraction", &format!("<retract xmlns='{}' id='{id}'/>", ns::RETRACT));
        assert_eq!(drain(&mut sites), ["quote", "retraction", "last"], "{flavour:?} {header}");
        assert_eq!(sites.count_sent(DOWNSTREAM, "secret"), 0);
    }
}

#[test]
fn moderated_message_never_crosses_the_link() {
    let mut sites = congested(FlavourHint::Auto);
    let id = write(&mut sites, "secret", "");
    moderate(&mut sites, &id);
    assert_eq!(drain(&mut sites).last().unwrap(), "last");
    assert_eq!(sites.count_sent(DOWNSTREAM, "secret"), 0);
}

#[test]
fn moderation_follows_an_early_copy_and_the_text_does_not_travel_again() {
    let mut sites = congested(FlavourHint::Auto);
    let id = write(&mut sites, "secret", URGENT);
    sites.run_until(Duration::from_secs(10), |sites| sites.received[UPSTREAM] == ["secret"]);
    moderate(&mut sites, &id);
    sites.run_until(Duration::from_secs(15), |sites| sites.count_sent(DOWNSTREAM, "<moderated") == 1);
    assert!(sites.count_sent(DOWNSTREAM, "backlog") < BACKLOG);
    assert_eq!(drain(&mut sites).last().unwrap(), "last");
    assert_eq!(sites.count_sent(DOWNSTREAM, "secret"), 1);
}

#[test]
fn correction_of_a_queued_message_arrives_after_it() {
    let mut sites = congested(FlavourHint::Auto);
    write(&mut sites, "wrong", "");
    correct(&mut sites, "wrong", "right");
    assert_eq!(drain(&mut sites), ["wrong", "right", "last"]);
}
