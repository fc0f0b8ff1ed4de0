//! The occupants of a room, their sessions, and the indexes over them.

mod groups;
mod stored;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::{Affiliation, Role, Seq};
use warren_xmpp::Content;
use warren_xmpp::broadcast::SessionId;

use super::{DecodedRow, Nick, RoomInfo};
use crate::confusables::skeletons;
use crate::mention::NameIndex;

/// Where an occupant is connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Home {
    /// The occupant joined this room directly.
    Local,
    /// The occupant joined a federated room on another site (the *peer room*), which relays the occupant's stanzas.
    Peer {
        /// The address of the peer room.
        room: BareJid,
        /// The occupant's nick in the peer room.
        nick: Nick,
        /// The occupant's affiliation in the peer room. It is displayed but grants no rights here (XEP-0289 5.5).
        affiliation: Affiliation,
    },
}

/// One client of an occupant.
#[derive(Clone, Debug)]
pub struct Session {
    /// Identifies the session until the room is unloaded.
    pub id: SessionId,
    /// The client's real full JID.
    pub jid: Jid,
    /// The log position of the session's join.
    pub join_seq: Seq,
    /// The client's latest presence, sanitised.
    pub presence: Content,
    /// Whether stanzas to this client carry their room log position, from which the client can resume after
    /// reconnecting (XEP-0311).
    pub annotated: bool,
    /// Whether the client caches the affiliation list and receives versioned updates (XEP-0463).
    pub caches_affiliations: bool,
    /// Whether the client has asked not to receive the presences of other occupants.
    pub presence_on_request: bool,
}

/// A user in the room under one nick, with all sessions that share the nick.
#[derive(Clone, Debug)]
#[expect(clippy::struct_field_names, reason = "occupant-id is what XEP-0421 calls it")]
pub struct Occupant {
    /// The nick in this room.
    pub nick: Nick,
    /// Current role.
    pub role: Role,
    /// The occupant's clients. Never empty.
    pub sessions: SmallVec<Session, 1>,
    /// Whether the occupant joined this room directly or on another site.
    pub home: Home,
    /// The occupant id (XEP-0421).
    pub occupant_id: Box<str>,
    /// The sanitised presence that other occupants see.
    pub presence: Content,
    /// Whether the occupant's presence is withheld from broadcasts. Change this only with [`Occupants::set_hidden`],
    /// which maintains an index.
    pub hidden: bool,
    /// The room log position of the occupant's latest change. A change of status (such as "away") is not logged, so for
    /// such a change this is the position of the newest row at that time.
    pub seq: Seq,
    /// Whether the occupant's status (such as "away") may differ from the last presence in the room log. Status changes
    /// are not logged. If this is set, the room must resend the current presence after an outage, in addition to the
    /// log.
    pub status_changed: bool,
    /// The room log position at which the occupant's first session joined. [`Occupants`] iterates in this order.
    pub first_join_seq: Seq,
}

impl Occupant {
    /// Records the presence of one client. Returns whether it changed.
    pub fn set_presence(&mut self, client: &Jid, presence: &Content) -> bool {
        let session = self.sessions.iter_mut().find(|session| session.jid == *client);
        session.is_some_and(|session| std::mem::replace(&mut session.presence, presence.clone()) != *presence)
    }

    /// The user's bare JID.
    pub fn bare(&self) -> BareJid {
        self.sessions[0].jid.to_bare()
    }

    /// The federated room through which a remote occupant takes part. `None` for a local occupant.
    pub fn peer(&self) -> Option<&BareJid> {
        match &self.home {
            Home::Local => None,
            Home::Peer { room, .. } => Some(room),
        }
    }

    /// The occupant's nick in the peer room, or the nick in this room for a local occupant.
    pub fn home_nick(&self) -> &Nick {
        match &self.home {
            Home::Local => &self.nick,
            Home::Peer { nick, .. } => nick,
        }
    }

    /// Whether the occupant joined this room directly instead of through a peer.
    pub fn is_local(&self) -> bool {
        self.home == Home::Local
    }

    /// The ids of the occupant's sessions.
    pub fn session_ids(&self) -> SmallVec<SessionId, 2> {
        self.sessions.iter().map(|session| session.id).collect()
    }
}

