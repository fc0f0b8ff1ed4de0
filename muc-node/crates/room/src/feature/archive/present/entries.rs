//! Decides which log entries belong to one message. The result does not depend on the order in which they were read or
//! have arrived.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;
use warren_federation::ids::short_form;
use warren_model::amendment::{Key, author};
use warren_model::{LogKind, LogRow, Seq, UnixMs};
use warren_xmpp::amendment::Amendment;
use warren_xmpp::{Content, ns};

use crate::feature::retract;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, RoomView};
use crate::store_tools::imported_occupant_id;

/// The time of writing, which all sites agree on, and then the position.
type Order = (UnixMs, Seq);
const FIRST: Order = (UnixMs(0), Seq(0));
const LAST: Order = (UnixMs(u64::MAX), Seq(u64::MAX));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Original,
    Correction,
    /// A removed original or correction.
    Tombstone,
    Reactions,
    Retraction,
    /// A subject, a notice or an erased message, which has no other versions.
    Event,
    /// A message without a body.
    Hidden,
}

/// Tells apart the authors that have the same [`author`].
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identity {
    Local,
    Remote,
    /// The log has only a nickname, and possibly the occupant id of an import.
    Nick(Option<String>),
}

#[derive(Debug)]
pub(super) struct Entry {
    pub logged: DecodedRow,
    /// The stanza id.
    pub id: Box<str>,
    /// Empty for a tombstone, even if the log still has the hidden text.
    pub content: Content,
    pub kind: Kind,
    /// The id that an amendment names.
    pub target: Box<str>,
    /// The key under which the store finds this entry.
    pub amends: Option<Key>,
    /// The key of the id that a correction names, or has named before its removal.
    pub corrects: Option<Key>,
    /// The keys under which the store finds this entry's amendments: that of its stanza id, then those of its client ids.
    pub keys: SmallVec<Key, 3>,
    identity: Identity,
}

impl Entry {
    /// Returns `None` if the row is unreadable, or is a recovered message that has expired.
    pub(super) fn new(row: LogRow, view: RoomView<'_>) -> Option<Self> {
        if view.log.order().runs().iter().any(|run| (run.first..run.kept_from).contains(&row.seq)) {
            return None;
        }
        let logged = DecodedRow { payload: Payload::decode(&row.payload)?, row };
        let Payload::Message(message) = &logged.payload else { return None };
        let row = &logged.row;
        let content =
            if message.retracted.is_some() { Content::empty() } else { Content::from_canonical(&message.content)? };
        let amendment = Amendment::of(&content);
        let has_body = content.find("body", ns::CLIENT).is_some_and(|body| !body.text().is_empty());
        let kind = match &amendment {
            _ if row.kind != LogKind::Message => Kind::Event,
            Some(Amendment::Retraction(_)) => Kind::Retraction,
            Some(Amendment::Reactions(_)) => Kind::Reactions,
            _ if !has_body && message.retracted.is_none() => Kind::Hidden,
            _ if row.nick.is_empty() => Kind::Event,
            _ if message.retracted.is_some() => Kind::Tombstone,
            Some(Amendment::Correction(_)) => Kind::Correction,
            None => Kind::Original,
        };
        let amends = match kind {
            Kind::Tombstone => message.retracted.as_ref().map(|tombstone| Key::of_tombstone(row, tombstone)),
            Kind::Correction | Kind::Reactions | Kind::Retraction => amendment.as_ref().map(|it| it.key(row)),
            Kind::Original | Kind::Event | Kind::Hidden => None,
        };
        let id = view.info.id_of(row);
        let mut keys = SmallVec::new();
        keys.push(Key::of_stanza_id(&id));
        if matches!(kind, Kind::Original | Kind::Correction | Kind::Tombstone) {
            let origin_id = retract::origin_id(&content).filter(|origin_id| Some(origin_id) != message.id.as_ref());
            keys.extend(message.id.iter().chain(&origin_id).map(|id| Key::of_client_id(row, id)));
        }
        let identity = match (&row.jid, logged.author_peer(view.info.jid())) {
            (Some(_), None) => Identity::Local,
            (Some(_), Some(_)) => Identity::Remote,
            (None, _) => Identity::Nick(imported_occupant_id(message)),
        };
        let target = match amendment {
            Some(Amendment::Correction(id) | Amendment::Reactions(id) | Amendment::Retraction(id)) => id,
            None => message.corrected.clone().unwrap_or_default(),
        };
        let corrects = match kind {
            Kind::Correction => amends,
            Kind::Tombstone if !target.is_empty() => Some(Key::of_client_id(row, &target)),
            _ => None,
        };
        Some(Self { logged, id, content, kind, target, amends, corrects, keys, identity })
    }

