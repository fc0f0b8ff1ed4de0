//! Our log towards a peer. Every row that others made than the peer itself goes out in order, with its
//! own id, the id of the stanza before it (`p`) and the last id we have taken from the peer (`h`). The
//! effects wait for the rows before them, so `h` never promises what could vanish.

use std::sync::Arc;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::{Direction, LogKind, PeeringState, Role, Seq};
use warren_xmpp::{Content, El, Head, MessageType, PresenceType, StanzaWriter, ns};

use super::joining::at_peer;
use super::peering::{Event, Peering};
use super::wire;
use crate::feature::Moderation;
use crate::log::Logged;
use crate::payload::{Leave, Message, NickChange, Payload, RoleChange};
use crate::render::{Item, delay};
use crate::room::Room;
use crate::state::Nick;

impl Room {
    /// A row was appended: it goes to every peer that is in step and did not send it.
    pub(crate) fn fmuc_out(&mut self, logged: &Arc<Logged>) {
        self.remember_own(logged);
        let came =
            logged.row.kind == LogKind::Join && !logged.row.ingress.as_ref().is_some_and(|from| self.joins(from));
        for peer in self.peers_in_step(None) {
            self.send_row(&peer, logged);
        }
        if let (Payload::Leave(leave), Some(user)) = (&logged.payload, &logged.row.jid)
            && !leave.others_stay
        {
            let others = self.peerings.iter_mut().filter(|(peer, _)| logged.row.ingress.as_ref() != Some(*peer));
            others.for_each(|(_, peering)| peering.misses_leave(user, &Nick::from(&*logged.row.nick)));
        }
        if came {
            self.follow_uplink();
        }
    }

    /// The peers that hear what happens now, without the one that has brought it.
    fn peers_in_step(&self, except: Option<&BareJid>) -> Vec<BareJid> {
        let in_step = self.peerings.iter().filter(|(peer, peering)| {
            peering.state() == PeeringState::Up && Some(*peer) != except && !self.catchups.is_syncing(peer)
        });
        in_step.map(|(peer, _)| peer.clone()).collect()
    }

    /// One of several clients of a nick has gone. Peers know an occupant by the address of its first client. If that has gone, they
    /// are told of a leave and a join, two stanzas of one row as in a change of nick.
    fn send_move(&mut self, peer: &BareJid, logged: &Logged, leave: &Leave) {
        let (row, nick) = (&logged.row, &logged.row.nick);
        let Some(old) = row.jid.clone() else { return };
        let first = self.occupants.get(nick).filter(|occupant| occupant.peer() == row.ingress.as_ref());
        if first.is_some_and(|o| o.sessions[0].join_seq == o.first_join_seq) {
            return;
        }
        let Some((new, presence)) = first.map(|o| (o.sessions[0].jid.clone(), o.presence.clone())) else {
            return self.send_leave(peer, logged, leave);
        };
        let id = self.own_id(row);
        let fmuc = self.numbered(peer, logged, &format!("{id}-"), wire::about(&old));
        let bytes = self.leave_text(peer, nick, &old, leave, fmuc);
        self.send_to_peer(peer, bytes);
        self.send_presence(peer, logged, &new, nick, presence.bytes(), None);
    }

    /// The address under which peers know who said this: that of the first client of the nick.
    fn known_as(&self, logged: &Logged) -> Option<Jid> {
        let row = &logged.row;
        let jid = row.jid.as_ref()?;
        let occupant = self.occupants.get(&row.nick);
        let first = occupant.filter(|o| o.peer() == logged.brought_by(&self.jid)).map(|o| &o.sessions[0].jid);
        Some(first.filter(|first| first.to_bare() == jid.to_bare()).unwrap_or(jid).clone())
    }

    /// Whether a peer need not be told of a row, since we have it from there. A replica waits for what its people have said.
    pub(super) fn has_brought(&self, peer: &BareJid, logged: &Logged) -> bool {
        let said = || matches!(logged.payload, Payload::Message(_));
        let waits = || said() && self.peerings.get(peer).is_some_and(Peering::is_replica);
        logged.row.ingress.as_ref() == Some(peer) && !waits()
    }

