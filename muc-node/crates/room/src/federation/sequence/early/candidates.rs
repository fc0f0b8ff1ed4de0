//! Tracks the newest messages that may overtake. All but live chat are stored, so that they also go first after an outage
//! and a restart. A candidate holds no text: the sender reads the log, where retraction and erasure apply.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_alerts::Id;
use warren_federation::wire;
use warren_model::gcra::{Keyed, Rate};
use warren_model::{LogKind, LogRow, RecordRow, Seq};
use warren_xmpp::{Content, ns};

use super::{Overtaking, PositionRecord};
use crate::feature::{alert, retract, urgent, webhook};
use crate::federation::sequence::SequenceSender;
use crate::federation::sequence::ingest::digest;
use crate::payload::{Message, Payload};
use crate::render::contains;
use crate::state::{DecodedRow, Outbox, RoomInfo};

/// A larger message would itself block a slow link for minutes.
pub(super) const MAX_EARLY_BYTES: usize = 16 << 10;
const MAX_URGENT_CANDIDATES: usize = 256;
/// The entries that fire critical alerts, and as many that end them.
const MAX_ALERT_CANDIDATES: usize = 512;
const MAX_LIVE_CANDIDATES: usize = 64;
/// The urgent messages from one site that this room relays as urgent, because other software does not limit its
/// senders. The marks of one user have the same limit.
const PRIORITY_RATE: Rate = Rate::per_minute(60);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Priority {
    /// A person's urgent message.
    #[default]
    Urgent,
    /// A reaction to an urgent message, a mark, or the resolution of a critical alert.
    Acknowledgement,
    /// A webhook's entry that pages.
    Alert,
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
    #[serde(default)]
    pub priority: Priority,
    #[serde(default)]
    pub bytes: usize,
    /// The message no longer overtakes once none of these alerts pages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alerts: Vec<Id>,
}

impl Candidate {
    pub(super) fn new(info: &RoomInfo, row: &LogRow, message: &Message, family: u64, priority: Priority) -> Self {
        Self {
            id: info.id_of(row),
            ingress: row.ingress.clone(),
            turn: (!message.early).then_some(row.seq),
            follows: None,
            family,
            is_superseded: false,
            priority,
            bytes: message.content.len(),
            alerts: Vec::new(),
        }
    }
}

impl PositionRecord for Candidate {
    const PREFIX: &str = "urgent ";
}

#[derive(Debug, Default)]
pub(super) struct Candidates {
    urgent: BTreeMap<Seq, Candidate>,
    ends: BTreeMap<Seq, Candidate>,
    alerts: BTreeMap<Seq, Candidate>,
    live: BTreeMap<Seq, Candidate>,
    /// By the domain of a site, or the address of a user.
    rates: Keyed<String>,
}

impl Candidates {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        let mut candidates = Self::default();
        for (seq, candidate) in Candidate::restore(records) {
            candidates.queue_mut(candidate.priority).insert(seq, candidate);
        }
        candidates
    }

    fn queue_mut(&mut self, priority: Priority) -> &mut BTreeMap<Seq, Candidate> {
        match priority {
            Priority::Urgent => &mut self.urgent,
            Priority::Acknowledgement => &mut self.ends,
            Priority::Alert => &mut self.alerts,
            Priority::Live => &mut self.live,
        }
    }

    pub(super) fn get(&self, seq: Seq) -> Option<&Candidate> {
        [&self.urgent, &self.ends, &self.alerts, &self.live].into_iter().find_map(|queue| queue.get(&seq))
    }

    pub(super) fn set_turn(&mut self, seq: Seq, turn: Seq, outbox: &mut Outbox) {
        self.update(seq, outbox, |candidate| candidate.turn = Some(turn));
    }

    /// The candidates whose corrections and retractions may overtake.
    fn revisable(&self) -> impl Iterator<Item = (&Seq, &Candidate)> {
        self.urgent.iter().chain(&self.alerts).chain(&self.live)
    }

    fn update(&mut self, seq: Seq, outbox: &mut Outbox, change: impl FnOnce(&mut Candidate)) {
        let Some(priority) = self.get(seq).map(|candidate| candidate.priority) else { return };
        if let Some(candidate) = self.queue_mut(priority).get_mut(&seq) {
            change(candidate);
            if priority != Priority::Live {
                candidate.save(seq, outbox);
            }
        }
    }

    /// Records that a family has a new version. Returns the position of the previous one, if that is a candidate.
    fn supersede(&mut self, family: u64, outbox: &mut Outbox) -> Option<Seq> {
        let (&seq, _) =
            self.revisable().find(|(_, candidate)| candidate.family == family && !candidate.is_superseded)?;
        self.update(seq, outbox, |candidate| candidate.is_superseded = true);
        Some(seq)
    }

    fn insert(&mut self, seq: Seq, candidate: Candidate, outbox: &mut Outbox) {
        let queue = self.queue_mut(candidate.priority);
        match candidate.priority {
            Priority::Urgent => candidate.insert(seq, queue, MAX_URGENT_CANDIDATES, outbox),
            Priority::Acknowledgement | Priority::Alert => candidate.insert(seq, queue, MAX_ALERT_CANDIDATES, outbox),
            Priority::Live => {
                queue.insert(seq, candidate);
                if queue.len() > MAX_LIVE_CANDIDATES {
                    queue.pop_first();
                }
            }
        }
    }

    fn admits(&mut self, sender: &str, now: Duration) -> bool {
        let fits = self.rates.get(sender).fits_at(1, PRIORITY_RATE) <= now;
        if fits {
            self.rates.update(sender, now, |limiter| limiter.charge(1, PRIORITY_RATE, now));
        }
        fits
    }
}

