//! The room itself: its state and where each input goes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{
    Affiliation, AffiliationRow, Answer, Direction, Epoch, Generation, Now, PeeringStatus, Role, RoomConfig, RoomId,
    RoomInstance, RoomRow, Seq, UnixMs,
};
use warren_xmpp::broadcast::{Audience, Output, PathState};
use warren_xmpp::{Condition, ErrorType, Stanza};

use crate::catchup::{Catchups, Target};
use crate::feature;
use crate::feature::affiliation::wildcard_ban;
use crate::fmuc::{Peering, Seen, Waiting};
use crate::history::History;
use crate::ids::Keys;
use crate::invariants;
use crate::io::{Effect, Input, Site};
use crate::log::Logged;
use crate::reading::Reading;
use crate::state::{Nick, Occupants};

/// Rules that the simulator switches off to prove that it would notice. Never set elsewhere.
#[expect(clippy::struct_excessive_bools, reason = "each is a switch of its own")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Breakage {
    /// A message from a peer is taken in although its id is known.
    pub dedup_off: bool,
    /// A replay leaves out join rows.
    pub join_not_replayed: bool,
    /// Messages are logged under the nick of whoever has been here longest.
    pub wrong_nick: bool,
    /// A ban is not written to the store.
    pub ban_not_stored: bool,
}

/// A private message that was sent on, so that its bounce is not taken for that of a reflected message.
#[derive(Clone, Debug)]
pub(crate) struct SentPrivate {
    pub to: Jid,
    pub id: Box<str>,
    pub author: Jid,
    pub author_nick: Nick,
}

/// One room.
#[derive(Debug)]
pub struct Room {
    pub(crate) row: RoomRow,
    pub(crate) jid: BareJid,
    pub(crate) instance: RoomInstance,
    pub(crate) keys: Keys,
    pub(crate) config: Arc<RoomConfig>,
    pub(crate) site: Arc<Site>,
    pub(crate) epoch: Epoch,
    pub(crate) now: Now,
    /// Newest archive time given out.
    pub(crate) last_at: UnixMs,
    /// Newest log position given out.
    pub(crate) head: Seq,
    /// Position of the newest row when the room was loaded: later ones are of our own epoch.
    pub(crate) loaded_head: Seq,
    pub(crate) occupants: Occupants,
    pub(crate) affiliations: BTreeMap<BareJid, AffiliationRow>,
    /// Whose nicks those are that look so.
    pub(crate) reserved: BTreeMap<Box<str>, BareJid>,
    pub(crate) subject: Option<Arc<Logged>>,
    pub(crate) vcard: feature::vcard::Vcard,
    pub(crate) history: History,
    pub(crate) join_rate: feature::join_rate::JoinRate,
    pub(crate) reading: Reading,
    pub(crate) returning: feature::fast_reconnect::Returning,
    pub(crate) versions: feature::affiliation_versions::Versions,
    pub(crate) news: feature::news::News,
    pub(crate) activity: feature::activity::Activity,
    pub(crate) archive: feature::archive::Archive,
    pub(crate) retractions: feature::retract::Retractions,
    pub(crate) nicks: feature::nick::NickRate,
    pub(crate) notifications: feature::notify::Notifications,
    pub(crate) peerings: BTreeMap<BareJid, Peering>,
    /// Foreign ids that are in the log.
    pub(crate) seen: Seen,
    /// What a replica has sent to its primary.
    pub(crate) waiting: Waiting,
    pub(crate) catchups: Catchups,
    /// Paths that are not Up, and since when.
    pub(crate) paths: BTreeMap<Box<str>, (PathState, Duration)>,
    pub(crate) private: VecDeque<SentPrivate>,
    pub(crate) invited: VecDeque<feature::invite::Invited>,
    /// Bytes that it has sent to people, all together, about.
    pub(crate) sent_bytes: usize,
    pub(crate) breakage: Breakage,
    pub(crate) check: bool,
    /// The last one who joined here has left, and not since his path was lost.
    pub(crate) may_end: bool,
    /// Until when the room for which this one was made has to answer.
    pub(crate) answer_due: Option<Duration>,
    pub(crate) closed: bool,
    pub(crate) fx: Vec<Effect>,
}