    /// One row to one peer.
    fn send_row(&mut self, peer: &BareJid, logged: &Arc<Logged>) {
        let row = &logged.row;
        if self.has_brought(peer, logged) {
            return;
        }
        match (&logged.payload, &row.jid) {
            (Payload::Message(message), _) => self.send_message(peer, logged, message, false),
            (Payload::Join(join), Some(user)) if !join.again => {
                self.send_presence(peer, logged, user, &row.nick, &join.presence, None);
            }
            (Payload::Leave(leave), _) if leave.others_stay => self.send_move(peer, logged, leave),
            (Payload::Leave(leave), _) => self.send_leave(peer, logged, leave),
            (Payload::Nick(change), _) => self.send_nick(peer, logged, change),
            (Payload::Role(change), Some(user)) => {
                let presence = self.occupants.get(&row.nick).map(|o| o.presence.clone()).unwrap_or_default();
                self.send_presence(peer, logged, user, &row.nick, presence.bytes(), Some(change));
            }
            _ => {}
        }
    }

    /// One row of a resync. Joins and leaves are not repeated: the roster has told their outcome.
    ///
    /// `later`: it was appended after that roster, so whoever came or went by it is told as usual.
    pub(crate) fn sync_row(&mut self, peer: &BareJid, logged: &Arc<Logged>, later: bool) {
        let lost = !later && self.peerings.get(peer).is_some_and(Peering::wants_all);
        if self.has_brought(peer, logged) && !lost {
            return;
        }
        // A joined node's subject ends its sync, so its earlier subjects are left out.
        let joined = self.peerings.get(peer).is_some_and(|peering| peering.direction() == Direction::Downlink);
        match (&logged.payload, logged.row.kind) {
            (Payload::Message(message), LogKind::Message) => self.send_message(peer, logged, message, true),
            (Payload::Message(message), LogKind::Subject) if !joined => {
                self.send_message(peer, logged, message, true);
            }
            (Payload::Message(_), _) => {}
            _ if later => self.send_row(peer, logged),
            _ => {}
        }
    }

    /// The rows of a resync are out.
    pub(crate) fn sync_complete(&mut self, peer: &BareJid) {
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        if peering.direction() == Direction::Downlink {
            if peering.wants_all() {
                self.show_all(peer);
            }
            return self.send_subject(peer);
        }
        if !peering.is_warren() {
            peering.told_all();
            return self.send_waiting(peer, true);
        }
        let (p, h) = peering.ends_of_chains();
        let with =
            self.confirmed(peer).and_then(|nick| self.occupants.get(&nick)).map(|o| o.sessions[0].jid.to_string());
        let synced = El::ns("synced", ns::WARREN_FMUC).attr_opt("with", with);
        let s = El::ns("s", ns::WARREN_FMUC).attr_opt("p", p).attr_opt("h", h);
        let changed = self.peerings.get_mut(peer).and_then(Peering::take_changed);
        let fmuc = wire::control().child(synced).child(s);
        self.send_control(peer, changed.iter().fold(fmuc, |fmuc, changed| fmuc.child(wire::changed(changed))));
        if let Some(peering) = self.peerings.get_mut(peer) {
            peering.told_all();
        }
        self.send_waiting(peer, true);
    }

    /// With the id of a row and that of the one before it, for a peer that understands them.
    fn numbered(&mut self, peer: &BareJid, logged: &Logged, id: &str, fmuc: El) -> El {
        let Some((p, h)) = self.peerings.get_mut(peer).and_then(|peering| peering.chain(id)) else { return fmuc };
        let mut s = El::ns("s", ns::WARREN_FMUC).attr_opt("p", p).attr_opt("h", h);
        if matches!(logged.row.kind, LogKind::Message | LogKind::Subject) {
            s = s.attr("t", logged.row.sent_at.to_string());
        }
        let fmuc = fmuc.child(wire::session(self.instance, Some(id))).child(s);
        self.sent(peer, logged.row.seq);
        fmuc
    }

