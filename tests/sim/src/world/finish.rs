//! The final phase of a run: faults stop, users rejoin, the system settles, and every joined client sends final
//! messages. The resulting state is then recorded in the history.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_model::{Affiliation, Incarnation, LogKind, LogRow, Role, RoomId, Seq, Shard};
use warren_room::ids::Keys;
use warren_room::payload::{Cause, Payload};
use warren_store::{LoadLimits, Model};
use warren_xmpp::ns;
use warren_xmpp::stanza::Content;

use super::World;
use super::client::JoinState;
use super::queue::Event;
use super::site::Process;
use crate::history::direct::parse_direct_token;
use crate::history::{Entry, EntryKind, FinalSession, MessageKind, Occupant};
use crate::names::{Domain, Location, MAX_SITES, Micros, SEC, room};
use crate::stanza::{message_token, parse_notice, subject_text};

/// The longest time that a node may take to either log or refuse a received message, even if its store is slow or
/// failing.
const MAX_DECISION_TIME: Micros = 75 * SEC;

impl World {
    pub(super) fn schedule_final_phase(&mut self) {
        for after in [30, 90, 150, 210] {
            self.queue.push(self.plan.faults_end + after * SEC, Event::RejoinAll);
        }
        // A join that waits for a slow link can be refused later than that.
        if self.plan.compact.is_some() {
            self.queue.push(self.plan.final_phase_start() + 210 * SEC, Event::RejoinAll);
        }
        for after in [300, 340] {
            self.queue.push(self.plan.final_phase_start() + after * SEC, Event::FinalMessages);
        }
    }

    pub(super) fn stop_faults(&mut self) {
        self.trace.line(self.now, || "faults END".to_owned());
        self.faults_enabled = false;
        self.heal_routes();
        for site in self.plan.tree.sites() {
            self.sites[site].mesh_routes.clear();
            for at in Location::all_of(site) {
                let slot = self.slot(at);
                slot.commit_faults.clear();
                slot.commit_delay = (0, 0);
                slot.store_unreachable_until = 0;
                if slot.link.black_hole {
                    self.cut_link(at);
                }
            }
        }
    }

    /// Reconnects and rejoins every user who must be in a room at the end.
    pub(super) fn rejoin_all(&mut self) {
        for user in 0..self.plan.users.len() {
            if self.plan.users[user].always_rejoins {
                self.respawn(user);
            }
        }
        for client in 0..self.clients.len() {
            let session = &self.clients[client];
            let always_rejoins = self.plan.users[session.user].always_rejoins;
            if session.alive
                && session.hibernation_queue.is_none()
                && session.join_state == JoinState::Out
                && always_rejoins
            {
                self.join_room(client);
            }
        }
    }

    pub(super) fn send_final_messages(&mut self) {
        for client in 0..self.clients.len() {
            if self.clients[client].alive && self.clients[client].join_state == JoinState::In {
                self.send_message(client, MessageKind::Groupchat);
            }
        }
    }

