//! A third room service, which both sites have on their lists, and which lies in the words of XEP-0289: it speaks for
//! others' users, under the nicks of people who are here, with ids and times that are not its own.

use jid::Jid;
use warren_xmpp::{IqType, Stanza};

use super::misbehave::lookalike;
use super::queue::Event;
use super::{Parcel, World};
use crate::deed::Deed;
use crate::names::{Domain, MS, bare, full, room};
use crate::stanza::{LIAR, Lie, pong};

/// Whom it may speak for.
const OWN: [&str; 2] = ["dum", "dee"];

impl World {
    /// One lie or many, and the next one later.
    pub(super) fn lie(&mut self) {
        let Some(site) = self.plan.liar.filter(|_| self.faults_on) else { return };
        let wait = self.rng.range(500, 5000) * MS;
        self.after(wait, Event::Lie);
        let flood = self.rng.percent(10);
        if flood {
            self.deeds.count(Deed::Flood);
        }
        for _ in 0..if flood { 20 } else { 1 } {
            let stanza = self.a_lie(site);
            self.trace.line(self.now, || format!("LIE {}", super::link::show(&stanza)));
            self.route(Domain::Mirror.server(), Parcel::of(stanza));
        }
    }

    fn a_lie(&mut self, site: usize) -> Stanza {
        self.lies += 1;
        let own = OWN[self.rng.index(OWN.len())];
        let somebody =
            self.clients.get(self.rng.index(self.clients.len())).map(|other| (other.jid.clone(), other.nick.clone()));
        let (victim, taken) = somebody.unwrap_or_else(|| (full("nobody@denmark.lit/r"), "nobody".into()));
        let user: Jid = if self.rng.percent(70) {
            full(&format!("{own}@tweedle.lit/l"))
        } else {
            self.deeds.count(Deed::Impostor);
            victim
        };
        let nick = match self.rng.below(4) {
            0 | 1 => own.to_owned(),
            n => {
                self.deeds.count(Deed::TakenNick);
                if n == 2 { taken } else { lookalike(&taken) }
            }
        };
        let id = self.known_id().filter(|_| self.rng.percent(40));
        if id.is_some() {
            self.deeds.count(Deed::TakenId);
        }
        let stamp = self.rng.percent(30).then(|| ["9999-12-31T23:59:59Z", "1970-01-01T00:00:00Z"][self.rng.index(2)]);
        if stamp.is_some() {
            self.deeds.count(Deed::FalseTime);
        }
        let owner = self.rng.percent(30);
        if owner {
            self.deeds.count(Deed::FalseOwner);
        }
        let what = match self.rng.below(10) {
            0..4 => "presence",
            4 => "unavailable",
            5 => "subject",
            _ => "body",
        };
        let by = if self.rng.percent(50) { bare(LIAR) } else { room(1 - site) };
        Lie { number: self.lies, user, nick, id, by, stamp, owner, what }.stanza(&room(site))
    }

    /// The id of a message that a room has shown, perhaps before the room that is lied to has the message.
    fn known_id(&mut self) -> Option<Box<str>> {
        let known: Vec<_> = self.history.receipts.iter().rev().take(10).collect();
        known.get(self.rng.index(known.len())).map(|receipt| receipt.id.clone())
    }

    /// It answers pings, and forgets everything else.
    pub(super) fn arrive_at_liar(&mut self, stanza: &Stanza) {
        let request = stanza.head.type_ == IqType::Get;
        if let Some(answer) = pong(stanza).filter(|_| request) {
            self.route(Domain::Mirror.server(), Parcel::of(answer));
        }
    }
}