    /// Listing 6: a message, addressed to the bare room.
    pub(super) fn send_message(&mut self, peer: &BareJid, logged: &Logged, message: &Message, late: bool) {
        let row = &logged.row;
        // What was taken back is for those who have it. Of the room's own words others need to know what it took down, and a plain
        // node would take them for somebody's.
        let for_all = row.kind == LogKind::Subject || !row.nick.is_empty() || {
            let warren = self.is_warren(peer);
            warren && Content::parse(&message.content).is_ok_and(|content| Moderation::read(&content).is_some())
        };
        if message.retracted.is_some() || !for_all {
            return;
        }
        let user = self.known_as(logged);
        let mut fmuc = match &user {
            Some(user) => wire::about(user),
            None => wire::about(&Jid::from(self.jid.clone())),
        };
        if late && self.peerings.get(peer).is_some_and(Peering::wants_all) && row.seq <= self.before_history() {
            fmuc = fmuc.child(El::ns("past", ns::WARREN_FMUC));
        }
        let id = self.own_id(row);
        let fmuc = self.numbered(peer, logged, &id, fmuc);
        let bytes = self.logged_text(peer, logged, message, fmuc, late);
        self.send_to_peer(peer, bytes);
    }

    /// A message or subject of the log, as nodes are told it.
    fn logged_text(&self, peer: &BareJid, logged: &Logged, message: &Message, fmuc: El, late: bool) -> Bytes {
        let (row, origin) = (&logged.row, message.origin.as_ref().unwrap_or(&self.jid));
        let mut writer = StanzaWriter::new(MessageType::Groupchat)
            .from(if row.nick.is_empty() { self.jid.to_string() } else { self.occupant_jid(&row.nick) })
            .id(message.id.as_deref())
            .lang(message.lang.as_deref())
            .raw(&message.content)
            .el(fmuc)
            .el(El::ns("stanza-id", ns::SID).attr("by", origin.as_str()).attr("id", self.id_of(row)));
        if late {
            writer = writer.el(delay(self.jid.as_str(), row.sent_at));
        }
        writer.finish().to(&Jid::from(peer.clone()))
    }

    /// Listing 4, the end of a sync: the subject, always, empty if there is none.
    pub(super) fn send_subject(&mut self, peer: &BareJid) {
        if self.is_openfire(peer) {
            return self.send_plain_subject(peer);
        }
        let subject = self.subject.clone();
        let id = self.keys.encode(self.epoch, self.head);
        let user = subject.as_ref().and_then(|logged| self.known_as(logged));
        let mut fmuc = wire::about(&user.unwrap_or_else(|| Jid::from(self.jid.clone())));
        let head = self.head;
        if let Some((p, h)) = self.peerings.get_mut(peer).and_then(|peering| peering.chain(&id)) {
            let s = El::ns("s", ns::WARREN_FMUC).attr_opt("p", p).attr_opt("h", h);
            fmuc = fmuc.child(wire::session(self.instance, Some(&id))).child(s);
            self.sent(peer, head);
        }
        let said = subject.as_ref().map(|logged| (logged, &logged.payload));
        let bytes = if let Some((logged, Payload::Message(message))) = said {
            self.logged_text(peer, logged, message, fmuc, true)
        } else {
            let none = StanzaWriter::new(MessageType::Groupchat).from(self.jid.as_str());
            none.el(El::new("subject")).el(fmuc).finish().to(&Jid::from(peer.clone()))
        };
        self.send_to_peer(peer, bytes);
    }

    /// The subject as said by the room: an Openfire that waits for it takes it, any other drops it.
    fn send_plain_subject(&mut self, peer: &BareJid) {
        let text = match self.subject.as_ref().map(|logged| &logged.payload) {
            Some(Payload::Message(message)) => Content::parse(&message.content).ok(),
            _ => None,
        };
        let text = text.and_then(|content| content.find("subject", ns::CLIENT).map(|subject| subject.text()));
        let bytes = StanzaWriter::new(MessageType::Groupchat)
            .from(self.jid.as_str())
            .el(El::new("subject").text(&text.unwrap_or_default()))
            .el(wire::about(&Jid::from(self.jid.clone())))
            .finish()
            .to(&Jid::from(peer.clone()));
        self.send_to_peer(peer, bytes);
    }

