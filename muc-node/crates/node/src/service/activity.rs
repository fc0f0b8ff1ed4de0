//! Room activity indicators (XEP-0437), for users who do not want to stay joined to all their rooms. A client
//! subscribes at the service. It then gets one notification for each room that has new messages. The user must be
//! absent from the room, and must be a member or have a registered nickname there. If none of the user's clients is
//! online, the next client that subscribes gets the notification.
//!
//! Every node tracks all subscriptions and reports on its own rooms. Subscriptions are not persisted: after a restart,
//! clients subscribe again when they next come online.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_egress::Egress;
use warren_room::{Room, Site};
use warren_xmpp::{Condition, El, ErrorType, MessageType, PresenceType, Stanza, StanzaWriter, error_reply, ns};

/// Maximum number of users with subscription state.
const MAX_SUBSCRIBERS: usize = 10_000;
/// Maximum number of subscribed clients per user.
const MAX_CLIENTS_PER_USER: usize = 20;
/// Maximum number of rooms whose activity is tracked for one user.
const MAX_ACTIVE_ROOMS: usize = 500;

/// The subscription state of one user.
#[derive(Debug, Default)]
struct Subscriber {
    /// The user's subscribed clients, newest first.
    clients: Vec<Jid>,
    /// The rooms with new messages since the user last joined them.
    active_rooms: BTreeSet<BareJid>,
}

/// The result of a stanza that starts or ends a subscription.
#[derive(Debug)]
pub(super) enum Subscription {
    /// The change was accepted, and must be shared with the other nodes.
    Changed {
        /// The notification for the new subscriber about rooms that became active before it subscribed, if there are
        /// any.
        pending_activity: Option<Bytes>,
    },
    /// The subscription was refused, with this error for the client.
    Refused(Option<Bytes>),
}

/// All subscribers, by bare JID.
#[derive(Debug, Default)]
pub(super) struct Subscribers(BTreeMap<BareJid, Subscriber>);

impl Subscribers {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Handles a stanza that starts a subscription, or one that ends it (an unavailable presence or an error). Returns
    /// `None` for any other stanza.
    pub(super) fn handle(&mut self, stanza: &Stanza, site: &Site) -> Option<Subscription> {
        let head = &stanza.head;
        let client = head.from.as_ref().filter(|from| from.is_full())?;
        if !is_subscribe(stanza) {
            let ends = head.type_ == PresenceType::Unavailable || head.type_.is_error();
            return (ends && self.remove(client)).then_some(Subscription::Changed { pending_activity: None });
        }
        let refuse =
            |kind, condition, text| Subscription::Refused(error_reply(head, None, kind, condition, Some(text)));
        Some(if !site.is_home_user(client) {
            refuse(ErrorType::Cancel, Condition::NotAllowed, "only users of this site may subscribe to room activity")
        } else if self.add(client) {
            Subscription::Changed { pending_activity: self.pending_activity(client, &site.domain) }
        } else {
            let text = "too many room activity subscriptions: try again later";
            refuse(ErrorType::Wait, Condition::ResourceConstraint, text)
        })
    }

    /// Applies a subscription change that another node has accepted. For a new subscriber, returns a notification that
    /// lists the rooms on this node with messages that the user has not seen, if there are any.
    pub(super) fn handle_shared(&mut self, stanza: &Stanza, service: &str) -> Option<Bytes> {
        let client = stanza.head.from.as_ref()?;
        if !is_subscribe(stanza) {
            self.remove(client);
            return None;
        }
        if self.add(client) { self.pending_activity(client, service) } else { None }
    }

    /// Notifies subscribers that `room` has a new message. A subscriber must be absent from the room, and must be a
    /// member or have a registered nickname there. A subscriber who was already notified about this room is skipped.
    pub(super) fn notify(&mut self, room: &Room, egress: &mut Egress) {
        let jid = room.jid();
        let needs_notice = |subscriber: &Subscriber| {
            subscriber.active_rooms.len() < MAX_ACTIVE_ROOMS && !subscriber.active_rooms.contains(jid)
        };
        for user in room.absent_notifiable_users(|user| self.0.get(user).is_some_and(needs_notice)) {
            let Some(subscriber) = self.0.get_mut(&user) else { continue };
            subscriber.active_rooms.insert(jid.clone());
            for client in &subscriber.clients {
                egress.queue_reply(notice(jid.domain().as_str(), client, [jid]));
            }
        }
    }

