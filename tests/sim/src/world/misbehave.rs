//! People who misbehave: errors that nobody caused, ids that are the room's to give, joins without end, nicks
//! that look like another's, messages that fill the history.

use jid::Jid;
use warren_xmpp::{Condition, ErrorType};

use super::World;
use crate::deed::Deed;
use crate::history::Speech;
use crate::names::full;
use crate::stanza::{Forgery, complain, join, occupant, rename};

/// Conditions by which servers say that somebody cannot be reached.
static UNREACHABLE: [Condition; 3] =
    [Condition::RemoteServerTimeout, Condition::RemoteServerNotFound, Condition::RecipientUnavailable];

/// Another nick that looks the same.
pub(super) fn lookalike(nick: &str) -> String {
    let other: String = nick.chars().map(|c| crate::names::twin(c).unwrap_or(c)).collect();
    if other == nick { nick.to_uppercase() } else { other }
}

impl World {
    /// Somebody in a room does what nobody should.
    pub(super) fn misbehave(&mut self, client: usize) {
        let deed = Deed::BAD[self.rng.index(Deed::BAD.len())];
        let here = &self.clients[client];
        let (jid, room, nick) = (here.jid.clone(), here.room.clone(), here.nick.clone());
        let others: Vec<_> = here.view.iter().filter(|other| **other != nick).cloned().collect();
        let other = others.get(self.rng.index(others.len())).cloned();
        match deed {
            Deed::Errors => {
                let service = full(room.domain().as_str());
                let everywhere =
                    [Jid::from(room.clone()), occupant(&room, other.as_deref().unwrap_or("nobody")), service];
                for n in 0..self.rng.range(5, 30) {
                    let to = &everywhere[self.rng.index(everywhere.len())];
                    let condition = UNREACHABLE[self.rng.index(UNREACHABLE.len())].clone();
                    let error = complain(&jid, to, &format!("ping{n}"), ErrorType::Wait, condition);
                    self.send(client, error);
                }
            }
            Deed::Bounces => {
                let seen = self.history.receipts.iter().rev().filter(|receipt| receipt.session == client);
                let seen: Vec<_> = seen.take(20).map(|receipt| (receipt.token, receipt.nick.clone())).collect();
                for (token, nick) in seen {
                    let (from, condition) =
                        (occupant(&room, &nick), UNREACHABLE[self.rng.index(UNREACHABLE.len())].clone());
                    let error = complain(&jid, &from, &format!("m{token}"), ErrorType::Cancel, condition);
                    self.send(client, error);
                }
            }
            Deed::Rejoins => {
                self.clients[client].listed = Some(std::collections::BTreeSet::new());
                for _ in 0..self.rng.range(5, 12) {
                    self.send(client, join(&jid, &room, &nick));
                }
            }
            Deed::Lookalike => {
                if let Some(other) = other {
                    self.send(client, rename(&jid, &room, &lookalike(&other)));
                }
            }
            Deed::Long => {
                for _ in 0..self.rng.range(3, 8) {
                    let size = usize::try_from(self.rng.range(500, 6000)).unwrap_or(500);
                    self.say_with(client, Speech::Message, Some(Forgery::Padding(size)));
                }
            }
            _ => {
                let known = self.history.receipts.iter().rev().find(|receipt| receipt.session == client);
                let id = known.map_or_else(|| "1".into(), |receipt| receipt.id.clone());
                self.say_with(client, Speech::Message, Some(Forgery::Words { id, room }));
            }
        }
        self.deeds.count(deed);
    }
}
