//! The end of a link that brings the peer's copy of the lists up to date, one request at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use jid::Jid;
use warren_model::people::{Bucket, Coverage, Header, List, checksum};
use warren_model::{LinkProfile, Now, PeerConfig};
use warren_room::versioned::Retry;
use warren_xmpp::{ChildRef, Condition, El, IqType, Stanza, StanzaError, StanzaWriter, ns};

use super::ID_PREFIX;
use super::policy::Export;
use super::wire::{self, InventoryEntry, MAX_SITES, Sums, Update, element, hex, hex_attr};
use crate::fleet::is_temporary_error;

/// The peer's copy of one list.
#[derive(Debug)]
enum Remote {
    /// Only the checksum of the whole list is known.
    Total(u32),
    Parts(Sums),
}

impl Remote {
    fn total(&self) -> u32 {
        match self {
            Self::Total(sum) => *sum,
            Self::Parts(sums) => sums.total(),
        }
    }
}

#[derive(Debug)]
enum Step {
    Compare {
        /// Whether the response may precede a reset of the peer.
        is_outdated: bool,
    },
    ReadSums(Box<str>),
    /// Holds the checksums of each list after the update.
    Update(Vec<(Box<str>, Sums)>),
    Delete(Box<str>),
}

#[derive(Debug)]
struct Pending {
    id: String,
    step: Step,
    stanza: Bytes,
    /// The lists from which the request was made.
    export: Export,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Comparing,
    /// Holds the peer's token for the next request.
    Updating(u32),
    /// The peer does not support the protocol. It starts a comparison once it does.
    Unsupported,
}

#[derive(Debug)]
pub(super) struct Sender {
    phase: Phase,
    export: Export,
    remote: BTreeMap<Box<str>, Remote>,
    /// The versions of the peer's copies at the last comparison.
    versions: BTreeMap<Box<str>, u32>,
    /// When a peer on a slow link was sent its first header.
    cold_start_at: Option<Duration>,
    /// The checksums of the lists that the peer has refused. They are sent again only after a change.
    refused: BTreeMap<Box<str>, u32>,
    pending: Option<Pending>,
    retry: Retry,
    comparisons: u32,
    /// Whether the peer must compare too, because this site may have lost a part of its copy.
    is_reset: bool,
    peer_accepts_people: bool,
    /// Whether the peer has `export`. It saves an idle link the comparison of the checksums.
    is_current: bool,
}

impl Sender {
    pub(super) fn new(serial: u32) -> Self {
        Self {
            phase: Phase::Comparing,
            export: Export::default(),
            remote: BTreeMap::new(),
            versions: BTreeMap::new(),
            cold_start_at: None,
            refused: BTreeMap::new(),
            pending: None,
            retry: Retry::default(),
            comparisons: serial,
            is_reset: true,
            peer_accepts_people: true,
            is_current: false,
        }
    }

    pub(super) fn reported_version(&self, site: &str) -> Option<u32> {
        self.versions.get(site).copied()
    }

    pub(super) fn set_export(&mut self, export: Export) {
        self.is_current &= self.export == export;
        self.refused.retain(|site, _| export.lists.contains_key(site));
        for (site, remote) in &mut self.remote {
            if let Remote::Total(sum) = *remote
                && let Some(list) = export.lists.get(site).filter(|list| list.sum() == sum)
            {
                *remote = Remote::Parts(Sums::of(list));
            }
        }
        self.export = export;
    }

    /// The peer may have lost a part of its copy. A comparison in flight completes first, because two sites that start
    /// together would otherwise cancel each other's forever.
    pub(super) fn handle_reset(&mut self, now: Now) {
        self.hurry(now);
        match &mut self.pending {
            Some(Pending { step: Step::Compare { is_outdated }, .. }) => *is_outdated = true,
            _ => self.restart(),
        }
    }

    fn restart(&mut self) {
        self.phase = Phase::Comparing;
        self.pending = None;
        self.is_current = false;
    }

    /// Starts a new comparison in both directions.
    pub(super) fn reset(&mut self) {
        self.is_reset = true;
        self.restart();
    }

    pub(super) fn hurry(&mut self, now: Now) {
        self.retry.hurry(now.mono);
    }