    /// Listing 8: somebody came, or (`change`) stands otherwise than before.
    fn send_presence(
        &mut self,
        peer: &BareJid,
        logged: &Logged,
        user: &Jid,
        nick: &str,
        content: &[u8],
        change: Option<&RoleChange>,
    ) {
        let id = self.own_id(&logged.row);
        let relayed = self.occupants.get(nick).is_some_and(|occupant| !occupant.is_local());
        let about = self.about(peer, user, relayed);
        let fmuc = self.numbered(peer, logged, &id, about);
        let content = if self.is_slow(peer) { &[] } else { content };
        let joins = change.is_none() && self.is_uplink(peer);
        let bytes = self.occupant_text(nick, content, fmuc, joins, change, &at_peer(peer, nick));
        self.send_to_peer(peer, bytes);
    }

    /// The presence of an occupant as nodes are told it. `joins`: it is a user's join there. `change`: why he stands otherwise than before.
    pub(super) fn occupant_text(
        &self,
        nick: &str,
        content: &[u8],
        fmuc: El,
        joins: bool,
        change: Option<&RoleChange>,
        to: &Jid,
    ) -> Bytes {
        let mut writer = StanzaWriter::new(PresenceType::Available).from(self.occupant_jid(nick)).raw(content).el(fmuc);
        if joins {
            writer = writer.el(El::ns("x", ns::MUC));
        }
        writer.el(self.standing_of(nick, change)).finish().to(to)
    }

    /// Listing 9: somebody went, with the reason if somebody else made it.
    fn send_leave(&mut self, peer: &BareJid, logged: &Logged, leave: &Leave) {
        let Some(user) = logged.row.jid.clone() else { return };
        let id = self.own_id(&logged.row);
        let about = self.about(peer, &user, logged.row.ingress.is_some());
        let fmuc = self.numbered(peer, logged, &id, about);
        let bytes = self.leave_text(peer, &logged.row.nick, &user, leave, fmuc);
        self.send_to_peer(peer, bytes);
    }

    /// The text of a leave or kick between nodes.
    pub(super) fn leave_text(&self, peer: &BareJid, nick: &str, user: &Jid, leave: &Leave, fmuc: El) -> Bytes {
        let item = Item {
            affiliation: leave.affiliation,
            role: Role::None,
            jid: Some(user),
            nick: None,
            actor: leave.actor.as_deref(),
            reason: leave.reason.as_deref(),
        };
        let mut x = El::ns("x", ns::MUC_USER).child(item.el(self.is_open()));
        if let Some(code) = leave.cause.status() {
            x = x.child(El::new("status").attr("code", code.to_string()));
        }
        let status = crate::render::status_bytes(leave.status.as_deref());
        StanzaWriter::new(PresenceType::Unavailable)
            .from(self.occupant_jid(nick))
            .raw(&status)
            .el(fmuc)
            .el(x)
            .finish()
            .to(&at_peer(peer, nick))
    }

    /// A change of nick is two presences of one row; the first half's id has a dash, so that the loss of
    /// either is seen as a gap.
    fn send_nick(&mut self, peer: &BareJid, logged: &Logged, change: &NickChange) {
        let Some(user) = logged.row.jid.clone() else { return };
        let id = self.own_id(&logged.row);
        let fmuc = self.numbered(peer, logged, &format!("{id}-"), wire::about(&user));
        let item = Item {
            affiliation: change.affiliation,
            role: change.role,
            jid: Some(&user),
            nick: Some(&change.new),
            ..Item::default()
        };
        let x = El::ns("x", ns::MUC_USER).child(item.el(self.is_open())).child(El::new("status").attr("code", "303"));
        let old = &logged.row.nick;
        let bytes = StanzaWriter::new(PresenceType::Unavailable)
            .from(self.occupant_jid(old))
            .el(fmuc)
            .el(x)
            .finish()
            .to(&at_peer(peer, old));
        self.send_to_peer(peer, bytes);
        self.send_presence(peer, logged, &user, &change.new, &change.presence, None);
        let others = self.occupants.iter().filter(|occupant| occupant.peer() != Some(peer));
        if self.is_openfire(peer) && self.is_uplink(peer) && others.count() == 1 {
            if let Some(peering) = self.peerings.get_mut(peer) {
                peering.joins_for(Some((user, Nick::from(&*change.new))));
            }
            self.tell(peer, Event::Renamed);
        }
    }

