//! Floods each change to all equal sites, and sends all phones to a site whose checksum differs at the start of a term.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use jid::Jid;
use sha2::{Digest, Sha256};
use warren_model::Now;
use warren_model::backoff::Backoff;
use warren_model::people::checksum;
use warren_model::phone::{Phone, Phones};
use warren_room::Site;
use warren_xmpp::{Condition, El, ErrorType, IqType, Stanza, StanzaWriter, error_reply, ns, result_reply};

use super::ID_PREFIX;
use crate::fleet::Term;

/// In Base64, a request then fits the lowest `maxStanzaBytes`.
const MAX_PAGE_BYTES: usize = 6 << 10;
/// A site refuses further user names, but still accepts changes to the known ones.
pub(super) const MAX_PHONES: usize = 100_000;
/// The number of phones that the caller stores in one transaction.
const MAX_PHONES_PER_WRITE: usize = 200;
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(2);
const MAX_RETRY_DELAY: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(crate) struct Exchange {
    phones: Phones,
    /// The wrapping sum of [`digest`] over `phones`.
    sum: u64,
    /// The keys of the phones that the store has in an older state.
    unstored: BTreeSet<String>,
    /// Whether some equal site has had the same phones since the store was read.
    has_agreed: bool,
    term: Option<Term>,
    /// Empty except on the leader.
    links: BTreeMap<Box<str>, Link>,
    last_id: u64,
}

#[derive(Debug, Default)]
struct Link {
    is_reachable: bool,
    is_compared: bool,
    /// The keys of the phones that the peer may lack, apart from those of `request`.
    changed: BTreeSet<String>,
    request: Option<Request>,
    backoff: Backoff,
}

/// A request that awaits its result.
#[derive(Debug)]
struct Request {
    id: String,
    phones: Phones,
    /// When to send it, in monotonic time.
    due: Duration,
}

impl Link {
    fn hurry(&mut self) {
        if let Some(request) = &mut self.request {
            request.due = Duration::ZERO;
            self.backoff.reset();
        }
    }

    fn take_page(&mut self, phones: &Phones) -> Phones {
        let mut page = Phones::new();
        let mut bytes = 0;
        while let Some((key, phone)) = self.changed.first().and_then(|key| phones.get_key_value(key)) {
            bytes += encode(&(key, phone)).len();
            if bytes > MAX_PAGE_BYTES && !page.is_empty() {
                break;
            }
            page.insert(key.clone(), phone.clone());
            self.changed.pop_first();
        }
        page
    }
}

impl Exchange {
    /// Some of the phones that the caller must merge into the store.
    pub(crate) fn unstored(&self) -> Phones {
        let entries = self.unstored.iter().filter_map(|key| self.phones.get_key_value(key));
        entries.take(MAX_PHONES_PER_WRITE).map(|(key, phone)| (key.clone(), phone.clone())).collect()
    }

    /// Whether the store has caught up with some equal site.
    pub(crate) fn is_current(&self) -> bool {
        self.has_agreed && self.unstored.is_empty()
    }

    /// Ends the backoff, because the link to `peer` has returned.
    pub(crate) fn hurry(&mut self, peer: &str) {
        if let Some(link) = self.links.get_mut(peer) {
            link.hurry();
        }
    }

    pub(super) fn merge_stored(&mut self, phones: Phones) {
        for (key, phone) in phones {
            self.merge(&key, &phone, None);
            if self.phones.get(&key) == Some(&phone) {
                self.unstored.remove(&key);
            }
        }
    }

    /// Returns whether `phone` was news. It is passed on, because the link between two other sites may be cut.
    fn merge(&mut self, key: &str, phone: &Phone, source: Option<&str>) -> bool {
        let old = self.phones.get(key);
        let new = old.map_or_else(|| phone.clone(), |old| old.merged(phone));
        if old == Some(&new) {
            return false;
        }
        self.sum = self.sum.wrapping_sub(old.map_or(0, |old| digest(key, old))).wrapping_add(digest(key, &new));
        for (_, link) in self.links.iter_mut().filter(|(peer, _)| Some(&***peer) != source) {
            link.changed.insert(key.to_owned());
        }
        self.phones.insert(key.to_owned(), new);
        true
    }