/// All occupants, indexed by nick and by real JID. Iteration is in join order, so that the same inputs produce the same
/// stanzas in the same order.
#[derive(Clone, Debug, Default)]
pub struct Occupants {
    by_nick: BTreeMap<Nick, Occupant>,
    /// The nicks in join order, keyed by `first_join_seq`.
    order: BTreeMap<Seq, Nick>,
    /// The keys of `order` whose occupants are not hidden.
    visible: BTreeSet<Seq>,
    /// The nicks of each account, local and remote, keyed by bare JID.
    by_account: NickIndex,
    /// The number of occupants who joined here.
    local_len: usize,
    // The nick of each local session. Never iterate over this map, because its order is not reproducible.
    local: HashMap<Jid, Nick>,
    /// The number of local sessions of each domain.
    domains: HashMap<Box<str>, usize>,
    /// The nick of each remote session, grouped by peer room.
    remote: HashMap<BareJid, HashMap<Jid, Nick>>,
    /// The nicks, keyed by their [`skeletons`], for finding lookalike nicks.
    by_skeleton: NickIndex,
    names: NameIndex,
    next_session: u32,
    /// The number of sessions that have [`Session::annotated`] set.
    annotated_sessions: usize,
    /// The number of sessions that have [`Session::presence_on_request`] set.
    on_request_sessions: usize,
    /// Whether a session with [`Session::caches_affiliations`] was loaded from the store.
    restored_caching_session: bool,
}

impl Occupants {
    /// The number of local and remote occupants.
    pub fn len(&self) -> usize {
        self.by_nick.len()
    }

    /// The number of local and remote sessions.
    pub fn session_count(&self) -> usize {
        self.local.len() + self.remote.values().map(HashMap::len).sum::<usize>()
    }

    /// The number of local sessions, plus one for each peer room that has occupants.
    pub fn recipient_count(&self) -> usize {
        self.local.len() + self.remote.len()
    }

    /// Like [`Self::recipient_count`], for a presence.
    pub fn presence_recipient_count(&self) -> usize {
        self.recipient_count() - self.on_request_sessions
    }

    /// The index for finding mentioned nicks.
    pub(crate) fn names(&self) -> &NameIndex {
        &self.names
    }

    /// All occupants, ordered by nick.
    pub fn sorted(&self) -> impl Iterator<Item = &Occupant> {
        self.by_nick.values()
    }

    /// The number of sessions that joined through the federated room `peer`.
    pub fn sessions_of_peer(&self, peer: &BareJid) -> usize {
        self.remote.get(peer).map_or(0, HashMap::len)
    }

    /// Whether the room has no occupants.
    pub fn is_empty(&self) -> bool {
        self.by_nick.is_empty()
    }

    /// All occupants, in join order.
    pub fn iter(&self) -> impl Iterator<Item = &Occupant> {
        self.order.values().filter_map(|nick| self.by_nick.get(nick))
    }

    /// The local occupants, in join order.
    pub fn local(&self) -> impl Iterator<Item = &Occupant> {
        self.iter().filter(|occupant| occupant.is_local()).take(self.local_len)
    }

    /// The number of occupants who joined here.
    pub fn local_len(&self) -> usize {
        self.local_len
    }

    /// The occupants whose presence is broadcast, in join order. This uses an index, so it does not visit hidden
    /// occupants.
    pub fn visible(&self) -> impl Iterator<Item = &Occupant> {
        self.visible.iter().filter_map(|seq| self.by_nick.get(self.order.get(seq)?))
    }

    /// The number of occupants whose presence is broadcast.
    pub fn visible_len(&self) -> usize {
        self.visible.len()
    }

    /// Changes whether the occupant's presence is broadcast.
    pub fn set_hidden(&mut self, nick: &str, hidden: bool) {
        let Some(occupant) = self.by_nick.get_mut(nick) else { return };
        occupant.hidden = hidden;
        if hidden {
            self.visible.remove(&occupant.first_join_seq);
        } else {
            self.visible.insert(occupant.first_join_seq);
        }
    }

