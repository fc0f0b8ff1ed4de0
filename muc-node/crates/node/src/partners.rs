//! Rooms of partner sites in our own list: those that our people may enter by way of this service (`fmuc/on_demand.rs` of the crate room).
//!
//! Partners are asked for their lists now and then, and nobody waits for that: whoever asks for ours gets what was heard last. What they
//! answer comes to one node of several, which passes it on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{Now, PeerConfig, PeerRooms};
use warren_room::{Site, stands_for, way_to};
use warren_xmpp::{Content, El, IqType, Stanza, StanzaWriter, ns};

use crate::{Frame, Node};

/// Rooms that are taken of one partner, and over a slow link.
const ROOMS: usize = 2000;
const ROOMS_OF_SLOW: usize = 50;
/// The length of a room's name.
const MAX_NAME_CHARS: usize = 256;
/// So often a partner is asked, and if somebody has asked us since, or it has not answered.
const PAUSE: Duration = Duration::from_mins(10);
const SHORT_PAUSE: Duration = Duration::from_mins(1);
/// A list is not taken again before this is over: who sends one after the other keeps us from nothing.
const MIN_PAUSE: Duration = Duration::from_secs(10);
/// What was heard longer ago is shown no more.
const KEPT: Duration = Duration::from_hours(1);
/// The id of our questions.
const ID: &str = "rooms";

/// What is known of the partners whose rooms can be entered, by domain.
pub(crate) type Partners = BTreeMap<Box<str>, Partner>;

#[derive(Debug, Default)]
pub(crate) struct Partner {
    asked_at: Option<Duration>,
    heard_at: Option<Duration>,
    /// Somebody has wanted to see them since.
    wanted: bool,
    rooms: Vec<Offered>,
}

/// A room of a partner.
#[derive(Debug, PartialEq)]
struct Offered {
    there: BareJid,
    /// Its address at our service.
    here: BareJid,
    name: String,
}

impl Partner {
    fn is_due(&self, slow: bool, now: Duration) -> bool {
        let heard = self.heard_at >= self.asked_at;
        let pause = if slow || heard && !self.wanted { PAUSE } else { SHORT_PAUSE };
        self.asked_at.is_none_or(|at| at + pause <= now)
    }
}

fn offers(peer: &PeerConfig) -> bool {
    !peer.suspended && peer.their_rooms != PeerRooms::Listed
}

impl Node {
    /// Asks those whose list is old.
    pub(super) fn ask_partners(&mut self, now: Now) {
        if !self.link {
            return;
        }
        let peers = &self.site.peers;
        self.partners.retain(|domain, _| peers.get(domain).is_some_and(offers));
        for peer in peers.values().filter(|peer| offers(peer)) {
            let partner = self.partners.entry(peer.domain.clone()).or_default();
            if let (true, Ok(to)) = (partner.is_due(peer.slow, now.mono), Jid::new(&peer.domain)) {
                (partner.asked_at, partner.wanted) = (Some(now.mono), false);
                let most = if peer.slow { ROOMS_OF_SLOW } else { ROOMS };
                let page = El::ns("set", ns::RSM).child(El::new("max").text(&most.to_string()));
                let question = StanzaWriter::new(IqType::Get).from(&self.site.domain).id(Some(ID));
                self.egress.answer(question.el(El::ns("query", ns::DISCO_ITEMS).child(page)).finish().to(&to));
            }
        }
    }

    /// The list of a partner. False: something else.
    pub(super) fn hears_partner(&mut self, stanza: &Stanza, now: Now) -> bool {
        let heard = self.learn_partner(stanza, now);
        if heard {
            self.tell_all(&Frame::Service(Box::new(stanza.clone())));
        }
        heard
    }

    /// The same, wherever it was heard.
    pub(super) fn learn_partner(&mut self, stanza: &Stanza, now: Now) -> bool {
        let head = &stanza.head;
        let answers = head.type_ == IqType::Result && head.id.as_deref() == Some(ID);
        let peer = head.from.as_ref().filter(|from| answers && from.is_bare() && from.node().is_none());
        let Some(peer) = peer.and_then(|peer| self.site.peers.get(peer.domain().as_str())) else { return false };
        let partner = self.partners.get_mut(&peer.domain);
        let partner = partner.filter(|partner| partner.heard_at.is_none_or(|at| at + MIN_PAUSE <= now.mono));
        if let (Some(partner), Some(query)) = (partner, stanza.content.find("query", ns::DISCO_ITEMS)) {
            partner.heard_at = Some(now.mono);
            partner.rooms = rooms_of(peer, &query.children(), &self.site);
        }
        true
    }

    /// Somebody wants to see the list of rooms.
    pub(super) fn partners_wanted(&mut self, asked: &Stanza) {
        if self.sees_partners(asked) {
            self.partners.values_mut().for_each(|partner| partner.wanted = true);
        }
    }

    /// Only whoever may enter them sees them: so no site lists what it has from others.
    fn sees_partners(&self, asked: &Stanza) -> bool {
        asked.head.from.as_ref().is_some_and(|from| self.site.home_domains.contains(from.domain().as_str()))
    }

