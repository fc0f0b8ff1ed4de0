//! A user creates a room and invites a user of another site. Both write, and the owner then ends the membership. Every
//! site on the route must get each message once and later delete its copy, and no other site may get a copy.
//!
//! The two users have no clients. They repeat each step until the stores show its result.

use jid::{BareJid, Jid};
use warren_model::{LoadLimits, LogKind, RoomRows, Seq};
use warren_room::payload::Payload;
use warren_xmpp::{Stanza, ns};

use super::queue::Event;
use super::{Envelope, World};
use crate::names::{Domain, Micros, SEC, bare};
use crate::plan::Plan;
use crate::rng::Rng;

/// The localpart of both users.
const USER: &str = "plotter";
const MESSAGES_PER_USER: usize = 3;
const STEP_INTERVAL: Micros = 4 * SEC;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Inviting,
    Talking,
    Withdrawing,
    Done,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Invitation {
    pub origin: usize,
    target: usize,
    stage: Stage,
}

impl Invitation {
    pub(super) fn plan(plan: &Plan) -> Option<Self> {
        let mut rng = Rng::new(plan.seed ^ 0x1417_17e5);
        // A swarm run has invitations in its shared rooms.
        if plan.swarm.is_some() {
            return None;
        }
        if plan.tree.sites().len() < 3 || plan.tail_loss.is_some() || plan.compact.is_some() || rng.percent(50) {
            return None;
        }
        // On a subscriber that lets users create rooms, an early join would take the name of the hub's room.
        let origins: Vec<_> = plan.tree.sites().filter(|site| !plan.tree.subscribes(*site)).collect();
        let origin = origins[rng.index(origins.len())];
        let targets: Vec<_> = plan.tree.others(origin).collect();
        Some(Self { origin, target: targets[rng.index(targets.len())], stage: Stage::Inviting })
    }

    fn room(self, site: usize) -> BareJid {
        let suffix =
            if site == self.origin { String::new() } else { format!("%{}", Domain::rooms(self.origin).name()) };
        bare(&format!("plot{suffix}@{}", Domain::rooms(site).name()))
    }
}

pub(super) fn is_participant(jid: &Jid) -> bool {
    jid.node().is_some_and(|name| name.as_str() == USER)
}

fn user(site: usize) -> BareJid {
    bare(&format!("{USER}@{}", Domain::users(site).name()))
}

impl World {
    pub(super) fn advance_invitation(&mut self) {
        let Some(plot) = self.invitation else { return };
        let Invitation { origin, target, stage } = plot;
        let route = self.plan.tree.route(origin, target);
        let copies: Vec<_> =
            self.plan.tree.others(origin).filter(|site| self.plot_rows(plot, *site).is_some()).collect();
        if copies.iter().any(|site| !route.contains(site)) {
            self.history.errors.push(format!("{plot:?}: the sites {copies:?} have copies"));
        }
        let invitee = user(target);
        let [is_invited, has_arrived] = [origin, target].map(|site| {
            self.plot_rows(plot, site).is_some_and(|rows| rows.affiliations.iter().any(|row| row.jid == invitee))
        });
        let next = match stage {
            Stage::Inviting if !is_invited => {
                let x = format!("<x xmlns='{}'><invite to='{invitee}'/></x>", ns::MUC_USER);
                self.send_to_plot(plot, origin, "message", "normal", &x);
                stage
            }
            Stage::Inviting | Stage::Talking => {
                let owner_is_done = self.write_to_plot(plot, origin);
                let invitee_is_done = has_arrived && self.write_to_plot(plot, target);
                let expected = self.plot_messages(plot, origin);
                let agree = route.iter().all(|site| self.plot_messages(plot, *site) == expected);
                let are_unique = expected.is_sorted_by(|a, b| a < b);
                if owner_is_done && invitee_is_done && agree && are_unique {
                    Stage::Withdrawing
                } else {
                    Stage::Talking
                }
            }
            _ if is_invited => {
                let query =
                    format!("<query xmlns='{}'><item jid='{invitee}' affiliation='none'/></query>", ns::MUC_ADMIN);
                self.send_to_plot(plot, origin, "iq", "set", &query);
                Stage::Withdrawing
            }
            _ if copies.is_empty() => Stage::Done,
            _ => Stage::Withdrawing,
        };
        if next != stage {
            self.trace.line(self.now, || format!("{plot:?} advances to {next:?}"));
        }
        self.invitation = Some(Invitation { stage: next, ..plot });
        if self.now + STEP_INTERVAL < self.plan.end_time() {
            self.schedule_in(STEP_INTERVAL, Event::Invitation);
        } else if next != Stage::Done {
            self.history.errors.push(format!("{plot:?} is stuck, with copies on the sites {copies:?}"));
        }
    }

    /// Sends another message, or returns true if the user's own site has stored enough of them.
    fn write_to_plot(&mut self, plot: Invitation, site: usize) -> bool {
        let own = self.plot_messages(plot, site).iter().filter(|(author, _)| *author == user(site)).count();
        if own < MESSAGES_PER_USER {
            self.send_to_plot(plot, site, "message", "groupchat", &format!("<body>plot {}</body>", self.now));
        }
        own >= MESSAGES_PER_USER
    }

    /// Sends a stanza as the user of `site`, after a join if that user is not in the room.
    fn send_to_plot(&mut self, plot: Invitation, site: usize, kind: &str, type_: &str, content: &str) {
        let is_in =
            self.plot_rows(plot, site).is_some_and(|rows| rows.occupants.iter().any(|row| row.peering.is_none()));
        let from = user(site);
        let room = plot.room(site);
        let join = format!("<presence from='{from}/r' to='{room}/{USER}{site}'><x xmlns='{}'/></presence>", ns::MUC);
        let stanza =
            format!("<{kind} type='{type_}' id='plot{}' from='{from}/r' to='{room}'>{content}</{kind}>", self.now);
        for xml in (!is_in).then_some(join).into_iter().chain([stanza]) {
            match Stanza::parse(xml.as_bytes()) {
                Ok(stanza) => self.route(site, Envelope::new(stanza)),
                Err(error) => self.history.errors.push(format!("{xml}: {error}")),
            }
        }
    }

    fn plot_rows(&self, plot: Invitation, site: usize) -> Option<RoomRows> {
        self.sites[site].store.durable().load_room(&plot.room(site), LoadLimits { messages: 0, bytes: 0, keys: 0 })
    }

    /// The author and the id of each stored message, sorted.
    fn plot_messages(&self, plot: Invitation, site: usize) -> Vec<(BareJid, Box<str>)> {
        let Some(rows) = self.plot_rows(plot, site) else { return Vec::new() };
        let log = self.sites[site].store.durable().page(rows.room.id, Seq(0), usize::MAX);
        let messages = log.into_iter().filter(|row| row.kind == LogKind::Message).filter_map(|row| {
            let Payload::Message(message) = Payload::decode(&row.payload)? else { return None };
            Some((row.jid?.into_bare(), message.id?))
        });
        let mut messages: Vec<_> = messages.collect();
        messages.sort();
        messages
    }
}