    /// The local and remote occupants that belong to an account.
    pub fn of_account(&self, account: &BareJid) -> impl Iterator<Item = &Occupant> {
        self.by_account.get(account.as_str()).iter().filter_map(|nick| self.get(nick))
    }

    /// The clients of an account that joined here.
    pub fn local_clients_of(&self, account: &BareJid) -> impl Iterator<Item = &Jid> {
        let local = self.of_account(account).filter(|occupant| occupant.is_local());
        local.flat_map(|occupant| &occupant.sessions).map(|session| &session.jid)
    }

    /// Whether any occupant joined through a federated room whose address matches `predicate`.
    pub fn any_peer(&self, predicate: impl FnMut(&BareJid) -> bool) -> bool {
        self.remote.keys().any(predicate)
    }

    /// Whether the room has a local occupant.
    pub fn any_local(&self) -> bool {
        !self.local.is_empty()
    }

    /// Whether a local occupant belongs to the domain.
    pub fn any_from(&self, domain: &str) -> bool {
        self.domains.contains_key(domain)
    }

    /// The occupants who joined through the federated room `peer`, in join order.
    pub fn of_peer<'a>(&'a self, peer: &BareJid) -> impl Iterator<Item = &'a Occupant> {
        let nicks = self.remote.get(peer).into_iter().flat_map(HashMap::values);
        let occupants = nicks.filter_map(|nick| self.get(nick)).map(|occupant| (occupant.first_join_seq, occupant));
        occupants.collect::<BTreeMap<_, _>>().into_values()
    }

    /// Whether any occupant joined through the federated room `peer`.
    pub fn any_of_peer(&self, peer: &BareJid) -> bool {
        self.remote.contains_key(peer)
    }

    /// The occupant with exactly this nick.
    pub fn get(&self, nick: &str) -> Option<&Occupant> {
        self.by_nick.get(nick)
    }

    /// The occupants whose nick equals `nick` or is confusable with it. An occupant may be yielded twice.
    pub fn confusable_with(&self, nick: &str) -> impl Iterator<Item = &Occupant> {
        skeletons(nick)
            .into_iter()
            .flat_map(|skeleton| self.by_skeleton.get(&skeleton))
            .filter_map(|nick| self.get(nick))
    }

    /// Mutable access to an occupant. The caller must not change the fields that the indexes depend on, such as `nick`,
    /// `hidden`, `home` and the set of sessions.
    pub fn get_mut(&mut self, nick: &str) -> Option<&mut Occupant> {
        self.by_nick.get_mut(nick)
    }

    /// The local occupant that has a session with this full JID.
    pub fn by_jid(&self, jid: &Jid) -> Option<&Occupant> {
        self.by_nick.get(self.local.get(jid)?)
    }

    /// The log position at which the local session with this full JID joined.
    pub fn join_seq(&self, jid: &Jid) -> Option<Seq> {
        self.by_jid(jid)?.sessions.iter().find(|session| session.jid == *jid).map(|session| session.join_seq)
    }

    /// The nick of the local session with this full JID.
    pub fn nick_of(&self, jid: &Jid) -> Option<&Nick> {
        self.local.get(jid)
    }

    /// The remote occupant that `peer` announced with this full JID.
    pub fn by_peer_jid(&self, peer: &BareJid, jid: &Jid) -> Option<&Occupant> {
        self.by_nick.get(self.remote.get(peer)?.get(jid)?)
    }

    /// The remote occupant that has this nick in the room `peer`.
    pub fn by_peer_nick(&self, peer: &BareJid, peer_nick: &str) -> Option<&Occupant> {
        let matches = |occupant: &&Occupant| occupant.peer() == Some(peer) && **occupant.home_nick() == *peer_nick;
        // Only an occupant with an alias needs the scan.
        self.get(peer_nick).filter(matches).or_else(|| self.of_peer(peer).find(matches))
    }

    /// Adds a session. If the nick is unused, `new_occupant` creates its occupant.
    pub fn add(&mut self, nick: &Nick, jid: &Jid, join_seq: Seq, new_occupant: impl FnOnce() -> Occupant) -> SessionId {
        let id = SessionId(self.next_session);
        self.next_session += 1;
        let occupant = self.by_nick.entry(nick.clone()).or_insert_with(new_occupant);
        if occupant.sessions.is_empty() {
            occupant.first_join_seq = join_seq;
            self.order.insert(join_seq, nick.clone());
            self.by_skeleton.insert(skeletons(nick), nick);
            self.names.insert(nick);
            self.by_account.insert([account_key(jid)], nick);
            self.local_len += usize::from(occupant.is_local());
            if !occupant.hidden {
                self.visible.insert(join_seq);
            }
        }
        let presence = occupant.presence.clone();
        occupant.sessions.push(Session {
            id,
            jid: jid.clone(),
            join_seq,
            presence,
            annotated: false,
            caches_affiliations: false,
            presence_on_request: false,
        });
        match &occupant.home {
            Home::Local => {
                if self.local.insert(jid.clone(), nick.clone()).is_none() {
                    *self.domains.entry(jid.domain().as_str().into()).or_default() += 1;
                }
            }
            Home::Peer { room, .. } => {
                self.remote.entry(room.clone()).or_default().insert(jid.clone(), nick.clone());
            }
        }
        id
    }

    /// Whether any session has asked for stanzas to carry their room log position (XEP-0311).
    pub fn any_annotated(&self) -> bool {
        self.annotated_sessions > 0
    }

    /// Sets whether stanzas to a local client carry their room log position (XEP-0311). Returns whether the setting
    /// changed.
    pub fn set_annotated(&mut self, jid: &Jid, annotated: bool) -> bool {
        let occupant = self.local.get(jid).and_then(|nick| self.by_nick.get_mut(nick));
        let session = occupant.and_then(|occupant| occupant.sessions.iter_mut().find(|session| session.jid == *jid));
        let Some(session) = session.filter(|session| session.annotated != annotated) else { return false };
        session.annotated = annotated;
        if annotated {
            self.annotated_sessions += 1;
        } else {
            self.annotated_sessions -= 1;
        }
        true
    }

    /// Sets [`Session::presence_on_request`] for a local client. Returns whether the setting changed.
    pub fn set_presence_on_request(&mut self, jid: &Jid, on_request: bool) -> bool {
        let occupant = self.local.get(jid).and_then(|nick| self.by_nick.get_mut(nick));
        let session = occupant.and_then(|occupant| occupant.sessions.iter_mut().find(|session| session.jid == *jid));
        let Some(session) = session else { return false };
        let previous = std::mem::replace(&mut session.presence_on_request, on_request);
        self.on_request_sessions = self.on_request_sessions + usize::from(on_request) - usize::from(previous);
        previous != on_request
    }

    /// Removes a session, and also the occupant if that was its last session.
    pub fn remove(&mut self, nick: &str, jid: &Jid) -> Option<Session> {
        let occupant = self.by_nick.get_mut(nick)?;
        let at = occupant.sessions.iter().position(|session| &session.jid == jid)?;
        let session = occupant.sessions.remove(at);
        occupant.sessions.shrink_to_fit();
        self.annotated_sessions -= usize::from(session.annotated);
        self.on_request_sessions -= usize::from(session.presence_on_request);
        match &occupant.home {
            Home::Local => {
                let domain = jid.domain().as_str();
                if self.local.remove(jid).is_some()
                    && let Some(count) = self.domains.get_mut(domain)
                {
                    *count -= 1;
                    if *count == 0 {
                        self.domains.remove(domain);
                    }
                }
            }
            Home::Peer { room, .. } => {
                remove_remote_session(&mut self.remote, room, jid);
            }
        }
        if occupant.sessions.is_empty() {
            self.order.remove(&occupant.first_join_seq);
            self.visible.remove(&occupant.first_join_seq);
            self.local_len -= usize::from(occupant.is_local());
            self.by_nick.remove(nick);
            self.by_skeleton.remove(skeletons(nick), nick);
            self.names.remove(nick);
            self.by_account.remove([account_key(jid)], nick);
        }
        Some(session)
    }

    /// Reassigns a remote occupant to the room `peer`, where its nick is `peer_nick`.
    pub fn move_to_peer(&mut self, nick: &str, peer: &BareJid, peer_nick: &str) {
        let Some(occupant) = self.by_nick.get_mut(nick) else { return };
        let Home::Peer { room, nick: current_nick, .. } = &mut occupant.home else { return };
        let old = std::mem::replace(room, peer.clone());
        *current_nick = peer_nick.into();
        for session in &occupant.sessions {
            remove_remote_session(&mut self.remote, &old, &session.jid);
            self.remote.entry(peer.clone()).or_default().insert(session.jid.clone(), occupant.nick.clone());
        }
    }

    /// Moves an occupant with all its sessions to another nick, which must be free.
    pub fn rename(&mut self, old: &str, new: &Nick) {
        let Some(mut occupant) = self.by_nick.remove(old) else { return };
        occupant.nick = new.clone();
        self.order.insert(occupant.first_join_seq, new.clone());
        self.by_skeleton.remove(skeletons(old), old);
        self.by_skeleton.insert(skeletons(new), new);
        self.names.remove(old);
        self.names.insert(new);
        let account = account_key(&occupant.sessions[0].jid);
        self.by_account.remove([account.clone()], old);
        self.by_account.insert([account], new);
        for session in &occupant.sessions {
            match &occupant.home {
                Home::Local => self.local.insert(session.jid.clone(), new.clone()),
                Home::Peer { room, .. } => {
                    self.remote.entry(room.clone()).or_default().insert(session.jid.clone(), new.clone())
                }
            };
        }
        self.by_nick.insert(new.clone(), occupant);
    }

    /// Whether the nick belongs to an occupant whose presence is broadcast.
    pub(crate) fn is_visible(&self, nick: &str) -> bool {
        self.get(nick).is_some_and(|occupant| !occupant.hidden)
    }

    /// The nicks of all occupants who joined through the federated room `peer`.
    pub(crate) fn nicks_of_peer(&self, peer: &BareJid) -> BTreeSet<Nick> {
        self.of_peer(peer).map(|occupant| occupant.nick.clone()).collect()
    }

    /// The occupant id (XEP-0421) of the user that a room log row refers to, or an empty string if the row has no JID.
    pub(crate) fn id_of_author(&self, logged: &DecodedRow, info: &RoomInfo) -> Cow<'_, str> {
        let (row, peer) = (&logged.row, logged.author_peer(info.jid()));
        let present = self.get(&row.nick).filter(|occupant| {
            occupant.peer() == peer
                && row.jid.as_ref().is_some_and(|jid| occupant.sessions.iter().any(|s| &s.jid == jid))
        });
        match (present, &row.jid) {
            (Some(occupant), _) => Cow::Borrowed(&*occupant.occupant_id),
            (None, Some(jid)) => Cow::Owned(info.keys().occupant_id_via(&jid.to_bare(), peer).into()),
            (None, None) => Cow::Borrowed(""),
        }
    }
}

