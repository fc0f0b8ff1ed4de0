//! Notices of rooms in which something was said (XEP-0437), for people who do not want to sit in all of their rooms. A client asks the service
//! for them, and hears once of each room in which its user has a place but no client. What was said while none was online comes when the
//! next one asks.
//!
//! Each node knows who has asked, and tells of its own rooms. Nothing of this is stored: after a restart clients ask again when they come
//! online.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_xmpp::{Condition, El, ErrorType, MessageType, PresenceType, Stanza, StanzaWriter, error_reply, ns};

use crate::{Frame, Node};

/// People who are remembered.
const PEOPLE: usize = 10_000;
/// Clients of one of them.
const CLIENTS: usize = 20;
/// Rooms whose activity is reported to one user.
const MAX_ACTIVE_ROOMS: usize = 500;

/// Somebody who wants to know.
#[derive(Debug, Default)]
struct Watcher {
    /// His clients that are online.
    clients: Vec<Jid>,
    /// Rooms in which something was said since he was there.
    news: BTreeSet<BareJid>,
}

/// Everybody who wants to know.
#[derive(Debug, Default)]
pub(crate) struct Watchers(BTreeMap<BareJid, Watcher>);

impl Watchers {
    /// False: there are too many.
    fn add(&mut self, client: &Jid) -> bool {
        let user = client.to_bare();
        if self.0.len() >= PEOPLE && !self.0.contains_key(&user) {
            let offline = self.0.iter().find(|(_, watcher)| watcher.clients.is_empty()).map(|(user, _)| user.clone());
            let Some(offline) = offline else { return false };
            self.0.remove(&offline);
        }
        let clients = &mut self.0.entry(user).or_default().clients;
        if !clients.contains(client) {
            // The oldest one has gone without a word.
            clients.truncate(CLIENTS - 1);
            clients.insert(0, client.clone());
        }
        true
    }

    /// Whether it had asked.
    fn remove(&mut self, client: &Jid) -> bool {
        let Some(watcher) = self.0.get_mut(&client.to_bare()) else { return false };
        let before = watcher.clients.len();
        watcher.clients.retain(|other| other != client);
        watcher.clients.len() < before
    }

    /// Somebody is in the room, and needs no notice of it.
    pub(crate) fn entered(&mut self, room: &BareJid, client: &Jid) {
        if !self.0.is_empty()
            && let Some(watcher) = self.0.get_mut(&client.to_bare())
        {
            watcher.news.remove(room);
        }
    }

    /// There is nothing to read there any more.
    pub(crate) fn closed(&mut self, room: &BareJid) {
        for watcher in self.0.values_mut() {
            watcher.news.remove(room);
        }
    }
}

fn asks(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available && stanza.content.has("rai", ns::RAI)
}

impl Node {
    /// A presence to the service itself, or a notice that came back. False: something else.
    pub(super) fn watches(&mut self, stanza: &Stanza) -> bool {
        let head = &stanza.head;
        let Some(client) = head.from.as_ref().filter(|from| from.is_full()) else { return false };
        if asks(stanza) {
            let refusal = if !self.site.home_domains.contains(client.domain().as_str()) {
                Some((ErrorType::Cancel, Condition::NotAllowed, "only users of this site are told of activity"))
            } else if !self.watchers.add(client) {
                Some((
                    ErrorType::Wait,
                    Condition::ResourceConstraint,
                    "too many want to be told of activity: try again later",
                ))
            } else {
                None
            };
            if let Some((kind, condition, text)) = refusal {
                self.send_answer(error_reply(head, None, kind, condition, Some(text)));
                return true;
            }
        } else if !(head.type_ == PresenceType::Unavailable || head.type_.is_error()) || !self.watchers.remove(client) {
            return false;
        }
        self.tell_all(&Frame::Service(Box::new(stanza.clone())));
        self.tell_news(stanza);
        true
    }

    /// The same, as another node has heard it.
    pub(super) fn watches_there(&mut self, stanza: &Stanza) {
        let Some(client) = &stanza.head.from else { return };
        if !asks(stanza) {
            self.watchers.remove(client);
        } else if self.watchers.add(client) {
            self.tell_news(stanza);
        }
    }

    /// What was said before somebody has asked.
    fn tell_news(&mut self, asked: &Stanza) {
        let Some(client) = asked.head.from.as_ref().filter(|_| asks(asked)) else { return };
        let news = self.watchers.0.get(&client.to_bare()).map(|watcher| &watcher.news).filter(|news| !news.is_empty());
        let notice = news.map(|news| notice(&self.site.domain, client, news));
        self.send_answer(notice);
    }

    /// Something was said in a room: each of its people who are not there hears of it once.
    pub(super) fn tell_watchers(&mut self, room: &BareJid) {
        let watchers = &self.watchers.0;
        if watchers.is_empty() {
            return;
        }
        let Some(known) = self.host.room(room) else { return };
        let waits = |watcher: &Watcher| watcher.news.len() < MAX_ACTIVE_ROOMS && !watcher.news.contains(room);
        for user in known.people_away(|user| watchers.get(user).is_some_and(waits)) {
            let Some(watcher) = self.watchers.0.get_mut(&user) else { continue };
            watcher.news.insert(room.clone());
            let one = BTreeSet::from([room.clone()]);
            let notices: Vec<_> =
                watcher.clients.iter().map(|client| notice(&self.site.domain, client, &one)).collect();
            for notice in notices {
                self.send_answer(Some(notice));
            }
        }
    }

    /// Others may enter a room now: who may not hears nothing of it any more.
    pub(super) fn review_watchers(&mut self, room: &BareJid) {
        let Some(known) = self.host.room(room) else { return };
        for (user, watcher) in &mut self.watchers.0 {
            if watcher.news.contains(room) && !known.may_know(user) {
                watcher.news.remove(room);
            }
        }
    }
}

fn notice(service: &str, client: &Jid, rooms: &BTreeSet<BareJid>) -> Bytes {
    let rooms = rooms.iter().map(|room| El::new("activity").text(room.as_str()));
    let message = StanzaWriter::new(MessageType::Unspecified).from(service).el(El::ns("rai", ns::RAI).children(rooms));
    message.finish().to(client)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(user: usize, client: usize) -> Jid {
        Jid::new(&format!("u{user}@wonderland.lit/{client}")).unwrap()
    }

    #[test]
    fn a_crowd_finds_no_place_but_that_of_people_who_are_offline() {
        let mut watchers = Watchers::default();
        for user in 0..PEOPLE {
            assert!(watchers.add(&client(user, 0)));
        }
        assert!(!watchers.add(&client(PEOPLE, 0)), "all are online");
        assert!(watchers.add(&client(7, 1)), "another client of one who is there");
        assert!(watchers.remove(&client(8, 0)) && !watchers.remove(&client(8, 0)));
        assert!(watchers.add(&client(PEOPLE, 0)));
        assert_eq!(watchers.0.len(), PEOPLE);
        for n in 0..3 * CLIENTS {
            assert!(watchers.add(&client(7, n)));
        }
        assert_eq!(watchers.0[&client(7, 0).to_bare()].clients.len(), CLIENTS);
    }
}
