//! Sends the room log to peers.
//!
//! Each peer gets the log entries in order, except those that came from that peer. An entry carries its own id, its
//! predecessor's id (`p`) and an acknowledgement (`h`), which is the last id accepted from the peer. A room's output is
//! held back until its earlier writes are committed, so `h` never acknowledges an entry that could still be lost.

use std::sync::Arc;

use jid::{BareJid, Jid};
use warren_federation::Event;
use warren_federation::access::Permit;
use warren_federation::wire::{self, peer_occupant_jid};
use warren_model::{Epoch, LogKind, Seq, UnixMs};
use warren_xmpp::{Content, El, Head, MessageType, PresenceType, StanzaWriter, ns};

use super::{Sequence, SequenceSender};
use crate::feature::{Moderation, webhook};
use crate::federation::Peering;
use crate::federation::render::{self, PresenceOptions};
use crate::payload::{Leave, NickChange, Payload, RoleChange};
use crate::render::Item;
use crate::state::{DecodedRow, Nick, Occupant};

impl Sequence<'_> {
    /// Sends a new log entry to every peer that is connected and up to date, except the peer that it came from.
    pub(crate) fn federate_row(&mut self, logged: &Arc<DecodedRow>) {
        self.room.federation.save_with_log(&self.room.info, &self.room.log, &mut self.room.outbox);
        self.room.federation.record_own_message_id(logged, &self.room.info);
        self.room.peer_features.status.on_logged(logged);
        if self.room.federation.has_peers() {
            self.room.federation.outages.record_outgoing(logged);
        }
        self.room.sender().joins().cancel_pauses_for(logged);
        self.room.sharing().note_local_message(logged);
        self.sender().offer_early_copies(logged);
        let may_need_uplink = logged.row.kind == LogKind::Join
            && !logged.row.ingress.as_ref().is_some_and(|from| self.room.federation.has_uplink_to(from));
        for peer in self.room.federation.live_peers(None, &self.room.delivery) {
            self.send_live_row(&peer, logged);
        }
        if let (Payload::Leave(leave), Some(user)) = (&logged.payload, &logged.row.jid)
            && !leave.others_stay
        {
            let others =
                self.room.federation.peerings_mut().filter(|(peer, _)| logged.row.ingress.as_ref() != Some(*peer));
            others.for_each(|(_, peering)| peering.queue_leave_if_missed(user, &Nick::from(&*logged.row.nick)));
        }
        if matches!(logged.row.kind, LogKind::Join | LogKind::Leave) {
            self.room.sender().presence().schedule_totals();
        }
        if may_need_uplink {
            if logged.row.ingress.is_none() {
                self.room.joins().retry_rejected_uplinks();
            }
            self.room.joins().select_uplink();
        }
    }

    pub(super) fn send_row_to_peer(&mut self, peer: &BareJid, logged: &Arc<DecodedRow>) {
        let row = &logged.row;
        if self.room.federation.peer_already_has(peer, logged) {
            return;
        }
        match (&logged.payload, &row.jid) {
            (Payload::Message(message), _) => self.sender().send_message_to_peer(peer, logged, message, false),
            (Payload::Turn(turn), _) => {
                self.sender().introduce_early_author(peer, turn.seq);
                self.sender().send_turn(peer, logged, turn);
            }
            (Payload::Leave(Leave { unlisting: Some(unlisting), .. }), _) => {
                self.room.sender().presence().send_unlisting(peer, logged, *unlisting);
            }
            (Payload::Role(change), _) if change.disappears && self.room.info.conceals_hidden_occupants() => {
                self.sender().send_leave_to_peer(peer, logged, &Leave::default());
            }
            (payload, _) if payload.is_hidden() && self.room.info.conceals_hidden_occupants() => {}
            (Payload::Join(_) | Payload::Leave(_) | Payload::Nick(_) | Payload::Role(_), Some(user))
                if self.room.federation.withholds(peer, user) => {}
            (Payload::Join(join), Some(user)) if !join.again => {
                self.sender().send_presence_to_peer(peer, logged, user, &row.nick, &join.presence, None);
            }
            (Payload::Leave(leave), _) if leave.others_stay => self.sender().send_session_leave(peer, logged, leave),
            (Payload::Leave(leave), _) => self.sender().send_leave_to_peer(peer, logged, leave),
            (Payload::Nick(change), _) => self.send_nick_change_to_peer(peer, logged, change),
            (Payload::Role(change), Some(user)) => {
                let presence = self.room.occupants.get(&row.nick).map_or_default(|o| o.presence.clone());
                self.sender().send_presence_to_peer(peer, logged, user, &row.nick, presence.bytes(), Some(change));
            }
            _ => {}
        }
    }

    /// Sends a nickname change, which is one log entry but two presences. The first presence gets the entry's id
    /// followed by a dash, so that the peer detects the loss of either one.
    fn send_nick_change_to_peer(&mut self, peer: &BareJid, logged: &DecodedRow, change: &NickChange) {
        let Some(user) = logged.row.jid.clone() else { return };
        let id = self.room.info.position_id(&logged.row);
        let fmuc = self.sender().add_sequence_ids(peer, logged, &format!("{id}-"), wire::user_element(&user));
        let item = Item {
            affiliation: change.affiliation,
            role: change.role,
            jid: Some(&user),
            nick: Some(&change.new),
            ..Item::default()
        };
        let x = El::ns("x", ns::MUC_USER)
            .child(item.to_element(self.room.info.is_non_anonymous()))
            .child(El::new("status").attr("code", "303"));
        let old = &logged.row.nick;
        let bytes = StanzaWriter::new(PresenceType::Unavailable)
            .from(self.room.info.occupant_jid(old))
            .el(fmuc)
            .el(x)
            .finish()
            .to(&peer_occupant_jid(peer, old));
        self.room.outbox.send_to_peer(peer, bytes);
        self.sender().send_presence_to_peer(peer, logged, &user, &change.new, &change.presence, None);
        let others = self.room.occupants.iter().filter(|occupant| occupant.peer() != Some(peer));
        if self.topology().is_openfire(peer) && self.topology().is_uplink_or_candidate(peer) && others.count() == 1 {
            if let Some(peering) = self.room.federation.peering_mut(peer) {
                peering.record_join(Some((user, Nick::from(&*change.new))));
            }
            self.room.joins().drive_peering(peer, Event::SoleOccupantRenamed);
        }
    }
}

