//! Two direct users of different sites start a private conversation at the same time, and one of them is then erased.
//! Each site on the route must get each message once, and none may count as confirmed while it has the erased ones.
//!
//! The world plays the account service. The users repeat each step until the stores show its result.

use jid::BareJid;
use warren_model::{LoadLimits, LogKind, RoomRows, Seq};
use warren_node::Input;
use warren_node::admin::{EraseStep, RoomCommand};
use warren_room::conversation::{Arrival, Verdict, addresses, creation_request};
use warren_room::erasure::{SiteState, stored_site_states};
use warren_room::payload::Payload;
use warren_xmpp::direct::{Delivery, Event as NodeEvent};
use warren_xmpp::{Stanza, result_reply};

use super::World;
use super::queue::{Event, Pid};
use crate::names::{Domain, MS, Micros, SEC, bare, direct_domain, full};
use crate::plan::Plan;
use crate::rng::Rng;

const MESSAGES_PER_USER: usize = 3;
const STEP_INTERVAL: Micros = 4 * SEC;

#[derive(Clone, Copy, Debug)]
pub(super) struct Conversation {
    /// The sites of the two users. The first user is erased.
    ends: [usize; 2],
    is_erasing: bool,
}

impl Conversation {
    pub(super) fn plan(plan: &Plan) -> Option<Self> {
        // A fleet has a conversation among its shared rooms.
        if plan.fleet().is_some() {
            return None;
        }
        let mut rng = Rng::new(plan.seed ^ 0xc0_4e25);
        let mut sites: Vec<_> = plan.tree.sites().filter(|site| plan.clients_config(*site).is_some()).collect();
        if plan.tree.sites().len() < 3 || sites.len() < 2 || plan.loses_commits() || plan.compact.is_some() {
            return None;
        }
        Some(Self { ends: std::array::from_fn(|_| sites.remove(rng.index(sites.len()))), is_erasing: false })
    }

    fn room(self, site: usize) -> BareJid {
        let users = self.ends.map(user);
        let first = addresses(users.each_ref(), Domain::rooms(site).name()).next();
        first.unwrap_or_else(|| unreachable!("the domain is valid"))
    }
}

fn user(site: usize) -> BareJid {
    bare(&format!("confidant@{}", direct_domain(site)))
}

impl World {
    pub(super) fn advance_conversation(&mut self) {
        let Some(talk) = self.conversation else { return };
        let [origin, target] = talk.ends;
        let route = self.plan.tree.route(origin, target);
        if self.plan.tree.others(origin).any(|site| !route.contains(&site) && self.talk_rows(talk, site).is_some()) {
            self.history.errors.push(format!("{talk:?}: a site off the route has a copy"));
        }
        if !talk.is_erasing {
            let arrived = [self.write_privately(talk, origin, target), self.write_privately(talk, target, origin)];
            self.conversation = Some(Conversation { is_erasing: arrived == [true; 2], ..talk });
        } else if self.advance_erasure(talk, &route) {
            return self.trace.line(self.now, || format!("{talk:?} is complete"));
        }
        if self.now + STEP_INTERVAL < self.plan.end_time() {
            self.schedule_in(STEP_INTERVAL, Event::Conversation);
        } else {
            self.history.errors.push(format!("{talk:?} is stuck"));
        }
    }

    /// Sends another message, or returns true if all have arrived once.
    fn write_privately(&mut self, talk: Conversation, from: usize, to: usize) -> bool {
        let written = self.talk_messages(talk, from, from);
        if written.len() >= MESSAGES_PER_USER {
            return self.plan.tree.route(from, to).iter().all(|site| self.talk_messages(talk, *site, from) == written);
        }
        let session = full(&format!("{}/r", user(from)));
        let room = talk.room(from);
        let xml = format!(
            "<message type='groupchat' id='{}' from='{session}' to='{room}'><body>psst</body></message>",
            self.now
        );
        if let Some(pid) = self.room_owner(from, &room) {
            self.send_as_account(pid, &creation_request(&session, &room, &user(to)).to_bytes());
            self.send_as_account(pid, xml.as_bytes());
        }
        false
    }

    /// Starts the erasure unless the other sites have been asked. Returns true once all have confirmed it.
    fn advance_erasure(&mut self, talk: Conversation, route: &[usize]) -> bool {
        let [origin, target] = talk.ends;
        let states = self.talk_rows(talk, origin).map_or_default(|rows| stored_site_states(&rows, &user(origin)));
        if states.is_empty() {
            self.command_room(origin, talk.room(origin), RoomCommand::Erase(Box::new(EraseStep::first(user(origin)))));
        }
        let has_confirmed = |site: &usize| states.get(Domain::rooms(*site).name()) == Some(&SiteState::Confirmed);
        for site in route.iter().copied().filter(has_confirmed) {
            let [erased, kept] = [origin, target].map(|author| self.talk_messages(talk, site, author).len());
            if erased > 0 || kept < MESSAGES_PER_USER {
                self.history.errors.push(format!("{talk:?}: site {site} confirms with {erased} and {kept} messages"));
            }
        }
        route.iter().all(has_confirmed)
    }

    /// Accepts the messages about which a room asks an account.
    pub(super) fn answer_for_accounts(&mut self, pid: Pid, deliveries: &[Delivery]) {
        for delivery in deliveries {
            if let Delivery::Offline { stanza, .. } = delivery
                && let Ok(request) = Stanza::parse(stanza)
                && Arrival::parse(&request).is_some()
                && let Some(reply) = result_reply(&request.head, Some(Verdict::Accepted.to_element()))
            {
                self.send_as_account(pid, &reply);
            }
        }
    }

    pub(super) fn send_as_account(&mut self, pid: Pid, xml: &[u8]) {
        match Stanza::parse(xml) {
            Ok(stanza) => self.schedule_in(MS, Event::Input(pid, Box::new(Input::Gateway(NodeEvent::Reply(stanza))))),
            Err(error) => self.history.errors.push(format!("an account's stanza is malformed: {error}")),
        }
    }

    fn talk_rows(&self, talk: Conversation, site: usize) -> Option<RoomRows> {
        self.sites[site].store.durable().load_room(&talk.room(site), LoadLimits { messages: 0, bytes: 0, keys: 0 })
    }

    /// The ids of the messages that `site` stores from the user of the site `author`, in their order.
    fn talk_messages(&self, talk: Conversation, site: usize, author: usize) -> Vec<Box<str>> {
        let Some(rows) = self.talk_rows(talk, site) else { return Vec::new() };
        let author = user(author);
        let log = self.sites[site].store.durable().page(rows.room.id, Seq(0), usize::MAX);
        let ids = log.into_iter().filter(|row| row.kind == LogKind::Message).filter_map(|row| {
            let Payload::Message(message) = Payload::decode(&row.payload)? else { return None };
            if row.jid?.into_bare() == author { message.id } else { None }
        });
        ids.collect()
    }
}
