//! A malicious peer: a room service that one site has allow-listed. It sends XEP-0289 stanzas that impersonate
//! users, take their nicks, reuse ids and carry false timestamps.

use jid::Jid;
use warren_xmpp::{IqType, Stanza};

use super::misbehave::lookalike;
use super::queue::Event;
use super::{Envelope, World};
use crate::names::{Domain, MS, bare, full, room};
use crate::stanza::{ForgedStanza, MALICIOUS_ROOM, pong};
use crate::user_action::UserAction;

/// The localparts of the malicious peer's own users. The peer is allowed to relay stanzas only from these.
const OWN_USERS: [&str; 2] = ["dum", "dee"];

impl World {
    /// Sends one forged stanza or a burst of them, and schedules the next round.
    pub(super) fn send_forgeries(&mut self) {
        let Some(site) = self.plan.forgery_target.filter(|_| self.faults_enabled) else { return };
        let wait = self.rng.range(500, 5000) * MS;
        self.schedule_in(wait, Event::Forge);
        let flood = self.rng.percent(10);
        if flood {
            self.action_counts.record(UserAction::Flood);
        }
        for _ in 0..if flood { 20 } else { 1 } {
            let stanza = self.random_forgery(site);
            self.trace.line(self.now, || format!("FORGED {}", super::link::format_stanza(&stanza)));
            self.route(Domain::MIRROR.server(), Envelope::new(stanza));
        }
    }

    fn random_forgery(&mut self, site: usize) -> Stanza {
        self.forged_stanzas += 1;
        let own = OWN_USERS[self.rng.index(OWN_USERS.len())];
        let target =
            self.clients.get(self.rng.index(self.clients.len())).map(|other| (other.jid.clone(), other.nick.clone()));
        let (victim, taken) = target.unwrap_or_else(|| (full("nobody@denmark.lit/r"), "nobody".into()));
        let user: Jid = if self.rng.percent(70) {
            full(&format!("{own}@tweedle.lit/l"))
        } else {
            self.action_counts.record(UserAction::Impostor);
            victim
        };
        let nick = match self.rng.below(4) {
            0 | 1 => own.to_owned(),
            n => {
                self.action_counts.record(UserAction::TakenNick);
                if n == 2 { taken } else { lookalike(&taken) }
            }
        };
        let id = self.recent_stanza_id().filter(|_| self.rng.percent(40));
        if id.is_some() {
            self.action_counts.record(UserAction::TakenId);
        }
        let stamp = self.rng.percent(30).then(|| ["9999-12-31T23:59:59Z", "1970-01-01T00:00:00Z"][self.rng.index(2)]);
        if stamp.is_some() {
            self.action_counts.record(UserAction::ForgedTime);
        }
        let owner = self.rng.percent(30);
        if owner {
            self.action_counts.record(UserAction::ForgedOwner);
        }
        let kind = match self.rng.below(10) {
            0..4 => "presence",
            4 => "unavailable",
            5 => "subject",
            _ => "body",
        };
        let by = if self.rng.percent(50) { bare(MALICIOUS_ROOM) } else { room((site + 1) % self.sites.len()) };
        ForgedStanza { number: self.forged_stanzas, user, nick, id, by, stamp, owner, kind }.to_stanza(&room(site))
    }

    /// Returns the id of a message that a client recently received. The targeted room may not have that message yet.
    fn recent_stanza_id(&mut self) -> Option<Box<str>> {
        let recent: Vec<_> = self.history.receipts.iter().rev().take(10).collect();
        recent.get(self.rng.index(recent.len())).map(|receipt| receipt.id.clone())
    }

    /// Handles a stanza for the malicious peer, which responds to pings and ignores everything else.
    pub(super) fn arrive_at_malicious_peer(&mut self, stanza: &Stanza) {
        let request = stanza.head.type_ == IqType::Get;
        if let Some(answer) = pong(stanza).filter(|_| request) {
            self.route(Domain::MIRROR.server(), Envelope::new(answer));
        }
    }
}
