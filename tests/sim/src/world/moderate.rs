//! What owners ask of their room about others (XEP-0045 8.2, 9.1), and what is known of it afterwards.

use warren_store::Window;
use warren_xmpp::{IqType, Stanza};

use super::World;
use super::client::Belief;
use crate::deed::Deed;
use crate::history::{Demand, Order};
use crate::names::{SITES, room};
use crate::stanza::request;

impl World {
    /// An owner bans, lifts a ban, or kicks.
    pub(super) fn moderate(&mut self, client: usize) {
        let site = self.clients[client].site;
        let banned = self.history.orders.iter().filter(|order| order.site == site).fold(None, |banned, order| {
            match &order.demand {
                Demand::Ban(user) => Some(user.clone()),
                Demand::Unban(_) => None,
                Demand::Kick(_) => banned,
            }
        });
        let demand = match banned {
            Some(user) if self.rng.percent(60) => Demand::Unban(user),
            Some(_) => return,
            None if self.rng.percent(50) => match self.somebody_else(client) {
                Some(nick) => Demand::Kick(nick),
                None => return,
            },
            None => {
                let own = self.clients[client].user;
                let users = self.plan.users.iter().enumerate();
                let others: Vec<_> = users.filter(|(n, user)| *n != own && user.site == site).collect();
                if others.is_empty() {
                    return;
                }
                let (_, user) = others[self.rng.index(others.len())];
                Demand::Ban(format!("{}@{}", user.name, user.domain.name()))
            }
        };
        self.deeds.count(Deed::demand(&demand));
        let here = &self.clients[client];
        let stanza = request(&here.jid, &here.room, &demand, self.history.orders.len());
        let sent = self.heads()[site];
        self.history.orders.push(Order { site, demand, sent, done: None, answered: 0 });
        self.send(client, stanza);
    }

    /// The nick of another occupant who joined the same room.
    fn somebody_else(&mut self, client: usize) -> Option<String> {
        let here = &self.clients[client];
        let others = self.clients.iter().filter(|other| other.user != here.user && other.site == here.site);
        let present = others.filter(|other| other.belief == Belief::In && here.view.contains(&other.nick));
        let nicks: Vec<_> = present.map(|other| other.nick.clone()).collect();
        (!nicks.is_empty()).then(|| nicks[self.rng.index(nicks.len())].clone())
    }

    /// An answer to a request of an owner.
    pub(super) fn sees_consent(&mut self, stanza: &Stanza) {
        let order = stanza.head.id.as_deref().and_then(|id| id.strip_prefix("order")?.parse::<usize>().ok());
        let (heads, now) = (self.heads(), self.now);
        if let Some(order) =
            order.and_then(|order| self.history.orders.get_mut(order)).filter(|_| stanza.head.type_ == IqType::Result)
        {
            (order.done, order.answered) = (Some(heads[order.site]), now);
        }
    }

    /// Ends of both logs, as far as they are durable.
    pub(super) fn heads(&self) -> [u64; SITES] {
        let nothing = Window { messages: 0, bytes: 0, keys: 0 };
        let head =
            |site: usize| self.sites[site].store.durable().load_room(&room(site), nothing).map_or(0, |r| r.room.head.0);
        [head(0), head(1)]
    }
}
