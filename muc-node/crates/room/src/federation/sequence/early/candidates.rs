//! Tracks the newest messages that may overtake. The urgent ones are stored, so that they also go first after an outage
//! and a restart. A candidate holds no text: the sender reads the log, where retraction and erasure apply.

use std::collections::BTreeMap;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::wire;
use warren_model::gcra::{Keyed, Rate};
use warren_model::{LogKind, LogRow, RecordRow, Seq};
use warren_xmpp::{Content, ns};

use super::{Overtaking, PositionRecord};
use crate::feature::{retract, urgent};
use crate::federation::sequence::SequenceSender;
use crate::federation::sequence::ingest::digest;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, Outbox, RoomInfo};

/// A larger message would itself block a slow link for minutes.
pub(super) const MAX_EARLY_BYTES: usize = 16 << 10;
const MAX_URGENT_CANDIDATES: usize = 256;
const MAX_LIVE_CANDIDATES: usize = 64;
/// The urgent messages from one site that this room relays as urgent. Other software does not limit its senders.
const PEER_URGENT_RATE: Rate = Rate::per_minute(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
    Urgent,
    Acknowledgement,
    Live,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Candidate {
    pub id: Box<str>,
    pub ingress: Option<BareJid>,
    /// The position at which peers get the message in sequence. `None` while it awaits its turn.
    pub turn: Option<Seq>,
    /// The version that this message corrects or retracts. A peer must have that version first.
    pub follows: Option<Seq>,
    /// A hash of the author and the original `id` attribute, which all versions of a message share.
    pub family: u64,
    /// A later version exists, which need not be a candidate.
    is_superseded: bool,
}

impl Candidate {
    pub(super) fn new(info: &RoomInfo, row: &LogRow, message: &Message, family: u64) -> Self {
        Self {
            id: info.id_of(row),
            ingress: row.ingress.clone(),
            turn: (!message.early).then_some(row.seq),
            follows: None,
            family,
            is_superseded: false,
        }
    }
}

impl PositionRecord for Candidate {
    const PREFIX: &str = "urgent ";
}

#[derive(Debug, Default)]
pub(super) struct Candidates {
    urgent: BTreeMap<Seq, Candidate>,
    live: BTreeMap<Seq, Candidate>,
    urgent_rates: Keyed<String>,
}

impl Candidates {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        Self { urgent: Candidate::restore(records).collect(), ..Self::default() }
    }

    pub(super) fn get(&self, seq: Seq) -> Option<&Candidate> {
        self.urgent.get(&seq).or_else(|| self.live.get(&seq))
    }

    pub(super) fn set_turn(&mut self, seq: Seq, turn: Seq, outbox: &mut Outbox) {
        self.update(seq, outbox, |candidate| candidate.turn = Some(turn));
    }

    fn find(&self, matches: impl Fn(&Candidate) -> bool) -> Option<(Seq, &Candidate)> {
        self.urgent.iter().chain(&self.live).map(|(seq, it)| (*seq, it)).find(|(_, candidate)| matches(candidate))
    }

    fn update(&mut self, seq: Seq, outbox: &mut Outbox, change: impl FnOnce(&mut Candidate)) {
        if let Some(candidate) = self.urgent.get_mut(&seq) {
            change(candidate);
            candidate.save(seq, outbox);
        } else if let Some(candidate) = self.live.get_mut(&seq) {
            change(candidate);
        }
    }

    /// Records that a family has a new version. Returns the position of the previous one, if that is a candidate.
    fn supersede(&mut self, family: u64, outbox: &mut Outbox) -> Option<Seq> {
        let (seq, _) = self.find(|candidate| candidate.family == family && !candidate.is_superseded)?;
        self.update(seq, outbox, |candidate| candidate.is_superseded = true);
        Some(seq)
    }

    fn insert(&mut self, seq: Seq, candidate: Candidate, priority: Priority, outbox: &mut Outbox) {
        if priority == Priority::Urgent {
            candidate.insert(seq, &mut self.urgent, MAX_URGENT_CANDIDATES, outbox);
        } else {
            self.live.insert(seq, candidate);
        }
        if self.live.len() > MAX_LIVE_CANDIDATES {
            self.live.pop_first();
        }
    }
}