    /// `term` is `None` unless this node is the leader.
    pub(super) fn update_links(&mut self, term: Option<Term>, site: &Site, reachable: &BTreeSet<Box<str>>, now: Now) {
        if self.term != term {
            self.links.clear();
            // The ids must differ from those of earlier terms.
            self.last_id = u64::from(checksum(&[&format!("{} {term:?}", now.wall.0)])) << 16;
            self.term = term;
        }
        let is_leader = self.term.is_some();
        let is_partner = |domain: &str| is_leader && site.peers.get(domain).is_some_and(|peer| peer.is_equal);
        self.links.retain(|domain, _| is_partner(domain));
        for domain in site.peers.keys().filter(|domain| is_partner(domain)) {
            let link = self.links.entry(domain.clone()).or_default();
            let was_reachable = link.is_reachable;
            link.is_reachable = reachable.contains(domain) && site.other_protocol(domain).is_none();
            if link.is_reachable && !was_reachable {
                link.hurry();
            }
        }
    }

    /// Returns the requests that are due, each with the domain of its peer.
    pub(super) fn poll<'a>(&mut self, site: &'a Site, now: Now) -> Vec<(&'a str, Bytes)> {
        let mut requests = Vec::new();
        for peer in site.peers.values().filter(|peer| peer.is_equal) {
            let Some(link) = self.links.get_mut(&peer.domain).filter(|link| link.is_reachable) else { continue };
            if link.request.is_none() && (!link.is_compared || !link.changed.is_empty()) {
                self.last_id += 1;
                let phones = if link.is_compared { link.take_page(&self.phones) } else { Phones::new() };
                link.request = Some(Request { id: format!("{ID_PREFIX}{:x}", self.last_id), phones, due: now.mono });
            }
            if let Some(request) = link.request.as_mut().filter(|request| request.due <= now.mono)
                && let Ok(to) = Jid::new(&peer.domain)
            {
                request.due = now.mono + link.backoff.advance(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
                let mut payload = element(self.sum);
                if !request.phones.is_empty() {
                    payload = payload.text(&BASE64.encode(&encode(&request.phones)));
                }
                let iq = StanzaWriter::new(IqType::Set).from(&site.domain).id(Some(&request.id)).el(payload);
                requests.push((&*peer.domain, iq.finish().to(&to)));
            }
        }
        requests
    }

    /// Handles a stanza of an equal site, and returns the reply. A request that fails is repeated.
    pub(super) fn handle(&mut self, stanza: &Stanza) -> Option<Bytes> {
        let head = &stanza.head;
        let peer = head.from.as_ref()?.as_str();
        if head.type_.is_error() || !self.links.contains_key(peer) {
            return None;
        }
        let payload = stanza.content.find("phones", ns::WARREN_FMUC)?;
        let sum = payload.attr("sum").and_then(|sum| u64::from_str_radix(&sum, 16).ok());
        let (Some(sum), Some(phones)) = (sum, decode(&payload.text())) else {
            let text = Some("phones need a hexadecimal sum, and CBOR in Base64");
            return error_reply(head, None, ErrorType::Modify, Condition::BadRequest, text);
        };
        let is_request = head.type_.is_iq_request();
        let link = self.links.get_mut(peer)?;
        let is_comparison = if is_request {
            phones.is_empty()
        } else {
            link.request.take_if(|request| head.id.as_deref() == Some(request.id.as_str()))?;
            link.backoff.reset();
            !std::mem::replace(&mut link.is_compared, true)
        };
        if is_comparison && sum != self.sum {
            link.changed.extend(self.phones.keys().cloned());
        }
        // The peer could not answer before its own first request. A request in flight may merely have crossed this one.
        if is_comparison && link.backoff.attempts() > 1 {
            link.hurry();
        }
        self.merge_received(peer, phones);
        self.has_agreed |= sum == self.sum;
        if is_request { result_reply(head, Some(element(self.sum))) } else { None }
    }

    fn merge_received(&mut self, peer: &str, phones: Phones) {
        for (key, phone) in phones {
            if self.phones.len() >= MAX_PHONES && !self.phones.contains_key(&key) {
                tracing::error!(peer, "this site cannot page a person, because it knows {MAX_PHONES} phones already");
            } else if self.merge(&key, &phone, Some(peer)) {
                self.unstored.insert(key);
            }
        }
    }
}

fn element(sum: u64) -> El {
    El::ns("phones", ns::WARREN_FMUC).attr("sum", format!("{sum:x}"))
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).expect("writing to a vector cannot fail");
    bytes
}

fn decode(text: &str) -> Option<Phones> {
    if text.is_empty() {
        return Some(Phones::new());
    }
    ciborium::from_reader(BASE64.decode(text.as_bytes()).ok()?.as_slice()).ok()
}

fn digest(key: &str, phone: &Phone) -> u64 {
    Sha256::digest(encode(&(key, phone))).first_chunk().copied().map_or(0, u64::from_be_bytes)
}
