//! The users of the rooms that a swarm run shares beside the main room. They write, leave and return, and the owner
//! removes them and invites them again. A removed user keeps trying to read and write.
//!
//! These users have no clients. They look up in their site's store whether they are in the room.

mod observe;

use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, Jid};
use warren_model::{LoadLimits, RoomId, RoomRows, Seq};
use warren_room::conversation::creation_request;
use warren_room::stored_config;
use warren_store::TxId;
use warren_xmpp::{Stanza, ns};

use super::owners::OwnerState;
use super::queue::Event;
use super::{Envelope, World};
use crate::history::shared::{Access, Showing, parse_shared_token};
use crate::names::{Micros, SEC};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::stanza::{is_groupchat, join, leave, mark_urgent, parse_notice, status_codes};
use crate::swarm::{RoomKind, RoomPlan};

const OWNER: usize = 0;
/// The time between two rounds of all users, after the faults have ended.
const CALM_INTERVAL: Micros = 40 * SEC;
/// The users write nothing in this last part of a run, so that all their messages can arrive.
const QUIET_TIME: Micros = 130 * SEC;

/// What the simulator knows of a shared room, beyond its record in the history.
pub(super) struct SharedState {
    rng: Rng,
    pub owners: OwnerState,
    /// The room's address on each site.
    addresses: Vec<BareJid>,
    accounts: Vec<BareJid>,
    /// The members that the source's store lists.
    listed: BTreeSet<usize>,
    /// The members whose own site still listed them when the source last removed them.
    listed_at_removal: BTreeSet<usize>,
    /// For each transaction of the source, the members that it lists or removes, in order.
    submitted: BTreeMap<TxId, Vec<(usize, bool)>>,
    /// For each site that has the room, how far its log has been read.
    cursors: BTreeMap<usize, (RoomId, Seq)>,
    /// The members who have left, each with the time of their return.
    absent_until: BTreeMap<usize, Micros>,
}

impl SharedState {
    pub(super) fn new(plan: &Plan, room: &RoomPlan) -> Self {
        Self {
            rng: Rng::for_name(plan.seed, room.name()),
            owners: OwnerState::new(plan, room),
            addresses: plan.tree.sites().map(|site| room.address(site)).collect(),
            accounts: (0..room.members.len()).map(|member| room.account(member)).collect(),
            listed: BTreeSet::new(),
            listed_at_removal: BTreeSet::new(),
            submitted: BTreeMap::new(),
            cursors: BTreeMap::new(),
            absent_until: BTreeMap::new(),
        }
    }
}

impl World {
    /// Performs the next action in a shared room, and schedules the one after it.
    pub(super) fn act_in_shared_room(&mut self, room: usize) {
        let plan = self.history.shared[room].plan.clone();
        if plan.creation.is_some_and(|creation| !self.create_for_all_sites(room, &plan, creation)) {
            return self.schedule_in(SEC, Event::SharedRoom(room));
        }
        let is_private = plan.kind == RoomKind::Conversation;
        let is_set_up = !is_private && self.set_up_shared_room(room, &plan);
        if self.plan.fleet().is_some() {
            if !self.connect_fleet_room(room, &plan) {
                return self.schedule_in(SEC, Event::SharedRoom(room));
            }
            self.act_in_fleet_room(room, &plan);
        }
        self.act_as_remote_owner(room, &plan);
        if !self.faults_enabled {
            for member in 0..plan.members.len() {
                self.take_part(room, member);
            }
            let last_rounds = self.plan.end_time() - QUIET_TIME - CALM_INTERVAL - SEC;
            if self.plan.fleet().is_some() && self.now < last_rounds {
                // Steady chat would hide a recovery or a return that waits for the next message.
                let wait = CALM_INTERVAL.max(4 * (self.now - self.plan.faults_end));
                self.queue.push(last_rounds.min(self.now + wait), Event::SharedRoom(room));
            } else if self.now + CALM_INTERVAL + QUIET_TIME < self.plan.end_time() {
                self.schedule_in(CALM_INTERVAL, Event::SharedRoom(room));
            }
            return;
        }
        let state = &mut self.shared[room];
        let member = state.rng.index(plan.members.len());
        let wait = state.rng.range(plan.action_interval / 4, plan.action_interval * 7 / 4);
        match state.rng.below(100) {
            0..20 if is_set_up && !plan.members[member].is_permanent => self.change_access(room, member),
            20..23 if member != OWNER && !is_private => self.leave_shared_room(room, member),
            23..45 => self.take_part(room, OWNER),
            _ => self.take_part(room, member),
        }
        self.schedule_in(wait, Event::SharedRoom(room));
    }