    /// Returns the request that is due.
    pub(super) fn poll(&mut self, from: &str, peer: &PeerConfig, now: Now) -> Option<Bytes> {
        if let Some(pending) = &self.pending {
            if !self.retry.poll(peer.timers, now.mono) {
                return None;
            }
            if matches!(pending.step, Step::Compare { .. }) || pending.export == self.current_export() {
                return Some(pending.stanza.clone());
            }
            // The request may name people who must no longer be sent.
            self.restart();
        }
        // The queue's priorities do not suffice in a cold start: pages would fill the link between the steps of each join.
        let is_paused = self.cold_start_at.is_some_and(|at| now.mono < at + peer.timers.retry / 2);
        if self.is_current || is_paused {
            return None;
        }
        let export = self.current_export();
        let request = self.next_request(&export, peer, now);
        self.is_current = request.is_none();
        let (id, step, payload) = request?;
        let iq = StanzaWriter::new(IqType::Set).from(from).id(Some(id.as_str())).el(payload);
        let stanza = iq.finish().to(&Jid::new(&peer.domain).ok()?);
        self.pending = Some(Pending { id, step, stanza: stanza.clone(), export });
        self.retry.start(now.mono + peer.timers.retry);
        Some(stanza)
    }

    fn current_export(&self) -> Export {
        if self.peer_accepts_people { self.export.clone() } else { self.export.clone().without_people() }
    }

    fn next_request(&mut self, export: &Export, peer: &PeerConfig, now: Now) -> Option<(String, Step, El)> {
        match self.phase {
            Phase::Unsupported => None,
            Phase::Comparing => {
                self.comparisons = self.comparisons.wrapping_add(1);
                let payload = element("lists").attr("sum", hex(wire::total(&export.lists)));
                let payload = payload.attr_opt("reset", self.is_reset.then_some("true"));
                Some((format!("{ID_PREFIX}?{:x}", self.comparisons), Step::Compare { is_outdated: false }, payload))
            }
            Phase::Updating(token) => {
                let is_cold_start = peer.slow && self.remote.is_empty();
                let (step, payload) = self.next_change(export, if is_cold_start { 0 } else { page_bytes(peer) })?;
                self.cold_start_at = is_cold_start.then_some(now.mono);
                Some((wire::request_id(token), step, payload))
            }
        }
    }

    fn next_change(&self, export: &Export, page_bytes: usize) -> Option<(Step, El)> {
        let kept: BTreeSet<_> = export.lists.keys().chain(&export.awaited).collect();
        if let Some(site) = self.remote.keys().find(|site| !kept.contains(site)) {
            return Some((Step::Delete(site.clone()), element("people").attr("delete", site)));
        }
        let outdated = export.lists.iter().filter(|(site, list)| {
            let sum = Some(list.sum());
            self.remote.get(*site).map(Remote::total) != sum && self.refused.get(*site).copied() != sum
        });
        let mut outdated: Vec<_> = outdated.collect();
        // A long transfer must not delay the names of the other sites, or their removals.
        outdated.sort_by_cached_key(|(site, list)| match self.remote.get(*site) {
            Some(Remote::Parts(sums)) => (sums.header == partial(&list.header).sum(), list.header.hops),
            _ => (false, list.header.hops),
        });
        let mut texts = Vec::new();
        let mut updated = Vec::new();
        let mut bytes = 0;
        for (site, list) in outdated.into_iter().take(MAX_SITES) {
            let mut sums = match self.remote.get(site) {
                // Such a header deletes all people.
                _ if list.header.coverage == Coverage::None => Sums::empty(),
                None => Sums::empty(),
                Some(Remote::Parts(sums)) => sums.clone(),
                Some(Remote::Total(_)) => {
                    return Some((Step::ReadSums(site.clone()), element("people").attr("buckets", site)));
                }
            };
            let position = self.remote.keys().take_while(|other| *other < site).count();
            let text = next_update(site, list, &mut sums, page_bytes).to_text(position);
            bytes += text.len();
            if bytes > page_bytes && !texts.is_empty() {
                break;
            }
            texts.push(text);
            updated.push((site.clone(), sums));
        }
        (!texts.is_empty()).then(|| (Step::Update(updated), element("people").text(&texts.join("\n"))))
    }