    /// Address and name of each room that whoever asks can enter.
    pub(super) fn rooms_of_partners(&self, asked: &Stanza, now: Now) -> impl Iterator<Item = (&BareJid, &str)> {
        let sees = self.sees_partners(asked);
        let recent = move |partner: &&Partner| sees && partner.heard_at.is_some_and(|at| now.mono < at + KEPT);
        let rooms = self.partners.values().filter(recent).flat_map(|partner| &partner.rooms);
        let joined_already: BTreeSet<&BareJid> = self.registry.uplinks().map(|(there, _)| there).collect();
        rooms.filter(move |room| !joined_already.contains(&room.there)).map(|room| (&room.here, &*room.name))
    }

    /// The declared room that joins the one for which this address stands. People meet there: a second room beside it would not hear them,
    /// since no other site speaks for our users.
    pub(super) fn declared_room_for(&self, room: &BareJid) -> Option<&BareJid> {
        let there = stands_for(room, &self.site)?;
        self.registry.uplinks().find(|(joined, _)| **joined == there).map(|(_, room)| room)
    }
}

/// What a partner's answer has that can be entered from here.
fn rooms_of(peer: &PeerConfig, items: &Content, site: &Site) -> Vec<Offered> {
    let mut rooms = BTreeMap::new();
    for item in items.iter().filter(|item| item.name == "item" && item.attr("node").is_none()).take(ROOMS) {
        let there = item.attr("jid").and_then(|jid| BareJid::new(&jid).ok());
        let Some(there) = there.filter(|there| *there.domain().as_str() == *peer.domain) else { continue };
        let Some(here) = way_to(&there, site) else { continue };
        let mut name = item.attr("name").unwrap_or_default().chars().take(MAX_NAME_CHARS).collect::<String>();
        if name.trim().is_empty() {
            name = there.node().map(ToString::to_string).unwrap_or_default();
        }
        name = format!("{name} ({})", peer.domain);
        rooms.insert(here.clone(), Offered { there, here, name });
    }
    rooms.into_values().collect()
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use super::*;

    fn heard(items: &str, their_rooms: PeerRooms) -> Vec<(String, String)> {
        let peer = PeerConfig { domain: "rooms.verona.lit".into(), their_rooms, ..PeerConfig::default() };
        let peers = BTreeMap::from([(peer.domain.clone(), peer.clone())]);
        let site = Site { domain: "talk.denmark.lit".into(), peers, ..Site::default() };
        let rooms = rooms_of(&peer, &Content::parse(items.as_bytes()).unwrap(), &site);
        rooms.into_iter().map(|room| (room.here.to_string(), room.name)).collect()
    }

    #[test]
    fn only_rooms_that_can_be_entered_are_taken_and_of_those_only_the_partners_own() {
        let items = "<item jid='orchard@rooms.verona.lit' name='The orchard'/><item jid='crypt@rooms.verona.lit'/>
             <item jid='elsinore@talk.denmark.lit' name='Ours'/><item jid='rooms.verona.lit'/><item/><item jid='@@'/>
             <item jid='tower%rooms.pisa.lit@rooms.verona.lit' name='A third one'/>
             <item jid='orchard@rooms.verona.lit' node='news'/><list jid='garden@rooms.verona.lit'/>";
        let orchard = ("orchard%rooms.verona.lit@talk.denmark.lit".into(), "The orchard (rooms.verona.lit)".into());
        let crypt = ("crypt%rooms.verona.lit@talk.denmark.lit".into(), "crypt (rooms.verona.lit)".into());
        assert_eq!(heard(items, PeerRooms::All), [crypt, orchard.clone()]);
        assert_eq!(heard(items, PeerRooms::Only(["orchard".into()].into())), [orchard]);
        assert_eq!(heard(items, PeerRooms::Listed), []);
    }

    #[test]
    fn a_partner_with_endless_lists_and_names_gets_its_part_of_ours_and_no_more() {
        let mut items = format!("<item jid='a@rooms.verona.lit' name='{}'/>", "é".repeat(2000));
        for n in 0..3000 {
            write!(items, "<item jid='room{n}@rooms.verona.lit'/>").unwrap();
        }
        let rooms = heard(&items, PeerRooms::All);
        assert_eq!(rooms.len(), ROOMS);
        assert!(rooms.iter().all(|(_, name)| name.chars().count() <= MAX_NAME_CHARS + " (rooms.verona.lit)".len()));
        let long = format!("<item jid='{}@rooms.verona.lit'/>", "x".repeat(1020));
        assert_eq!(heard(&long, PeerRooms::All), [], "no address of ours has room for it");
    }

    #[test]
    fn a_partner_is_asked_more_often_while_somebody_wants_to_know_or_it_is_silent() {
        let at = Duration::from_secs;
        let asked = |heard: Option<u64>, wanted| Partner {
            asked_at: Some(at(100)),
            heard_at: heard.map(at),
            wanted,
            rooms: Vec::new(),
        };
        assert!(Partner::default().is_due(true, at(0)));
        for (partner, slow, due) in [
            (asked(Some(101), false), false, 700),
            (asked(Some(101), true), false, 160),
            (asked(None, false), false, 160),
            (asked(None, true), true, 700),
        ] {
            assert!(!partner.is_due(slow, at(due - 1)) && partner.is_due(slow, at(due)), "{partner:?}");
        }
    }
}