    pub(super) fn record_final_state(&mut self) {
        let end = self.now;
        self.history.end = end;
        self.history.replica = self.plan.replica;
        for site in self.plan.tree.sites() {
            self.history.sites[site].log = read_log(self.sites[site].store.durable(), site);
            for entry in &self.history.sites[site].log {
                self.trace.line(end, || format!("log of site {site}: {entry:?}"));
            }
            self.record_recovered_rows(site);
            self.history.sites[site].banned = read_bans(self.sites[site].store.durable(), site);
            self.history.sites[site].quiescent = self.check_quiescent(site);
            let owner = self.owner(site);
            let roster = owner.and_then(|process| process.node.room(&room(site))).map(warren_room::Room::roster);
            self.history.sites[site].roster = roster
                .unwrap_or_default()
                .into_iter()
                .map(|(nick, jid, role, local)| {
                    let moderator = role == Role::Moderator;
                    Occupant { jid: jid.to_string(), nick, local, moderator }
                })
                .collect();
        }
        self.record_direct_users();
        self.observe_final_logs();
        self.observe_final_fleet();
        self.record_recoveries();
        let mut undetectable_losses = vec![BTreeSet::new(); self.clients.len()];
        for ledger in self.ledgers.values() {
            for lost in ledger.undetectable_losses() {
                undetectable_losses[lost.client].insert(lost.token);
            }
        }
        for (client, undetectable_losses) in self.clients.iter().zip(undetectable_losses) {
            self.history.sessions.push(FinalSession {
                jid: client.jid.to_string(),
                domain: client.domain,
                site: client.site,
                alive: client.alive,
                joined: client.join_state == JoinState::In,
                may_leave: client.may_leave,
                nick: client.nick.clone(),
                view: client.view.clone(),
                subject: client.subject.clone(),
                undetectable_losses,
                reordered: self.reordered.contains(&(client.site, client.domain)),
                undisturbed: !self.disturbed.contains(&(client.site, client.domain)),
            });
        }
        for message in &mut self.history.sent {
            let disruptions = &self.sites[message.site].disruptions;
            let local = self.clients[message.session].domain.server() == message.site;
            for arrival in &mut message.arrivals {
                let until = arrival.at + MAX_DECISION_TIME;
                let calm = disruptions.iter().all(|at| *at < arrival.at || *at > until);
                arrival.settled = local && calm && until < end;
            }
        }
    }

    /// Returns the process that owns the site's room.
    pub(super) fn owner(&mut self, site: usize) -> Option<&Process> {
        if !self.sites[site].is_shared() {
            return self.sites[site].nodes[0].process.as_ref();
        }
        let owner = self.owner_of(site, &room(site))?;
        self.sites[site].by_incarnation(owner)
    }

    /// Returns the id of the node process that owns the shard (group of rooms) to which `jid` belongs.
    pub(super) fn owner_of(&mut self, site: usize, jid: &BareJid) -> Option<Incarnation> {
        let shard = usize::try_from(Shard::of(jid).0).ok()?;
        self.view(site).shards.get(shard)?.0
    }

    pub(super) fn is_quiescent(&mut self) -> bool {
        self.plan.tree.sites().all(|site| self.check_quiescent(site).is_ok())
    }

    fn check_quiescent(&mut self, site: usize) -> Result<(), String> {
        let owner = self.owner(site).map(|process| process.incarnation);
        let state = &self.sites[site];
        let Some(owner) = owner.and_then(|owner| state.by_incarnation(owner)) else {
            return Err("the room has no owner".into());
        };
        if self.plan.fleet().is_none() && owner.node.room(&room(site)).is_none() {
            return Err("the room is not loaded".into());
        }
        for process in state.nodes.iter().filter_map(|slot| slot.process.as_ref()) {
            let (at, queued) = (process.pid.at, process.node.egress().queued_bytes());
            match () {
                () if state.nodes[at.node].link.up != process.node.has_link() => {
                    return Err(format!("{at}: the link's state does not match its assignment"));
                }
                () if !process.queue.is_empty() => return Err(format!("{at}: writes are not committed")),
                () if process.node.uncommitted_bytes() > 0 => return Err(format!("{at}: inputs are not committed")),
                () if queued > 0 => return Err(format!("{at}: {queued} bytes are not written")),
                () => {}
            }
        }
        Ok(())
    }
}

/// Reads the log of a site's room from the store.
pub(super) fn read_log(store: &Model, site: usize) -> Vec<Entry> {
    read_entries(store, site, |_| true)
}