    /// Returns true if the next request may follow at once.
    pub(super) fn handle_response(&mut self, stanza: &Stanza) -> bool {
        let is_error = stanza.head.type_.is_error();
        let condition = StanzaError::read(&stanza.content).map(|error| error.condition);
        if is_error && condition != Some(Condition::Conflict) && is_temporary_error(stanza) {
            return false;
        }
        let answered = self.pending.take_if(|pending| stanza.head.id.as_deref() == Some(pending.id.as_str()));
        let Some(Pending { step, export, .. }) = answered else { return false };
        if let Phase::Updating(token) = &mut self.phase {
            *token = token.wrapping_add(1);
        }
        let payload = |name: &str| if is_error { None } else { stanza.content.find(name, ns::WARREN_FMUC) };
        match step {
            Step::Compare { is_outdated } => {
                let token = payload("lists").and_then(|lists| self.handle_comparison(&lists, &export));
                self.phase = token.map_or(Phase::Unsupported, Phase::Updating);
                if is_outdated {
                    self.restart();
                }
            }
            _ if condition == Some(Condition::BadRequest) => {
                tracing::warn!(peer = ?stanza.head.from, "a peer cannot parse the lists of people; report this as a bug");
                self.phase = Phase::Unsupported;
            }
            _ if is_error => self.restart(),
            Step::Update(updated) => {
                let refused = payload("refused").map_or_default(|sites| sites.text());
                for (site, sums) in updated {
                    if refused.split(' ').any(|other| *other == *site) {
                        tracing::warn!(peer = ?stanza.head.from, %site, "a peer refuses a list of people that exceeds its limits");
                        self.remote.remove(&site);
                        self.refused.extend(export.lists.get(&site).map(|list| (site.clone(), list.sum())));
                    } else {
                        self.remote.insert(site, Remote::Parts(sums));
                    }
                }
            }
            Step::Delete(site) => drop(self.remote.remove(&site)),
            Step::ReadSums(site) => match payload("buckets").as_ref().and_then(Sums::parse) {
                Some(sums) => drop(self.remote.insert(site, Remote::Parts(sums))),
                None => self.phase = Phase::Unsupported,
            },
        }
        !is_error
    }

    /// Returns the peer's token.
    fn handle_comparison(&mut self, response: &ChildRef<'_>, compared: &Export) -> Option<u32> {
        let inventory: Vec<_> = if hex_attr(response, "sum")? == wire::total(&compared.lists) {
            wire::inventory(&compared.lists).collect()
        } else {
            response.text().lines().take(MAX_SITES).map(InventoryEntry::parse).collect::<Option<_>>()?
        };
        self.versions = inventory.iter().map(|entry| (entry.site.clone(), entry.version)).collect();
        let mut previous = std::mem::take(&mut self.remote);
        for InventoryEntry { site, sum, .. } in inventory {
            let candidates = [compared.lists.get(&site).map(Sums::of).map(Remote::Parts), previous.remove(&site)];
            let known = candidates.into_iter().flatten().find(|remote| remote.total() == sum);
            self.remote.insert(site, known.unwrap_or(Remote::Total(sum)));
        }
        self.refused.clear();
        self.is_reset = false;
        self.peer_accepts_people = wire::flag(response, "people");
        hex_attr(response, "next")
    }
}

/// The text after which a page ends. Chat cannot interrupt a page, but a longer one compresses better.
fn page_bytes(peer: &PeerConfig) -> usize {
    match peer.profile() {
        LinkProfile::Normal => 4096,
        LinkProfile::Slow => 2048,
        LinkProfile::Hf => 512,
    }
}

fn partial(header: &Header) -> Header {
    Header { coverage: Coverage::Partial, ..header.clone() }
}

/// The next update for a copy with the checksums `remote`, which it advances.
fn next_update(site: &str, list: &List, remote: &mut Sums, page_bytes: usize) -> Update {
    let mut update = Update { site: site.into(), version: list.header.version, ..Update::default() };
    let mut header = list.header.clone();
    for (index, remote_sum) in (0..=u8::MAX).zip(&mut remote.buckets) {
        let bucket = list.names.bucket(index);
        let sum = bucket.map_or(0, Bucket::sum);
        if sum == *remote_sum {
            continue;
        }
        if update.lines.iter().map(String::len).sum::<usize>() >= page_bytes {
            header = partial(&header);
            break;
        }
        let people = || bucket.into_iter().flat_map(Bucket::people);
        let line = |(user, name): (&str, &str)| format!("{user} {name}");
        // If the copy lacks only one person, the sums differ by that person's checksum.
        if let Some(added) = people().find(|&(user, name)| checksum(&[user, name]) == sum.wrapping_sub(*remote_sum)) {
            update.lines.push(line(added));
        } else {
            update.cleared.extend((*remote_sum != 0).then_some(index));
            update.lines.extend(people().map(line));
        }
        *remote_sum = sum;
    }
    // Sorted lines compress better.
    update.lines.sort();
    if header.sum() != remote.header {
        remote.header = header.sum();
        update.header = Some(header);
    }
    update
}
