//! Decides which writes a store that is filling up still takes (`docs/internals/design/0034-capacity.md`).
//!
//! Each write has a [`Level`] from which it is refused. Above [`Level::Shares`], each party other than the site itself
//! may also take only a third of the space that remains below its level, so one party cannot displace the others.

use std::collections::BTreeMap;

use warren_model::RoomConfig;
use warren_model::capacity::{Level, StoreSpace};
use warren_room::command::{Post, Status};
use warren_room::{Purpose, Site};
use warren_xmpp::{MessageType, PresenceType, Stanza, ns};

use super::peers::is_file_transfer;
use crate::Node;

/// The name of the limit in the metrics.
pub(crate) const STORE_BYTES: &str = "storeBytes";
/// The parties whose shares are counted separately. Further foreign domains have one share together.
const MAX_SHARES: usize = 4096;
/// A larger signal of a peer carries the data of a file or of an archive.
const MAX_SIGNAL_BYTES: usize = 2 << 10;
/// The space of an alert without its texts. The room stores it twice, in its log and in its set.
const ALERT_BYTES: usize = 512;
/// Until the next measurement, a row counts this many times, because the database also needs indexes and partial pages.
const GROWTH_FACTOR: u64 = 2;

#[derive(Debug)]
enum Party {
    /// All guests together, because anybody can become many guests.
    Guests,
    Domain(Box<str>),
    Tenant(Box<str>),
    Peer(Box<str>),
}

/// Who writes, and what for.
#[derive(Debug)]
pub(crate) struct Claim {
    /// `None` for the site itself.
    party: Option<Party>,
    purpose: Purpose,
    level: Level,
    bytes: usize,
    /// A Warren site sends the stanza again until this one has acknowledged it.
    pub is_repeated: bool,
}

impl Claim {
    /// The claim of a stanza for a room with the configuration `room`. Returns `None` if the stanza is never refused.
    pub(crate) fn of_stanza(stanza: &Stanza, room: &RoomConfig, site: &Site) -> Option<Self> {
        let from = stanza.head.from.as_ref()?;
        let domain = from.domain().as_str();
        if site.peers.contains_key(domain) {
            return Self::of_peer(stanza, domain);
        }
        let purpose = Purpose::of(stanza)?;
        let is_own = site.is_home_user(from) || domain == &*site.domain || site.is_admin(&from.to_bare());
        let (party, level) = match (purpose, tenant_of(room)) {
            _ if site.is_guest(from) => (Some(Party::Guests), Level::Outsiders),
            _ if !is_own => (Some(Party::Domain(domain.into())), Level::Outsiders),
            (Purpose::Upkeep, _) => return None,
            (Purpose::Alert, tenant) => (tenant, Level::Alerts),
            (Purpose::Chat, None) => (None, Level::Users),
            (Purpose::Chat, tenant) => (tenant, Level::Outsiders),
        };
        // Asking for urgency must not double an outsider's share.
        let purpose = if is_own || purpose == Purpose::Upkeep { purpose } else { Purpose::Chat };
        Some(Self { party, purpose, level, bytes: stanza.content.bytes().len(), is_repeated: false })
    }

    /// The claim of a webhook's post. Each firing alert may be new.
    pub(crate) fn of_post(post: &Post, room: &RoomConfig) -> Self {
        let reports = post.notification.iter().flat_map(|notification| &notification.alerts);
        let firing = reports.filter(|report| report.status != Status::Resolved);
        let alert_bytes: usize =
            firing.map(|report| ALERT_BYTES + 2 * (report.name.len() + report.summary.len())).sum();
        let bytes = post.text.len() + alert_bytes;
        Self { party: tenant_of(room), purpose: Purpose::Alert, level: Level::Alerts, bytes, is_repeated: false }
    }

    fn of_peer(stanza: &Stanza, domain: &str) -> Option<Self> {
        let bytes = stanza.content.bytes().len();
        let extensions = stanza.content.find("fmuc", ns::FMUC).map_or_default(|fmuc| fmuc.children());
        let is_repeated = extensions.has_ns(ns::WARREN_FMUC);
        if stanza.head.type_ == PresenceType::Available {
            // A Warren peer's presence outside the sequence starts a sync, or acknowledges.
            let session = extensions.find("presence-session", ns::PRESENCE_SESSION);
            if is_repeated && session.is_none_or(|session| session.attr("id").is_none()) {
                return None;
            }
            // Alerts need a sync, and a sync needs its presences, so those get no share. Old visits expire by themselves.
            return Some(Self { party: None, purpose: Purpose::Upkeep, level: Level::Alerts, bytes, is_repeated });
        }
        if stanza.head.type_ != MessageType::Groupchat {
            let is_bulk = bytes > MAX_SIGNAL_BYTES && is_file_transfer(stanza);
            let claim = Self { party: None, purpose: Purpose::Chat, level: Level::Shares, bytes, is_repeated: true };
            return is_bulk.then_some(claim);
        }
        let purpose = Purpose::of(stanza)?;
        // Other software cannot wait, so its messages are taken for as long as any are.
        let party = is_repeated.then(|| Party::Peer(domain.into()));
        let level = if is_repeated && purpose == Purpose::Chat { Level::Users } else { Level::Alerts };
        Some(Self { party, purpose, level, bytes, is_repeated })
    }
}