    /// Clears the unseen activity of `room` for each user who may no longer read the room. Called after its
    /// configuration or affiliations have changed.
    pub(super) fn recheck_access(&mut self, room: &Room) {
        for (user, subscriber) in &mut self.0 {
            if subscriber.active_rooms.contains(room.jid()) && !room.may_read_while_absent(user) {
                subscriber.active_rooms.remove(room.jid());
            }
        }
    }

    /// Clears the unseen activity of `room` for the user of `client`, because that client has joined the room.
    pub(super) fn clear_for_user(&mut self, room: &BareJid, client: &Jid) {
        if !self.0.is_empty()
            && let Some(subscriber) = self.0.get_mut(&client.to_bare())
        {
            subscriber.active_rooms.remove(room);
        }
    }

    /// Clears the activity of a destroyed room for all users.
    pub(super) fn clear_room(&mut self, room: &BareJid) {
        for subscriber in self.0.values_mut() {
            subscriber.active_rooms.remove(room);
        }
    }

    /// Subscribes a client. If the table is full, evicts a user who is offline, or returns false if there is none.
    fn add(&mut self, client: &Jid) -> bool {
        let user = client.to_bare();
        if self.0.len() >= MAX_SUBSCRIBERS && !self.0.contains_key(&user) {
            let offline =
                self.0.iter().find(|(_, subscriber)| subscriber.clients.is_empty()).map(|(user, _)| user.clone());
            let Some(offline) = offline else { return false };
            self.0.remove(&offline);
        }
        let clients = &mut self.0.entry(user).or_default().clients;
        if !clients.contains(client) {
            // At the limit, drop the oldest client, which has probably disconnected without unsubscribing.
            clients.truncate(MAX_CLIENTS_PER_USER - 1);
            clients.insert(0, client.clone());
        }
        true
    }

    /// Unsubscribes a client. Returns whether it was subscribed.
    fn remove(&mut self, client: &Jid) -> bool {
        let Some(subscriber) = self.0.get_mut(&client.to_bare()) else { return false };
        let before = subscriber.clients.len();
        subscriber.clients.retain(|other| other != client);
        subscriber.clients.len() < before
    }

    /// The notification of the activity that was recorded before a client subscribed, if there was any.
    fn pending_activity(&self, client: &Jid, service: &str) -> Option<Bytes> {
        let rooms = &self.0.get(&client.to_bare())?.active_rooms;
        (!rooms.is_empty()).then(|| notice(service, client, rooms))
    }
}

fn is_subscribe(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available && stanza.content.has("rai", ns::RAI)
}

fn notice<'a>(service: &str, client: &Jid, rooms: impl IntoIterator<Item = &'a BareJid>) -> Bytes {
    let rooms = rooms.into_iter().map(|room| El::new("activity").text(room.as_str()));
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
    fn guest_may_not_subscribe() {
        let site = Site {
            home_domains: ["wonderland.lit".into()].into(),
            direct_domain: Some("wonderland.lit".into()),
            ..Site::default()
        };
        let is_refused = |user: &str| {
            let xml =
                format!("<presence from='{user}@wonderland.lit/a' to='rooms'><rai xmlns='urn:xmpp:rai:0'/></presence>");
            let outcome = Subscribers::default().handle(&Stanza::parse(xml.as_bytes()).unwrap(), &site);
            matches!(outcome, Some(Subscription::Refused(_)))
        };
        assert!(is_refused("guest-1") && !is_refused("alice"));
    }

    #[test]
    fn full_table_evicts_only_offline_users() {
        let mut subscribers = Subscribers::default();
        for user in 0..MAX_SUBSCRIBERS {
            assert!(subscribers.add(&client(user, 0)));
        }
        assert!(!subscribers.add(&client(MAX_SUBSCRIBERS, 0)), "no user is offline, so none can be evicted");
        assert!(subscribers.add(&client(7, 1)), "a known user may add a client");
        assert!(subscribers.remove(&client(8, 0)) && !subscribers.remove(&client(8, 0)));
        assert!(subscribers.add(&client(MAX_SUBSCRIBERS, 0)));
        assert_eq!(subscribers.0.len(), MAX_SUBSCRIBERS);
        for n in 0..3 * MAX_CLIENTS_PER_USER {
            assert!(subscribers.add(&client(7, n)));
        }
        assert_eq!(subscribers.0[&client(7, 0).to_bare()].clients.len(), MAX_CLIENTS_PER_USER);
    }
}