impl Overtaking {
    /// The candidates of one priority, in the order of sending.
    pub(super) fn with_priority(&self, priority: Priority) -> Box<dyn Iterator<Item = (&Seq, &Candidate)> + '_> {
        match priority {
            Priority::Urgent => Box::new(self.candidates.urgent.iter()),
            Priority::Acknowledgement => Box::new(self.acknowledgements.candidates()),
            Priority::Live => Box::new(self.candidates.live.iter()),
        }
    }
}

impl SequenceSender<'_> {
    /// Sends early copies of a new log entry where they are useful, now or later.
    pub(in crate::federation::sequence) fn offer_early_copies(&mut self, logged: &DecodedRow) {
        if let (Payload::Message(message), LogKind::Message) = (&logged.payload, logged.row.kind)
            && (self.track_acknowledgements(logged, message) || self.add_candidate(logged, message))
        {
            for peer in self.room.federation.peers().cloned().collect::<Vec<_>>() {
                self.send_early_copies(&peer);
            }
        }
    }

    fn add_candidate(&mut self, logged: &DecodedRow, message: &Message) -> bool {
        let row = &logged.row;
        let recipients = || self.room.federation.peers().filter(|peer| row.ingress.as_ref() != Some(*peer));
        let is_shared = self.topology().supports_overtaking() && recipients().next().is_some();
        let has_header = is_shared && urgent::is_urgent_bytes(&message.content);
        let is_live = is_shared && (message.early || recipients().any(|peer| self.is_live_first(peer)));
        let candidates = &mut self.room.federation.early.candidates;
        if !has_header && !is_live && candidates.urgent.is_empty() && candidates.live.is_empty() {
            return false;
        }
        let Ok(content) = Content::parse(&message.content) else { return false };
        let retracted = retract::target(&content);
        let corrected = || Some(Box::<str>::from(content.find("replace", ns::CORRECT)?.attr("id")?));
        let target = retracted.clone().or_else(corrected);
        let family = match retracted.as_ref().and_then(|id| candidates.find(|candidate| candidate.id == *id)) {
            Some((_, candidate)) => candidate.family,
            None => family_of(row.jid.as_ref(), target.as_deref().or(message.id.as_deref()).unwrap_or_default()),
        };
        let previous = candidates.supersede(family, self.room.outbox);
        let is_notice = row.nick.is_empty() && retracted.is_none();
        // Without the previous version, nothing shows whether this one would pass it.
        let is_unordered = target.is_some() && previous.is_none();
        if is_notice || is_unordered || !may_overtake(&content) || message.content.len() > MAX_EARLY_BYTES {
            return false;
        }
        let retracts_urgent = retracted.is_some() && candidates.urgent.values().any(|it| it.family == family);
        let priority = if retracts_urgent || has_header && self.admits_urgent(row.ingress.as_ref()) {
            Priority::Urgent
        } else if message.early || is_live && wire::delay_stamp(&content).is_none() {
            Priority::Live
        } else {
            return false;
        };
        let candidate = Candidate {
            follows: target.and(previous),
            // Only one retraction inherits the urgency, which would otherwise escape the sender's rate limit.
            is_superseded: retracted.is_some(),
            ..Candidate::new(self.room.info, row, message, family)
        };
        self.room.federation.early.candidates.insert(row.seq, candidate, priority, self.room.outbox);
        true
    }

    fn admits_urgent(&mut self, ingress: Option<&BareJid>) -> bool {
        let Some(site) = ingress.map(|peer| peer.domain().as_str()) else { return true };
        let now = self.now.mono;
        let rates = &mut self.room.federation.early.candidates.urgent_rates;
        let fits = rates.get(site).fits_at(1, PEER_URGENT_RATE) <= now;
        if fits {
            rates.update(site, now, |limiter| limiter.charge(1, PEER_URGENT_RATE, now));
        }
        fits
    }
}

pub(super) fn family_of(author: Option<&Jid>, id: &str) -> u64 {
    let author = author.map(|jid| jid.to_bare().to_string()).unwrap_or_default();
    digest(Some(&format!("{author} {id}")), &Content::empty())
}

/// Excludes reactions and the like, because each one replaces its predecessor and needs its target.
pub(super) fn may_overtake(content: &Content) -> bool {
    let is_attachment = content.iter().any(|child| matches!(child.ns, ns::REACTIONS | ns::FASTEN));
    retract::target(content).is_some() || content.has("body", ns::CLIENT) && !is_attachment
}