    pub(super) fn seq(&self) -> Seq {
        self.logged.row.seq
    }

    pub(super) fn message(&self) -> Option<&Message> {
        if let Payload::Message(message) = &self.logged.payload { Some(message) } else { None }
    }

    /// Whether the entry is a message or a version of one.
    pub(super) fn is_shown(&self) -> bool {
        !matches!(self.kind, Kind::Reactions | Kind::Retraction | Kind::Hidden)
    }

    /// The stanza id of the message to which this one replies (XEP-0461).
    pub(super) fn replies_to(&self) -> Option<Box<str>> {
        Some(self.content.find("reply", ns::REPLY)?.attr("id")?.into())
    }

    fn has_id(&self, id: &str) -> bool {
        *self.id == *id || short_form(&self.id) == Some(id) || short_form(id) == Some(&*self.id)
    }

    fn author(&self) -> (&str, &Identity) {
        (author(&self.logged.row), &self.identity)
    }

    fn order(&self) -> Order {
        (self.logged.row.sent_at, self.seq())
    }
}

/// Sorts the entries of one author from the oldest to the newest. The log has the exact order of those that were written
/// here, even if the clock was set back between them.
fn sort(entries: &mut [&Entry]) {
    if entries.iter().all(|entry| entry.logged.row.ingress.is_none() && !entry.logged.is_recovered()) {
        entries.sort_unstable_by_key(|entry| entry.seq());
    } else {
        entries.sort_unstable_by_key(|entry| entry.order());
    }
}

/// A message with its amendments.
#[derive(Debug)]
pub(super) struct State<'a> {
    pub original: &'a Entry,
    /// The other versions, oldest first.
    pub corrections: Vec<&'a Entry>,
    pub retraction: Option<&'a Entry>,
    /// The newest reactions of each occupant, oldest first.
    pub reactions: Vec<&'a Entry>,
}

impl<'a> State<'a> {
    /// The room logs a retraction before it replaces the message, so either can be the only evidence.
    pub(super) fn is_removed(&self) -> bool {
        self.retraction.is_some() || self.original.message().is_some_and(|message| message.retracted.is_some())
    }

    /// The version with the present text, unless the message is removed.
    pub(super) fn current(&self) -> Option<&'a Entry> {
        (!self.is_removed()).then(|| self.corrections.last().copied().unwrap_or(self.original))
    }

    pub(super) fn versions(&self) -> impl Iterator<Item = &'a Entry> {
        [self.original].into_iter().chain(self.corrections.iter().copied())
    }
}

/// The entries that a query has read.
#[derive(Debug, Default)]
pub(super) struct Entries {
    by_position: BTreeMap<Seq, Box<Entry>>,
    /// The entries by each of their [`Entry::keys`].
    named: BTreeSet<(Key, Order)>,
    /// The entries by [`Entry::amends`].
    amending: BTreeSet<(Key, Order)>,
}

impl Entries {
    pub(super) fn insert(&mut self, entry: Entry) {
        if self.by_position.contains_key(&entry.seq()) {
            return;
        }
        if entry.is_shown() {
            self.named.extend(entry.keys.iter().map(|key| (*key, entry.order())));
        }
        self.amending.extend(entry.amends.map(|key| (key, entry.order())));
        self.by_position.insert(entry.seq(), Box::new(entry));
    }

    pub(super) fn get(&self, seq: Seq) -> Option<&Entry> {
        self.by_position.get(&seq).map(|entry| &**entry)
    }