    /// Tells a peer of somebody who is here, outside the log: the roster of a sync.
    pub(super) fn announce(&mut self, peer: &BareJid, nick: &str, to_nick: bool) {
        self.announce_as(peer, nick, to_nick, false);
    }

    /// The same; `echo`: it is the peer's own user, told because listing 4 has it. A Warren node is told that it is an
    /// echo: that of a join that has waited may name somebody who has left there since, and would be taken for ours.
    pub(super) fn announce_as(&mut self, peer: &BareJid, nick: &str, to_nick: bool, echo: bool) {
        let Some(occupant) = self.occupants.get(nick) else { return };
        let user = occupant.sessions[0].jid.clone();
        let content = self.presence_for(peer, &occupant.presence);
        let about = if echo {
            self.with_people(peer, wire::about(&user).child(El::ns("echo", ns::WARREN_FMUC)))
        } else {
            self.about(peer, &user, !occupant.is_local())
        };
        let to = if to_nick { at_peer(peer, nick) } else { Jid::from(peer.clone()) };
        let bytes = self.occupant_text(nick, content.bytes(), about, to_nick, None, &to);
        self.send_to_peer(peer, bytes);
    }

    /// Tells a peer that somebody is not its business any more.
    pub(super) fn announce_leave(&mut self, peer: &BareJid, nick: &str) {
        let Some(user) = self.occupants.get(nick).map(|occupant| occupant.sessions[0].jid.clone()) else { return };
        let bytes = self.leave_text(peer, nick, &user, &Leave::default(), wire::about(&user));
        self.send_to_peer(peer, bytes);
    }

    /// What a peer is told of an occupant's presence beyond that he is here. Over a slow link that is nothing: changes of it, and what clients
    /// ask for when they see it, are more than the link can carry.
    pub(super) fn presence_for(&self, peer: &BareJid, content: &Content) -> Content {
        if self.is_slow(peer) { Content::empty() } else { content.clone() }
    }

    /// Show, status and caps of an occupant who joined here: not logged, so outside the chain.
    pub(crate) fn fmuc_presence(&mut self, nick: &str) {
        let Some(occupant) = self.occupants.get(nick) else { return };
        let (from, user, content) =
            (occupant.peer().cloned(), occupant.sessions[0].jid.clone(), occupant.presence.clone());
        for peer in self.peers_in_step(from.as_ref()) {
            if self.is_slow(&peer) {
                continue;
            }
            let about = self.about(&peer, &user, from.is_some());
            let bytes = self.occupant_text(nick, content.bytes(), about, false, None, &at_peer(&peer, nick));
            self.send_to_peer(&peer, bytes);
        }
    }

    /// A message that is in no log, and so outside the chain.
    pub(crate) fn fmuc_show_once(&mut self, nick: &str, head: &Head, content: &Content, from: Option<&BareJid>) {
        let Some(user) = self.occupants.get(nick).map(|occupant| occupant.sessions[0].jid.clone()) else { return };
        // Somebody's words go everywhere, also those that are not to be kept.
        let is_said = content.has("body", ns::CLIENT);
        for peer in self.peers_in_step(from) {
            if self.is_slow(&peer) && !is_said {
                continue;
            }
            let bytes = StanzaWriter::new(MessageType::Groupchat)
                .from(self.occupant_jid(nick))
                .id(head.id.as_deref())
                .lang(head.lang.as_deref())
                .raw(content.bytes())
                .el(wire::about(&user))
                .finish()
                .to(&Jid::from(peer.clone()));
            self.send_to_peer(&peer, bytes);
        }
    }

    /// Something of ours went out.
    fn sent(&mut self, peer: &BareJid, seq: Seq) {
        let now = self.now.mono;
        if self.peerings.get_mut(peer).is_some_and(|peering| !peering.sent(seq, now)) {
            self.tell(peer, Event::Lost);
        }
    }

    /// Nothing of ours is on its way: an acknowledgement alone.
    pub(super) fn send_ack(&mut self, peer: &BareJid) {
        let Some(h) = self.peerings.get_mut(peer).and_then(Peering::acknowledgement) else { return };
        let fmuc = wire::control().child(El::ns("s", ns::WARREN_FMUC).attr("h", h));
        self.send_control(peer, fmuc);
    }
}