    /// Creates the room and adds its permanent members. Returns true if the owner is in the room.
    fn set_up_shared_room(&mut self, room: usize, plan: &RoomPlan) -> bool {
        let rows = self.shared_rows(room, plan.source);
        // The owner waits for the room to be recovered, because a join would create another one.
        if rows.is_none()
            && (matches!(plan.kind, RoomKind::Invited { .. }) || plan.creation.is_some())
            && self.plan.fleet().is_some()
            && !self.history.shared[room].logs.is_empty()
        {
            return false;
        }
        let Some(rows) = rows.filter(|rows| self.is_present(room, OWNER, rows)) else {
            self.join_shared_room(room, OWNER);
            return false;
        };
        if plan.kind == (RoomKind::Invited { members_only: true })
            && stored_config(&rows.room.config).is_some_and(|config| !config.members_only)
        {
            let field = "<field var='muc#roomconfig_membersonly'><value>1</value></field>";
            let query =
                format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{field}</x></query>", ns::MUC_OWNER);
            self.send_as_owner(room, "iq", "set", &query);
        }
        for (member, user) in plan.members.iter().enumerate().skip(1) {
            if user.is_permanent
                && plan.standby_link().is_none()
                && !self.shared[room].listed.contains(&member)
                && !self.is_access_frozen(room, member)
            {
                self.grant_access(room, member);
            }
        }
        true
    }

    /// Removes a member, or invites a user. The owner sometimes invites a member again.
    fn change_access(&mut self, room: usize, member: usize) {
        if self.is_access_frozen(room, member) {
            return;
        }
        let is_open = self.history.shared[room].plan.kind == RoomKind::Open;
        let state = &mut self.shared[room];
        if state.listed.contains(&member) && state.rng.percent(75) {
            self.set_affiliation(room, member, if is_open { "outcast" } else { "none" });
        } else {
            self.grant_access(room, member);
        }
    }

    fn grant_access(&mut self, room: usize, member: usize) {
        // A restored source may list a removed member. Its store then shows no change for this decision.
        if self.shared[room].listed.contains(&member) {
            self.record_access(room, member, Access::Granted);
        }
        match self.history.shared[room].plan.kind {
            RoomKind::Followed => return self.set_affiliation(room, member, "member"),
            RoomKind::Open => return self.set_affiliation(room, member, "none"),
            _ => {}
        }
        let x = format!("<x xmlns='{}'><invite to='{}'/></x>", ns::MUC_USER, self.shared[room].accounts[member]);
        self.send_as_owner(room, "message", "normal", &x);
    }

    fn set_affiliation(&mut self, room: usize, member: usize, affiliation: &str) {
        let account = &self.shared[room].accounts[member];
        let query =
            format!("<query xmlns='{}'><item jid='{account}' affiliation='{affiliation}'/></query>", ns::MUC_ADMIN);
        let is_permanent = self.history.shared[room].plan.members[member].is_permanent;
        let owner = if is_permanent || affiliation == "outcast" { OWNER } else { self.acting_owner(room) };
        self.send_request(room, owner, "iq", "set", &query);
    }

    /// Joins the room if the user's site has it, or writes a message.
    fn take_part(&mut self, room: usize, member: usize) {
        let plan = &self.history.shared[room].plan;
        let user = plan.members[member];
        let is_declared = plan.standby_link().is_some();
        if plan.kind == RoomKind::Conversation {
            // On a site that has lost the conversation, a message would start another one.
            let has_messages =
                self.history.shared[room].logs.get(&user.site).is_some_and(|log| !log.messages.is_empty());
            if has_messages || !self.history.sites[user.site].tail_lost {
                self.write_to_shared_room(room, member);
            }
            return;
        }
        if plan.erased == Some(member) {
            return;
        }
        if self.faults_enabled && self.shared[room].absent_until.get(&member).is_some_and(|until| *until > self.now) {
            return;
        }
        match self.shared_rows(room, user.site).map(|rows| self.is_present(room, member, &rows)) {
            Some(true) if user.writes => self.write_to_shared_room(room, member),
            Some(false) => self.join_shared_room(room, member),
            None if is_declared => self.join_shared_room(room, member),
            _ => {}
        }
    }

    fn write_to_shared_room(&mut self, room: usize, member: usize) {
        let authors = &mut self.history.shared[room].authors;
        let text = format!("s{}", authors.len());
        authors.push(member);
        self.send_text(room, member, &text);
    }