impl Room {
    /// Takes one input and appends what is to be done about it.
    pub fn handle(&mut self, input: Input, now: Now, fx: &mut Vec<Effect>) {
        if self.closed {
            return;
        }
        self.now = now;
        let (from, before) = (fx.len(), self.last_at);
        std::mem::swap(&mut self.fx, fx);
        match input {
            Input::Stanza(stanza) => {
                self.stanza(&stanza);
                self.end_if_refused();
                self.end_if_left();
            }
            Input::Config { uid, generation, config } => self.configure(uid, generation, &config),
            Input::Site(site) => {
                let maintenance = site.maintenance_until != self.site.maintenance_until;
                self.site = site;
                if maintenance {
                    self.announce_maintenance();
                }
                self.trim_history();
                self.fmuc_policy_changed();
                self.review_all_from_afar();
                self.end_if_refused();
            }
            Input::Path { remote, state } => {
                self.path(&remote, state);
                self.end_if_refused();
            }
            Input::Replay { remote, after } => self.catch_up(Target::Path(remote), after),
            Input::Answer { read, mut answer } => {
                if !self.archive_read(read, &mut answer)
                    && !self.retraction_read(read, &mut answer)
                    && !self.waiting_read(read, &mut answer)
                    && !self.returning_read(read, &mut answer)
                    && let Answer::Log(rows) = answer
                {
                    self.page(read, rows);
                }
                if self.may_end {
                    self.end_if_left();
                }
            }
            Input::Tick => {
                self.grace_tick();
                self.join_tick();
                self.next_query();
                self.fmuc_tick();
                self.lock_tick();
                self.end_if_refused();
                if self.may_end || self.is_on_demand() {
                    self.end_if_left();
                }
            }
            Input::Destroy => self.destroy(None, None, None),
        }
        if !self.closed {
            self.tell_news();
        }
        std::mem::swap(&mut self.fx, fx);
        let sent = fx[from..].iter().map(|effect| match effect {
            Effect::Out(Output::Broadcast(broadcast)) => {
                // A restricted audience is small, however large the room is.
                let recipients = if broadcast.variants.who == Audience::All { self.sessions() } else { 1 };
                broadcast.variants.plain.len() * recipients
            }
            Effect::Out(Output::Send { bytes, .. }) => bytes.len(),
            _ => 0,
        });
        self.sent_bytes += sent.sum::<usize>();
        if self.check {
            invariants::check(self, before, &fx[from..]);
        }
    }

    /// When [`Input::Tick`] is due, in monotonic time.
    pub fn next_deadline(&self) -> Option<Duration> {
        let waits = [
            self.grace_deadline(),
            self.join_deadline(),
            self.archive_deadline(),
            self.fmuc_deadline(),
            self.lock_deadline(),
            self.answer_due,
        ];
        waits.into_iter().flatten().min()
    }

    /// Whether nothing would be lost by forgetting this room until the next input.
    pub fn is_idle(&self) -> bool {
        self.occupants.is_empty()
            && self.catchups.is_idle()
            && !self.returning.is_reading()
            && self.next_deadline().is_none()
    }

    /// Key in the store.
    pub fn id(&self) -> RoomId {
        self.row.id
    }

    /// Address.
    pub fn jid(&self) -> &BareJid {
        &self.jid
    }

    /// Position of the newest row.
    pub fn head(&self) -> Seq {
        self.head
    }

    /// The declaration that is in force: uid of the object and its generation.
    pub fn declared_by(&self) -> (&str, Generation) {
        (&self.row.object_uid, Generation(self.row.generation))
    }

    /// Whether that declaration, or a later one of the same object, is in force.
    pub fn is_declared_as(&self, uid: &str, generation: Generation, config: &RoomConfig) -> bool {
        let known = Generation(self.row.generation);
        let same = || RoomConfig { owners: self.config.owners.clone(), ..config.clone() } == *self.config;
        self.row.object_uid == uid && (known > generation || known == generation && same())
    }

    /// Its configuration.
    pub fn config(&self) -> &RoomConfig {
        &self.config
    }

    /// Domains in which it has occupants or peers: it must hear of their paths.
    pub fn remotes(&self) -> impl Iterator<Item = &str> {
        self.occupants
            .local()
            .flat_map(|occupant| occupant.sessions.iter().map(|session| session.jid.domain().as_str()))
            .chain(self.peerings.keys().map(|peer| peer.domain().as_str()))
    }

