//! Writes sessions to the store, and restores them when a room is loaded.

use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::{OccupantRow, Row, Seq};
use warren_xmpp::{Content, El, ns};

use super::{Home, Occupant, Occupants, Session};
use crate::io::Effect;
use crate::state::{Nick, Outbox, RoomInfo, RoomLog};

impl Occupants {
    /// Stores a change of an occupant's presence. The change is not added to the room log. It is written within a
    /// second, and no output waits for the write.
    pub(crate) fn persist_presence_change(&mut self, nick: &str, log: &RoomLog, outbox: &mut Outbox) {
        let Some(occupant) = self.get_mut(nick) else { return };
        occupant.seq = log.head();
        occupant.status_changed = true;
        let row = |session: &Session| Row::Presence {
            jid: session.jid.clone(),
            nick: Box::from(nick),
            presence: presence_to_store(occupant, session),
        };
        for session in &occupant.sessions {
            outbox.push(Effect::Lazy(row(session)));
        }
    }

    /// Adds a stored session. `head` is the position of the newest log row.
    pub(crate) fn restore_session(&mut self, row: OccupantRow, head: Seq, info: &RoomInfo) {
        let nick: Nick = row.nick.as_ref().into();
        let stored = presence_from_store(&row, head);
        let occupant_id = info.keys().occupant_id_via(&row.jid.to_bare(), row.peering.as_ref());
        let home = match row.peering {
            None => Home::Local,
            Some(room) => Home::Peer {
                room,
                nick: row.peer_nick.as_deref().unwrap_or(&row.nick).into(),
                affiliation: row.peer_affiliation,
            },
        };
        let new_occupant = || Occupant {
            nick: nick.clone(),
            role: row.role,
            sessions: SmallVec::new(),
            home: home.clone(),
            occupant_id,
            presence: stored.presence.clone(),
            hidden: stored.hidden,
            seq: stored.seq,
            // The store does not record whether the occupant's status changed after the join, so assume a change when
            // in doubt. A wrong guess only makes the room resend one unnecessary presence after an outage.
            status_changed: stored.seq > row.join_seq || !stored.presence.is_empty(),
            first_join_seq: row.join_seq,
        };
        self.add(&nick, &row.jid, row.join_seq, new_occupant);
        self.set_annotated(&row.jid, stored.annotated);
        if home == Home::Local {
            self.set_presence_on_request(&row.jid, stored.on_request);
        }
        self.restored_caching_session |= stored.caches_affiliations;
        let Some(occupant) = self.get_mut(&nick) else { return };
        if let Some(session) = occupant.sessions.last_mut() {
            session.presence = stored.presence.clone();
            session.caches_affiliations = stored.caches_affiliations;
        }
        if stored.shown || occupant.seq < stored.seq {
            occupant.presence = stored.presence;
        }
        occupant.seq = occupant.seq.max(stored.seq);
    }

    /// Whether the room was loaded with a client that caches the affiliation list (XEP-0463).
    pub(crate) fn has_restored_caching_session(&self) -> bool {
        self.restored_caching_session
    }

    /// Writes one session of the occupant `nick` to the store.
    pub(crate) fn persist_session(&self, nick: &str, jid: &Jid, outbox: &mut Outbox) {
        let Some(occupant) = self.get(nick) else { return };
        let Some(session) = occupant.sessions.iter().find(|session| &session.jid == jid) else { return };
        let row = occupant_row(occupant, session);
        outbox.persist(Row::Occupant(row));
    }

    /// Writes all sessions of the occupant `nick` to the store.
    pub(crate) fn persist(&self, nick: &str, outbox: &mut Outbox) {
        let Some(occupant) = self.get(nick) else { return };
        for session in &occupant.sessions {
            outbox.persist(Row::Occupant(occupant_row(occupant, session)));
        }
    }
}

fn occupant_row(occupant: &Occupant, session: &Session) -> OccupantRow {
    let (peering, peer_nick, peer_affiliation): (Option<BareJid>, _, _) = match &occupant.home {
        Home::Local => (None, None, warren_model::Affiliation::None),
        Home::Peer { room, nick, affiliation } => {
            (Some(room.clone()), (**nick != *occupant.nick).then(|| Box::from(&**nick)), *affiliation)
        }
    };
    OccupantRow {
        jid: session.jid.clone(),
        nick: Box::from(&*occupant.nick),
        role: occupant.role,
        peering,
        peer_nick,
        peer_affiliation,
        join_seq: session.join_seq,
        seq: occupant.seq,
        presence: presence_to_store(occupant, session),
    }
}

/// Serialises a session's presence for the store, and adds a `<presence-session/>` child. That child's attributes hold
/// the session's flags. Its `id` attribute holds the room log position at which the occupant last changed. The position
/// cannot be derived from the log, because status changes are not logged.
fn presence_to_store(occupant: &Occupant, session: &Session) -> Vec<u8> {
    let note = El::ns("presence-session", ns::PRESENCE_SESSION).attr("id", occupant.seq.0.to_string());
    let note = note.attr_opt("type", session.annotated.then_some("resume"));
    let note = note.attr_opt("lists", session.caches_affiliations.then_some("true"));
    let note = note.attr_opt("on-request", session.presence_on_request.then_some("true"));
    let note = note.attr_opt("hidden", occupant.hidden.then_some("true"));
    // Marks the session whose presence the other occupants see.
    let note = note.attr_opt("shown", (session.presence == occupant.presence).then_some("true"));
    let presence = if occupant.is_local() { &session.presence } else { &occupant.presence };
    presence.clone().with(note).bytes().to_vec()
}

/// The decoded output of [`presence_to_store`].
#[expect(clippy::struct_excessive_bools, reason = "the flags mirror independent XML attributes")]
struct StoredPresence {
    presence: Content,
    seq: Seq,
    annotated: bool,
    hidden: bool,
    caches_affiliations: bool,
    shown: bool,
    on_request: bool,
}

fn presence_from_store(row: &OccupantRow, head: Seq) -> StoredPresence {
    let presence = Content::parse(&row.presence).unwrap_or_default();
    let note = presence.find("presence-session", ns::PRESENCE_SESSION);
    let changed = note.as_ref().and_then(|note| note.attr("id")?.parse().ok()).map_or(row.seq, Seq);
    // The stored position can exceed `head`, the newest position in the room log, if the log row that it refers to was
    // never committed.
    let seq = changed.max(row.seq).min(head);
    let has_attr = |name: &str| note.as_ref().is_some_and(|note| note.attr(name).is_some());
    let (annotated, hidden, caches_affiliations, shown) =
        (has_attr("type"), has_attr("hidden"), has_attr("lists"), has_attr("shown"));
    StoredPresence {
        seq,
        annotated,
        hidden,
        caches_affiliations,
        shown,
        on_request: has_attr("on-request"),
        presence: presence.filter(|child| child.ns != ns::PRESENCE_SESSION),
    }
}