    pub(super) fn send_text(&mut self, room: usize, member: usize, text: &str) {
        let file = self.prepare_fleet_message(room, member, text).unwrap_or_default();
        let is_urgent = self.plan.delivery && self.shared[room].rng.percent(20);
        let head = format!("message type='groupchat' id='{text}'");
        if let Some(stanza) = self.build_stanza(room, member, &head, &format!("<body>{text}</body>{file}</message>")) {
            self.send_as_member(room, member, if is_urgent { mark_urgent(stanza) } else { stanza });
        }
    }

    pub(super) fn join_shared_room(&mut self, room: usize, member: usize) {
        let (session, address) = self.session_and_room(room, member);
        self.send_as_member(room, member, join(&session, &address, &format!("n{member}")));
    }

    fn leave_shared_room(&mut self, room: usize, member: usize) {
        let state = &mut self.shared[room];
        state.absent_until.insert(member, self.now + state.rng.range(2, 40) * SEC);
        let (session, address) = self.session_and_room(room, member);
        self.send_as_member(room, member, leave(&session, &address, &format!("n{member}")));
    }

    pub(super) fn send_as_owner(&mut self, room: usize, kind: &str, type_: &str, content: &str) {
        self.send_request(room, OWNER, kind, type_, content);
    }

    pub(super) fn send_request(&mut self, room: usize, member: usize, kind: &str, type_: &str, content: &str) {
        let head = format!("{kind} type='{type_}' id='owner{}'", self.now);
        if let Some(stanza) = self.build_stanza(room, member, &head, &format!("{content}</{kind}>")) {
            self.send_as_member(room, member, stanza);
        }
    }

    fn build_stanza(&mut self, room: usize, member: usize, head: &str, rest: &str) -> Option<Stanza> {
        let (session, address) = self.session_and_room(room, member);
        let xml = format!("<{head} from='{session}' to='{address}'>{rest}");
        Stanza::parse(xml.as_bytes()).map_err(|error| self.history.errors.push(format!("{xml}: {error}"))).ok()
    }

    fn send_as_member(&mut self, room: usize, member: usize, stanza: Stanza) {
        let plan = &self.history.shared[room].plan;
        let site = plan.members[member].site;
        if plan.kind != RoomKind::Conversation {
            return self.route(site, Envelope::new(stanza));
        }
        let (session, address) = self.session_and_room(room, member);
        if let Some(pid) = self.room_owner(site, &address) {
            let request = creation_request(&session, &address, &self.shared[room].accounts[1 - member]);
            self.send_as_account(pid, &request.to_bytes());
            self.send_as_account(pid, &stanza.to_bytes());
        }
    }

    fn session_and_room(&self, room: usize, member: usize) -> (Jid, BareJid) {
        let state = &self.shared[room];
        let site = self.history.shared[room].plan.members[member].site;
        (crate::stanza::occupant(&state.accounts[member], "r"), state.addresses[site].clone())
    }

    pub(super) fn is_present(&self, room: usize, member: usize, rows: &RoomRows) -> bool {
        rows.occupants
            .iter()
            .any(|row| row.peering.is_none() && row.jid.to_bare() == self.shared[room].accounts[member])
    }

    pub(super) fn shared_rows(&self, room: usize, site: usize) -> Option<RoomRows> {
        let limits = LoadLimits { messages: 0, bytes: 0, keys: 0 };
        self.sites[site].store.durable().load_room(&self.shared[room].addresses[site], limits)
    }

    /// Takes a stanza if it is for a user of a shared room.
    pub(super) fn deliver_to_member(&mut self, to: &Jid, stanza: &Stanza) -> bool {
        for (state, record) in self.shared.iter().zip(&mut self.history.shared) {
            let Some(member) = state.accounts.iter().position(|account| account.node() == to.node()) else { continue };
            if is_groupchat(stanza)
                && let Some(token) =
                    stanza.content.find("body", ns::CLIENT).and_then(|it| parse_shared_token(&it.text()))
            {
                record.showings.push(Showing { member, token, at: self.now });
            }
            if is_refusal(stanza) {
                record.refused_at.insert(member, self.now);
            }
            return true;
        }
        false
    }
}

/// Whether a stanza tells an occupant that it is banned or no longer a member, or that another site has dropped its message.
fn is_refusal(stanza: &Stanza) -> bool {
    let (codes, _) = status_codes(&stanza.content);
    codes.contains(&110) && (codes.contains(&321) || codes.contains(&301))
        || parse_notice(&stanza.content).is_some_and(|it| it.type_ == "unheard")
}