    /// Nicks, real JIDs, roles and whether they joined here: for tests, checkers and diagnosis.
    pub fn roster(&self) -> Vec<(String, Jid, Role, bool)> {
        self.occupants
            .iter()
            .flat_map(|o| o.sessions.iter().map(|s| (o.nick.to_string(), s.jid.clone(), o.role, o.is_local())))
            .collect()
    }

    /// Where each peering stands.
    pub fn peerings(&self) -> impl Iterator<Item = (&BareJid, Direction, PeeringStatus)> {
        self.peerings.iter().map(|(peer, peering)| (peer, peering.direction(), peering.status()))
    }

    /// How many sessions are in the room.
    pub fn sessions(&self) -> usize {
        self.occupants.sessions()
    }

    /// Bytes that it has sent to people since it was loaded, about.
    pub fn sent_bytes(&self) -> usize {
        self.sent_bytes
    }

    /// Checks the invariants after every input from now on.
    pub fn check_invariants(&mut self) {
        self.check = true;
    }

    /// For the simulator only.
    pub fn break_on_purpose(&mut self, breakage: Breakage) {
        self.breakage = breakage;
    }

    /// The affiliation of a user. An admin of the service is an owner of all rooms.
    pub(crate) fn affiliation(&self, user: &BareJid) -> Affiliation {
        if self.site.staff.admins.contains(user) {
            return Affiliation::Owner;
        }
        self.listed(user)
    }

    /// What the room's own lists make of a user. Of peers' users only this counts: nobody else says who they are.
    pub(crate) fn listed(&self, user: &BareJid) -> Affiliation {
        self.entry(user).map_or(Affiliation::None, |row| row.value)
    }

    /// The entry that applies to a user: the user's own, else a ban of `*@domain`, else that of the domain (XEP-0045 9.2).
    pub(crate) fn entry(&self, user: &BareJid) -> Option<&AffiliationRow> {
        // A row that only reserves a nickname is not an affiliation.
        let own = self.affiliations.get(user).filter(|row| row.value != Affiliation::None);
        own.or_else(|| self.legacy_ban(user))
            .or_else(|| wildcard_ban(&self.affiliations, user))
            .or_else(|| self.affiliations.get(&BareJid::from_parts(None, user.domain())))
    }

    /// Earlier releases stored a ban of `ᵃnn` as one of `ann`. Such a ban keeps applying to both, so that an upgrade lifts
    /// none. Entries that grant something never match this way.
    fn legacy_ban(&self, user: &BareJid) -> Option<&AffiliationRow> {
        let localpart = user.node().filter(|localpart| !localpart.as_str().is_ascii())?;
        let folded = user.domain().with_node_str(&stringprep::legacy_fold(localpart.as_str())).ok()?;
        self.affiliations.get(&folded).filter(|row| row.legacy_jid && row.value == Affiliation::Outcast)
    }

    /// Whether what goes to that domain arrives, as far as is known.
    pub(crate) fn path_is_up(&self, remote: &str) -> bool {
        !self.paths.contains_key(remote)
    }

    pub(crate) fn stanza(&mut self, stanza: &Stanza) {
        let Some(from) = stanza.head.from.clone() else { return };
        if self.is_federation(stanza, &from) {
            self.federation(stanza, &from);
            return;
        }
        let incoming = feature::Incoming {
            stanza,
            nick: stanza.head.to.as_ref().and_then(|to| to.resource().map(|r| r.as_str().into())),
            sender: self.occupants.nick_of(&from).cloned(),
            from,
        };
        if self.is_locked_to(&incoming) {
            let text = "the room is being set up: try again in a minute";
            return self.refuse(&stanza.head, ErrorType::Cancel, Condition::ItemNotFound, text);
        }
        feature::dispatch(self, &incoming);
    }

    fn path(&mut self, remote: &str, state: PathState) {
        match state {
            PathState::Up => {
                self.paths.remove(remote);
            }
            state => {
                let since = match self.paths.get(remote) {
                    // The grace time counts from the moment it was Down.
                    Some((old, since)) if *old == state => *since,
                    _ => self.now.mono,
                };
                self.paths.insert(remote.into(), (state, since));
            }
        }
        self.fmuc_path(remote, state);
    }
}

/// Whether a waiting time is over.
pub(crate) fn over(since: Duration, grace: Duration, now: Duration) -> bool {
    now >= since.saturating_add(grace)
}