fn remove_remote_session(remote: &mut HashMap<BareJid, HashMap<Jid, Nick>>, peer: &BareJid, jid: &Jid) {
    if let Some(sessions) = remote.get_mut(peer) {
        sessions.remove(jid);
        if sessions.is_empty() {
            remote.remove(peer);
        }
    }
}

fn account_key(client: &Jid) -> Box<str> {
    client.to_bare().into_inner().into()
}

/// A multimap from a string to a few nicks.
#[derive(Clone, Debug, Default)]
struct NickIndex(HashMap<Box<str>, SmallVec<Nick, 1>>);

impl NickIndex {
    fn get(&self, key: &str) -> &[Nick] {
        self.0.get(key).map_or(&[], SmallVec::as_slice)
    }

    fn insert(&mut self, keys: impl IntoIterator<Item = Box<str>>, nick: &Nick) {
        for key in keys {
            let nicks = self.0.entry(key).or_default();
            if !nicks.contains(nick) {
                nicks.push(nick.clone());
            }
        }
    }

    fn remove(&mut self, keys: impl IntoIterator<Item = Box<str>>, nick: &str) {
        for key in keys {
            if let Some(nicks) = self.0.get_mut(&key) {
                nicks.retain(|other| **other != *nick);
                if nicks.is_empty() {
                    self.0.remove(&key);
                }
            }
        }
    }
}