    /// The version of a message that has this stanza id.
    pub(super) fn with_id(&self, id: &str) -> Option<&Entry> {
        self.between(&self.named, Key::of_stanza_id(id), FIRST, LAST).find(|entry| entry.has_id(id))
    }

    fn between<'a>(
        &'a self,
        index: &'a BTreeSet<(Key, Order)>,
        key: Key,
        from: Order,
        before: Order,
    ) -> impl DoubleEndedIterator<Item = &'a Entry> {
        index.range((key, from)..(key, before)).filter_map(|(_, (_, seq))| self.get(*seq))
    }

    /// The version that a correction names. If a client reuses an id, that is the newest earlier one which has it.
    pub(super) fn corrected_by(&self, correction: &Entry) -> Option<&Entry> {
        let key = correction.corrects?;
        let is_own = |entry: &&Entry| entry.author() == correction.author();
        self.between(&self.named, key, FIRST, correction.order()).rfind(is_own).or_else(|| {
            // The author's clock was set back. Only this step leads to a later time, and an original ends the chain.
            let later = self.between(&self.named, key, correction.order(), LAST);
            let next = later.filter(is_own).find(|entry| entry.seq() != correction.seq())?;
            (next.kind == Kind::Original && next.seq() < correction.seq()).then_some(next)
        })
    }

    /// An earlier version of the same message. Without the original, the first correction takes its place.
    pub(super) fn earlier(&self, version: &Entry) -> Option<&Entry> {
        let key = version.amends?;
        self.corrected_by(version).or_else(|| {
            self.between(&self.amending, key, FIRST, version.order()).find(|entry| entry.author() == version.author())
        })
    }

    /// `version` and the versions that lead from it to the original.
    pub(super) fn ancestry<'a>(&'a self, version: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        std::iter::successors(Some(version), |version| self.earlier(version))
    }

    pub(super) fn original_of<'a>(&'a self, version: &'a Entry) -> &'a Entry {
        self.ancestry(version).last().unwrap_or(version)
    }

    /// The state of the message to which `version` belongs.
    pub(super) fn state_of<'a>(&'a self, version: &'a Entry) -> State<'a> {
        let original = self.original_of(version);
        let mut state =
            State { original, corrections: self.later_versions(original), retraction: None, reactions: Vec::new() };
        let mut reactions = BTreeMap::<_, Vec<_>>::new();
        let mut retractions = Vec::new();
        for version in state.versions() {
            let amendments = self.between(&self.amending, version.keys[0], FIRST, LAST);
            for entry in amendments.filter(|entry| version.has_id(&entry.target)) {
                let is_moderation = entry.logged.row.nick.is_empty();
                if entry.kind == Kind::Reactions {
                    reactions.entry(entry.author()).or_default().push(entry);
                } else if original.kind != Kind::Event && (is_moderation || entry.author() == original.author()) {
                    retractions.push(entry);
                }
            }
        }
        state.retraction = retractions.into_iter().min_by_key(|entry| entry.order());
        for mut of_author in reactions.into_values() {
            sort(&mut of_author);
            state.reactions.extend(of_author.pop());
        }
        state.reactions.sort_unstable_by_key(|entry| entry.order());
        state
    }

    fn later_versions(&self, original: &Entry) -> Vec<&Entry> {
        let mut versions = Vec::new();
        let mut positions = BTreeSet::new();
        let mut keys: SmallVec<Key, 4> = original.keys[1..].iter().copied().chain(original.amends).collect();
        let mut visited = BTreeSet::new();
        let mut next = 0;
        while let Some(key) = keys.get(next).copied() {
            next += 1;
            for entry in self.between(&self.amending, key, FIRST, LAST) {
                if !visited.insert(entry.seq()) {
                    break;
                }
                let earlier = self.earlier(entry).map(Entry::seq);
                if earlier.is_some_and(|seq| seq == original.seq() || positions.contains(&seq)) {
                    positions.insert(entry.seq());
                    keys.extend(&entry.keys[1..]);
                    versions.push(entry);
                }
            }
        }
        sort(&mut versions);
        versions
    }
}