impl Overtaking {
    /// The candidates of one priority, in the order of sending.
    ///
    /// Alerts and their ends need no order. The newest go first, because the sequence delivers the oldest soonest, and
    /// because a reloaded room does not know which of the older ones a peer has stored.
    pub(super) fn with_priority(&self, priority: Priority) -> Box<dyn Iterator<Item = (&Seq, &Candidate)> + '_> {
        match priority {
            Priority::Urgent => Box::new(self.candidates.urgent.iter()),
            Priority::Acknowledgement => {
                Box::new(self.acknowledgements.candidates().chain(self.candidates.ends.iter().rev()))
            }
            Priority::Alert => Box::new(self.candidates.alerts.iter().rev()),
            Priority::Live => Box::new(self.candidates.live.iter()),
        }
    }

    pub(super) fn candidate(&self, seq: Seq) -> Option<&Candidate> {
        self.candidates.get(seq).or_else(|| self.acknowledgements.candidate(seq))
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
        let may_have_priority = is_shared
            && (urgent::is_urgent_bytes(&message.content) || contains(&message.content, ns::WARREN_ALERTS.as_bytes()));
        let is_live = is_shared && (message.early || recipients().any(|peer| self.is_live_first(peer)));
        let candidates = &mut self.room.federation.early.candidates;
        if !may_have_priority && !is_live && candidates.revisable().next().is_none() {
            return false;
        }
        let Ok(content) = Content::parse(&message.content) else { return false };
        let retracted = retract::target(&content);
        let corrected = || Some(Box::<str>::from(content.find("replace", ns::CORRECT)?.attr("id")?));
        let target = retracted.clone().or_else(corrected);
        let family = match retracted.as_ref().and_then(|id| candidates.revisable().find(|(_, it)| it.id == *id)) {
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
        let retracts_urgent = retracted.is_some()
            && candidates.revisable().any(|(_, it)| it.family == family && it.priority != Priority::Live);
        let priority = if retracts_urgent {
            Priority::Urgent
        } else if may_have_priority && let Some(priority) = self.admit_priority(row, &content) {
            priority
        } else if message.early || is_live && wire::delay_stamp(&content).is_none() {
            Priority::Live
        } else {
            return false;
        };
        let candidate = Candidate {
            follows: target.and(previous),
            // Only one retraction inherits the urgency, which would otherwise escape the sender's rate limit.
            is_superseded: retracted.is_some(),
            // A peer needs the ends in an entry, whatever has become of the alerts that it fires.
            alerts: if alert::ends_pages(&content) { Vec::new() } else { alert::paging_ids(&content) },
            ..Candidate::new(self.room.info, row, message, family, priority)
        };
        self.room.federation.early.candidates.insert(row.seq, candidate, self.room.outbox);
        true
    }

    /// The priority of a message above that of live chat, unless its sender has exceeded the rate for that.
    fn admit_priority(&mut self, row: &LogRow, content: &Content) -> Option<Priority> {
        let author = row.jid.as_ref()?;
        let now = self.now.mono;
        let is_webhook = webhook::is_webhook(self.room.occupants, author);
        let candidates = &mut self.room.federation.early.candidates;
        if is_webhook && (urgent::is_urgent(content) || !alert::paging_ids(content).is_empty()) {
            Some(Priority::Alert)
        } else if urgent::is_urgent(content) {
            let fits = row.ingress.as_ref().is_none_or(|peer| candidates.admits(peer.domain().as_str(), now));
            fits.then_some(Priority::Urgent)
        } else {
            let fits = alert::ends_pages(content) && (is_webhook || candidates.admits(author.to_bare().as_str(), now));
            fits.then_some(Priority::Acknowledgement)
        }
    }
}

pub(super) fn family_of(author: Option<&Jid>, id: &str) -> u64 {
    let author = author.map_or_default(|jid| jid.to_bare().to_string());
    digest(Some(&format!("{author} {id}")), &Content::empty())
}

/// Excludes reactions and the like, because each one replaces its predecessor and needs its target.
pub(super) fn may_overtake(content: &Content) -> bool {
    let is_attachment = content.iter().any(|child| matches!(child.ns, ns::REACTIONS | ns::FASTEN));
    let is_needed =
        content.has("body", ns::CLIENT) || alert::ends_pages(content) || !alert::paging_ids(content).is_empty();
    retract::target(content).is_some() || is_needed && !is_attachment
}