fn tenant_of(room: &RoomConfig) -> Option<Party> {
    let is_tenants = room.usage.is_some() || !room.claim.is_any();
    if is_tenants { room.namespace().map(|namespace| Party::Tenant(namespace.into())) } else { None }
}

/// The bytes that each party has written for each purpose since the store reached [`Level::Shares`].
type Shares = BTreeMap<Box<str>, u64>;

impl Node {
    /// The used shares of a store that is filling up. The caller stores them, so that a restart renews none.
    pub fn store_shares(&self) -> &BTreeMap<Box<str>, u64> {
        &self.host.capacity().shares
    }
}

/// This node's estimate of the store's space, and the shares that the parties have used.
#[derive(Debug, Default)]
pub(crate) struct Capacity {
    /// The last measurement, and the value of `written` that it includes.
    measured: Option<(StoreSpace, u64)>,
    /// The estimated space of all rows that this node has submitted.
    written: u64,
    shares: Shares,
    refusals: u64,
}

impl Capacity {
    /// Records a measurement that includes the rows up to `written`. `space` is `None` if the capacity is unknown.
    pub(crate) fn set_measured(&mut self, space: Option<StoreSpace>, written: u64) {
        self.measured = space.map(|space| (space, written));
        if space.is_none_or(|space| !space.has_reached(Level::Shares)) {
            self.shares.clear();
        }
    }

    /// Adopts what earlier processes and other nodes have counted.
    pub(crate) fn merge_shares(&mut self, stored: Shares) {
        for (name, bytes) in stored {
            let used = self.shares.entry(name).or_default();
            *used = bytes.max(*used);
        }
    }

    pub(crate) fn written(&self) -> u64 {
        self.written
    }

    pub(crate) fn count_write(&mut self, bytes: usize) {
        self.written += bytes as u64 * GROWTH_FACTOR;
    }

    /// Whether writes need a [`Claim`]. While the store has space, that spares each stanza its classification.
    pub(crate) fn is_tight(&self) -> bool {
        self.space().is_some_and(|space| space.has_reached(Level::Warning))
    }

    pub(crate) fn admits(&mut self, claim: &Claim) -> bool {
        let Some(space) = self.space() else { return true };
        let used = self.share_of(claim).and_then(|key| self.shares.get(&key).copied()).unwrap_or_default();
        let fits = 2 * used + claim.bytes as u64 <= space.below(claim.level);
        self.refusals += u64::from(!fits);
        fits
    }

    /// Counts the rows since `written_before` against the share of `claim`.
    pub(crate) fn charge(&mut self, claim: &Claim, written_before: u64) {
        if self.space().is_some_and(|space| space.has_reached(Level::Shares))
            && let Some(key) = self.share_of(claim)
        {
            *self.shares.entry(key).or_default() += (self.written - written_before) / GROWTH_FACTOR;
        }
    }

    /// The number of refusals since the last call.
    pub(crate) fn take_refusals(&mut self) -> u64 {
        std::mem::take(&mut self.refusals)
    }

    fn space(&self) -> Option<StoreSpace> {
        let (space, written) = self.measured?;
        Some(StoreSpace { used: space.used.saturating_add(self.written - written), ..space })
    }

    /// The name of a claim's share, which is stored.
    fn share_of(&self, claim: &Claim) -> Option<Box<str>> {
        let purpose = match claim.purpose {
            Purpose::Chat => "chat",
            Purpose::Alert => "alerts",
            Purpose::Upkeep => "upkeep",
        };
        let name = match claim.party.as_ref()? {
            Party::Guests => format!("{purpose} guests"),
            Party::Tenant(namespace) => format!("{purpose} tenant {namespace}"),
            Party::Peer(domain) => format!("{purpose} peer {domain}"),
            Party::Domain(domain) => {
                let own = format!("{purpose} domain {domain}");
                let is_surplus = self.shares.len() >= MAX_SHARES && !self.shares.contains_key(&*own);
                if is_surplus { format!("{purpose} domains") } else { own }
            }
        };
        Some(name.into())
    }
}