/// Like [`read_log`], but decodes only the rows that match `filter`.
pub(super) fn read_entries(store: &Model, site: usize, filter: impl Fn(&LogRow) -> bool) -> Vec<Entry> {
    let Some(rows) = store.load_room(&room(site), LoadLimits { messages: 0, bytes: 0, keys: 0 }) else {
        return Vec::new();
    };
    let keys = Keys::new(&rows.room.secret, &rows.room.jid);
    let entry = |row: LogRow| {
        let payload = Payload::decode(&row.payload);
        let message = if let Some(Payload::Message(message)) = &payload { Some(message) } else { None };
        let returned = message.is_some_and(|it| match row.ingress {
            Some(_) => it.origin.as_ref() == Some(&rows.room.jid),
            None => it.recovered,
        });
        Entry {
            written_at: message.and_then(|message| message.written_at).map(|at| at.0),
            is_resent: message.is_some_and(|it| String::from_utf8_lossy(&it.content).contains("<delay ")),
            returned,
            remote: row.ingress.is_some() && !returned,
            via: row
                .ingress
                .as_ref()
                .and_then(|peer| Domain::of(peer))
                .map(Domain::server)
                .filter(|site| *site < MAX_SITES),
            seq: row.seq.0,
            epoch: row.epoch.0,
            kind: classify_row(row.kind, payload),
            jid: row.jid.as_ref().map_or_else(String::new, Jid::to_string),
            nick: row.nick.into(),
            at: row.at.0,
            sent_at: row.sent_at.0,
            id: row.id.unwrap_or_else(|| keys.encode(row.epoch, row.seq)),
        }
    };
    rows_after(store, rows.room.id, Seq(0)).into_iter().filter(filter).map(entry).collect()
}

/// Reads the entries of a room's log that follow the position `after`. One page may not hold them all.
pub(super) fn rows_after(store: &Model, room: RoomId, mut after: Seq) -> Vec<LogRow> {
    let mut rows = Vec::new();
    loop {
        let page = store.page(room, after, usize::MAX);
        let Some(last) = page.last() else { return rows };
        after = last.seq;
        rows.extend(page);
    }
}

fn read_bans(store: &Model, site: usize) -> BTreeSet<String> {
    let rows = store
        .load_room(&room(site), LoadLimits { messages: 0, bytes: 0, keys: 0 })
        .map_or_else(Vec::new, |r| r.affiliations);
    rows.into_iter().filter(|row| row.value == Affiliation::Outcast).map(|row| row.jid.to_string()).collect()
}

fn classify_row(kind: LogKind, payload: Option<Payload>) -> EntryKind {
    match (kind, payload) {
        (_, Some(Payload::Leave(leave))) if leave.unlisting.is_some() => EntryKind::Other,
        (LogKind::Join, _) => EntryKind::Join,
        (LogKind::Leave, Some(Payload::Leave(leave))) if matches!(leave.cause, Cause::Kicked | Cause::Banned) => {
            EntryKind::Removed
        }
        (LogKind::Nick, Some(Payload::Nick(change))) => EntryKind::Nick(change.new.into()),
        (LogKind::Leave, _) => EntryKind::Leave,
        (LogKind::Message | LogKind::Subject, Some(Payload::Message(message))) => {
            let content = Content::parse(&message.content).unwrap_or_default();
            if let Some(notice) = parse_notice(&content) {
                return EntryKind::Notice(notice);
            }
            if let Some(token) = content.find("body", ns::CLIENT).and_then(|body| parse_direct_token(&body.text())) {
                return EntryKind::Direct(token);
            }
            let variant = if kind == LogKind::Subject { EntryKind::Subject } else { EntryKind::Message };
            match (message_token(&content), subject_text(&content)) {
                (Some(token), _) => variant(token),
                (None, Some(subject)) if subject.starts_with("lie") => EntryKind::ForgedSubject(subject),
                _ if content.find("body", ns::CLIENT).is_some_and(|body| body.text().starts_with("lie")) => {
                    EntryKind::ForgedMessage
                }
                _ => EntryKind::Unknown,
            }
        }
        _ => EntryKind::Other,
    }
}