impl SequenceSender<'_> {
    /// Called when one client (session) of an occupant leaves and the occupant's other clients stay. Peers know an
    /// occupant only by the JID of its first session, so they are notified only if that session has left. They then get
    /// an unavailable presence for the old JID and a join for the next session's JID. The former names the next
    /// session, so that a Warren peer does not show the occupant as leaving.
    fn send_session_leave(&mut self, peer: &BareJid, logged: &DecodedRow, leave: &Leave) {
        let (row, nick) = (&logged.row, &logged.row.nick);
        let Some(old) = row.jid.clone() else { return };
        // In a catch-up, the nickname may belong to an occupant who has joined since.
        let is_same =
            |occupant: &&Occupant| occupant.peer() == row.ingress.as_ref() && occupant.first_join_seq < row.seq;
        let first = self.room.occupants.get(nick).filter(is_same);
        if first.is_some_and(|o| o.sessions[0].join_seq == o.first_join_seq) {
            return;
        }
        let Some((new, presence)) = first.map(|o| (o.sessions[0].jid.clone(), o.presence.clone())) else {
            return self.send_leave_to_peer(peer, logged, leave);
        };
        let id = self.room.info.position_id(row);
        let mut fmuc = wire::user_element(&old);
        if self.room.federation.is_warren(peer) {
            fmuc = fmuc.child(El::ns("successor", ns::WARREN_FMUC).text(new.as_str()));
        }
        let fmuc = self.add_sequence_ids(peer, logged, &format!("{id}-"), fmuc);
        self.room.federation.record_unlisted(peer, &old);
        let bytes = render::leave(self.room.info, peer, nick, &old, leave, fmuc);
        self.room.outbox.send_to_peer(peer, bytes);
        self.send_presence_to_peer(peer, logged, &new, nick, presence.bytes(), None);
    }

    /// Adds the stanza's sequence id, its predecessor's id and an acknowledgement to `fmuc`, and records the stanza as
    /// sent. For a peer without Warren's extensions, returns `fmuc` unchanged.
    pub(in crate::federation) fn add_sequence_ids(
        &mut self,
        peer: &BareJid,
        logged: &DecodedRow,
        id: &str,
        fmuc: El,
    ) -> El {
        let sent_at = matches!(logged.row.kind, LogKind::Message | LogKind::Subject).then_some(logged.row.sent_at);
        self.sequence(peer, logged.row.seq, id, sent_at, fmuc)
    }

    /// Like [`Self::add_sequence_ids`], for a stanza that an acknowledgement of the position `seq` confirms.
    pub(in crate::federation) fn sequence(
        &mut self,
        peer: &BareJid,
        seq: Seq,
        id: &str,
        sent_at: Option<UnixMs>,
        fmuc: El,
    ) -> El {
        let Some((p, h)) = self.room.federation.peering_mut(peer).and_then(|peering| peering.advance_sequence(id))
        else {
            return fmuc;
        };
        let s = self.room.status().ack_element(peer).attr_opt("p", p).attr_opt("h", h);
        let s = s.attr_opt("t", sent_at.map(|at| at.to_string()));
        let fmuc = fmuc.child(wire::session_element(self.room.info.instance(), Some(id))).child(s);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.record_sent(seq, self.now.mono);
        }
        fmuc
    }

    /// Asks for the permit that an entry needs. Without one, the entry does not count as delivered to the peer.
    pub(super) fn permit<'a>(&mut self, peer: &'a BareJid, logged: &'a DecodedRow) -> Option<Permit<'a, DecodedRow>> {
        let permit = self.room.permits().for_row(peer, logged);
        if permit.is_none() {
            self.room.peer_features.status.on_omitted(peer, logged.row.seq);
        }
        permit
    }

    /// Sends a logged message to the peer room's bare JID (XEP-0289 listing 6). `turn` is the message's place in the
    /// sequence, and `extension` goes into `<fmuc/>`.
    pub(super) fn send_whole_message(
        &mut self,
        permit: &Permit<'_, DecodedRow>,
        (epoch, turn): (Epoch, Seq),
        delayed: bool,
        extension: Option<El>,
    ) {
        let peer = permit.peer();
        let logged = permit.item();
        let row = &logged.row;
        let Payload::Message(message) = &logged.payload else { return };
        // Retracted messages are not sent. A message from the room itself (one without a nickname) is sent only if it
        // is a subject or a moderation notice. Only Warren peers get moderation notices, because other software would
        // mistake them for a user's message.
        let is_federated = row.kind == LogKind::Subject || !row.nick.is_empty() || {
            let warren = self.room.federation.is_warren(peer);
            warren && Content::parse(&message.content).is_ok_and(|content| Moderation::parse(&content).is_some())
        };
        if message.retracted.is_some() {
            return self.room.peer_features.status.on_omitted(peer, turn);
        }
        if !is_federated {
            return self.room.resumption().send_gap_report(peer, logged, message);
        }
        let user = render::author_jid(self.room.info, self.room.occupants, logged);
        let mut fmuc = match &user {
            Some(user) => wire::user_element(user),
            None => wire::user_element(&Jid::from(self.room.info.jid().clone())),
        };
        if delayed
            && self.room.federation.peering(peer).is_some_and(Peering::wants_full_archive)
            && turn <= self.room.log.position_before_history(self.room.info, self.now)
        {
            fmuc = fmuc.child(El::ns("past", ns::WARREN_FMUC));
        }
        // A peer takes the author of an undelayed message for an occupant, which a webhook is not.
        let delayed = delayed || user.as_ref().is_some_and(|user| webhook::is_webhook(self.room.occupants, user));
        if !delayed && let Some(author) = &user {
            self.room.presence().introduce_author(peer, &row.nick, author, message);
        }
        let id = self.room.info.keys().encode(epoch, turn);
        let fmuc = fmuc.children(self.room.offers().require_offer(peer)).children(self.ended_element(peer, logged));
        let fmuc = self.sequence(peer, turn, &id, Some(row.sent_at), fmuc).children(extension);
        let bytes = render::message(self.topology(), self.room.outbox.now().wall, permit, message, fmuc, delayed);
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Sends the subject, which marks the end of the response to a peer's join (XEP-0289 listing 4). Sends an empty
    /// subject if none is set.
    pub(in crate::federation) fn send_subject_to_peer(&mut self, peer: &BareJid) {
        if self.topology().is_openfire(peer) {
            return self.send_subject_to_openfire(peer);
        }
        let subject = self.room.log.subject().cloned();
        let id = self.room.info.keys().encode(self.room.info.epoch(), self.room.log.head());
        let permit = subject.as_deref().and_then(|logged| self.room.permits().for_row(peer, logged));
        let user = permit.as_ref().and_then(|it| render::author_jid(self.room.info, self.room.occupants, it.item()));
        let fmuc = wire::user_element(&user.unwrap_or_else(|| Jid::from(self.room.info.jid().clone())));
        let fmuc = fmuc.children(self.room.offers().require_offer(peer));
        let fmuc = self.sequence(peer, self.room.log.head(), &id, None, fmuc);
        let current = permit.as_ref().map(|permit| (permit, &permit.item().payload));
        let bytes = if let Some((permit, Payload::Message(message))) = current {
            render::message(self.topology(), self.room.outbox.now().wall, permit, message, fmuc, true)
        } else {
            let none = StanzaWriter::new(MessageType::Groupchat).from(self.room.info.jid().as_str());
            none.el(El::new("subject")).el(fmuc).finish().to(&Jid::from(peer.clone()))
        };
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Sends the subject to Openfire, with the room itself as the sender. Openfire accepts such a subject only as the
    /// end of the response to its join, and drops it at any other time.
    fn send_subject_to_openfire(&mut self, peer: &BareJid) {
        let permit = self.room.log.subject().and_then(|logged| self.room.permits().for_row(peer, logged));
        let text = match permit.map(|permit| &permit.item().payload) {
            Some(Payload::Message(message)) => Content::parse(&message.content).ok(),
            _ => None,
        };
        let text = text.and_then(|content| content.find("subject", ns::CLIENT).map(|subject| subject.text()));
        let bytes = StanzaWriter::new(MessageType::Groupchat)
            .from(self.room.info.jid().as_str())
            .el(El::new("subject").text(&text.unwrap_or_default()))
            .el(wire::user_element(&Jid::from(self.room.info.jid().clone())))
            .finish()
            .to(&Jid::from(peer.clone()));
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Sends an occupant's join (XEP-0289 listing 8) or, with `change`, a change of role or affiliation.
    fn send_presence_to_peer(
        &mut self,
        peer: &BareJid,
        logged: &DecodedRow,
        user: &Jid,
        nick: &str,
        content: &[u8],
        change: Option<&RoleChange>,
    ) {
        let id = self.room.info.position_id(&logged.row);
        self.room.federation.record_listed(peer, user);
        let relayed = self.room.occupants.get(nick).is_some_and(|occupant| !occupant.is_local());
        let about = self.room.federation.user_element_for_peer(peer, user, relayed);
        let fmuc = self.add_sequence_ids(peer, logged, &id, about);
        let content = if self.room.info.has_slow_link(peer) { &[] } else { content };
        let is_join = change.is_none() && self.topology().is_uplink_or_candidate(peer);
        let options =
            PresenceOptions { is_join, is_listed: self.room.presence().share_listing(peer, user, nick), change };
        let bytes = render::presence(self.room.view(), nick, content, fmuc, options, &peer_occupant_jid(peer, nick));
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Sends an occupant's leave (XEP-0289 listing 9), with the actor and reason if the occupant was removed.
    fn send_leave_to_peer(&mut self, peer: &BareJid, logged: &DecodedRow, leave: &Leave) {
        let Some(user) = logged.row.jid.clone() else { return };
        let id = self.room.info.position_id(&logged.row);
        let about = self.room.federation.user_element_for_peer(peer, &user, logged.row.ingress.is_some());
        let fmuc = self.add_sequence_ids(peer, logged, &id, about);
        self.room.federation.record_unlisted(peer, &user);
        let bytes = render::leave(self.room.info, peer, &logged.row.nick, &user, leave, fmuc);
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Announces a current occupant to the peer, for example in the occupant list that the rooms exchange after a join.
    /// The presence is not a log entry, so it has no sequence id. With `as_join`, it has the form that an upstream room
    /// expects: a MUC join addressed to the occupant's nickname in that room.
    pub(in crate::federation) fn announce_occupant(&mut self, peer: &BareJid, nick: &str, as_join: bool) {
        self.announce_occupant_or_echo(peer, nick, as_join, false);
    }

    /// Like [`Self::announce_occupant`], but adds `<echo/>` if `echo` is set.
    ///
    /// When a peer joins on behalf of one of its users, this room's response repeats that user's presence (XEP-0289
    /// listing 4). `<echo/>` marks the presence as a repetition. The user may have left the peer room in the meantime.
    /// Without the mark, the peer would then add the user back, as if the user had joined on this site.
    pub(in crate::federation) fn announce_occupant_or_echo(
        &mut self,
        peer: &BareJid,
        nick: &str,
        as_join: bool,
        echo: bool,
    ) {
        let Some(occupant) = self.room.occupants.get(nick) else { return };
        let user = occupant.sessions[0].jid.clone();
        let content = render::presence_content(self.room.info, peer, &occupant.presence);
        let about = if echo {
            self.room
                .presence()
                .add_occupant_sketch(peer, wire::user_element(&user).child(El::ns("echo", ns::WARREN_FMUC)))
        } else {
            self.room.federation.record_listed(peer, &user);
            self.room.federation.user_element_for_peer(peer, &user, !occupant.is_local())
        };
        let options = PresenceOptions {
            is_join: as_join,
            is_listed: !echo && self.room.presence().share_listing(peer, &user, nick),
            change: None,
        };
        let to = if as_join { peer_occupant_jid(peer, nick) } else { Jid::from(peer.clone()) };
        let bytes = render::presence(self.room.view(), nick, content.bytes(), about, options, &to);
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Tells the peer that an occupant has left, although the occupant stays in this room. The presence is not a log
    /// entry, so it has no sequence id.
    pub(in crate::federation) fn announce_leave(&mut self, peer: &BareJid, nick: &str) {
        let Some(user) = self.room.occupants.get(nick).map(|occupant| occupant.sessions[0].jid.clone()) else { return };
        let bytes = render::leave(self.room.info, peer, nick, &user, &Leave::default(), wire::user_element(&user));
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Sends an occupant's show, status and capabilities to the peers. These changes are not in the room log, so they
    /// have no sequence id and are not resent.
    pub(crate) fn federate_presence(&mut self, nick: &str) {
        let Some(occupant) = self.room.occupants.get(nick).filter(|it| !self.room.info.conceals(it)) else { return };
        let (from, user, content) =
            (occupant.peer().cloned(), occupant.sessions[0].jid.clone(), occupant.presence.clone());
        for peer in self.room.federation.live_peers(from.as_ref(), self.room.delivery) {
            if self.room.info.has_slow_link(&peer) || self.room.federation.withholds(&peer, &user) {
                continue;
            }
            let about = self.room.federation.user_element_for_peer(&peer, &user, from.is_some());
            let bytes = render::presence(
                self.room.view(),
                nick,
                content.bytes(),
                about,
                PresenceOptions::default(),
                &peer_occupant_jid(&peer, nick),
            );
            self.room.outbox.send_to_peer(&peer, bytes);
        }
    }

    /// Sends a message that is not stored, such as a typing notification, to the peers. It has no sequence id and is
    /// not resent.
    pub(crate) fn federate_transient_message(
        &mut self,
        nick: &str,
        head: &Head,
        content: &Content,
        from: Option<&BareJid>,
    ) {
        let Some(user) = self.room.occupants.get(nick).map(|occupant| occupant.sessions[0].jid.clone()) else { return };
        // A peer on a low-bandwidth connection gets such a message only if it has a body.
        let has_body = content.has("body", ns::CLIENT);
        for peer in self.room.federation.live_peers(from, self.room.delivery) {
            if has_body {
                self.room.presence().introduce(&peer, nick);
            } else if self.room.info.has_slow_link(&peer) || self.room.federation.withholds(&peer, &user) {
                continue;
            }
            let required = if has_body { self.room.offers().require_offer(&peer) } else { None };
            let bytes = StanzaWriter::new(MessageType::Groupchat)
                .from(self.room.info.occupant_jid(nick))
                .id(head.id.as_deref())
                .lang(head.lang.as_deref())
                .raw(content.bytes())
                .el(wire::user_element(&user).children(required))
                .finish()
                .to(&Jid::from(peer.clone()));
            self.room.outbox.send_to_peer(&peer, bytes);
        }
    }

    /// Sends the peer a stanza that carries only an acknowledgement (`h`). This is needed when there is no other
    /// traffic to carry it.
    pub(in crate::federation) fn send_ack_to_peer(&mut self, peer: &BareJid) {
        let Some(h) = self.room.federation.peering_mut(peer).and_then(Peering::take_ack) else { return };
        let fmuc = wire::control_element().child(self.room.status().ack_element(peer).attr("h", h));
        if self.room.federation.peering(peer).is_some_and(Peering::acks_overtake) {
            self.room.send_priority_control(peer, fmuc);
        } else {
            self.room.send_control(peer, fmuc);
        }
    }
}
