//! Handles configuration objects: MucService, FederationPeer and FederatedRoom. A request to apply or remove one is a
//! *call*. The change is validated against the in-memory registry of all objects, persisted and put into effect. Only
//! then does the caller get the result.
//!
//! In a cluster, one node decides all changes, so that it can detect two rooms that claim the same address. This
//! *leader* is the owner of the shard that the service's domain address hashes to. The other nodes forward calls to it,
//! and it broadcasts the committed changes.
//!
//! A call passes through `calls` (routing to the leader), `review` (comparison with the stored room) or `remove`
//! (destroying the room or detaching it from its object), `writes` (validation and persistence) and `effect`.

mod bearers;
mod calls;
mod claim;
mod effect;
mod peers;
mod protocols;
mod refresh;
mod remove;
mod report;
mod review;
mod standby;
#[cfg(test)]
mod tests;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_control::{Applied, ObjectReport, Refused, Registry};
use warren_model::{
    DomainSet, Incarnation, LoadLimits, NamedStandby, Now, Object, ObjectKind, ObjectSummary, Query, RoomCreation,
    Secret, ServiceBans, Transport,
};
use warren_room::Site;

pub(crate) use calls::CallHandler;
pub use calls::Outcome;
pub(crate) use effect::{
    apply_committed_change, declaration, finish_refresh, handle_committed, handle_declaration_read,
    handle_write_failure, set_bans, set_bearer, set_blocklists, set_expiry_pause, set_groups, set_people, set_standbys,
    update_recovery,
};
pub(crate) use protocols::set_protocol;
pub(crate) use report::local_reports;
pub use review::RoomReview;
pub(crate) use review::log_kept_settings;

use crate::Request;
use crate::cluster::ClusterState;
use crate::host::RoomHost;
use crate::io::READ_DECLARATION;
use crate::recovery::RecoveryState;
use bearers::Bearers;
use calls::Calls;
use refresh::Refresh;
use remove::Withdrawals;
use report::ReportRequests;
use writes::PendingWrites;

/// How long a room keeps its old configuration after the store has refused the new one. Each attempt may reload the
/// room.
const DECLARATION_RETRY_DELAY: Duration = Duration::from_secs(10);

/// The applied configuration objects, and the operations on them that are in progress.
pub(crate) struct ConfigState {
    registry: Registry,
    /// The standbys that the site's hubs have named.
    standbys: Vec<NamedStandby>,
    bearers: Bearers,
    site: Arc<Site>,
    calls: Calls,
    writes: PendingWrites,
    withdrawals: Withdrawals,
    refresh: Refresh,
    /// The loaded rooms that have missed a change to their configuration object. The node must read each room's object
    /// from the store.
    outdated: BTreeSet<BareJid>,
    /// The rooms that could not store their new configuration, each with the time at which it becomes `outdated`.
    failed: BTreeMap<BareJid, Duration>,
    reports: ReportRequests,
}

impl ConfigState {
    pub(crate) fn new(
        domain: &str,
        registry: Registry,
        standbys: Vec<NamedStandby>,
        bans: ServiceBans,
        file_key: Secret,
    ) -> Self {
        Self {
            site: Arc::new(build_site(&registry, &standbys, domain, bans, file_key)),
            registry,
            standbys,
            bearers: Bearers::default(),
            calls: Calls::default(),
            writes: PendingWrites::default(),
            withdrawals: Withdrawals::default(),
            refresh: Refresh::default(),
            outdated: BTreeSet::new(),
            failed: BTreeMap::new(),
            reports: ReportRequests::default(),
        }
    }

    pub(crate) fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The site configuration that the rooms use.
    pub(crate) fn site(&self) -> &Arc<Site> {
        &self.site
    }

    /// Whether the service runs in S2S mode instead of component mode.
    pub(crate) fn uses_s2s(&self) -> bool {
        let service = self.registry.service(&self.site.domain);
        service.is_some_and(|service| matches!(service.transport, Transport::S2s(_)))
    }

    /// Whether the nodes share the rooms. They do unless one node must host all rooms, as in component mode.
    pub(crate) fn shares_rooms(&self) -> bool {
        self.registry
            .service(&self.site.domain)
            .is_some_and(|service| !matches!(service.transport, Transport::Component(_)))
    }

    /// Whether this node is removing `object`: the object is already gone from the in-memory registry, but the store
    /// has not committed its deletion yet. A store read can still return the object. The caller must then ignore it,
    /// because it would recreate a destroyed room.
    pub(crate) fn is_being_removed(&self, object: &Object, cluster: &ClusterState) -> bool {
        cluster.is_leader() && !self.refresh.is_active() && self.registry.get(&object.uid).is_none()
    }

    /// Whether the registry has a change of a MucService that is not committed, and therefore not in effect.
    pub(crate) fn is_storing_service(&self) -> bool {
        self.writes.names().any(|name| name.kind == ObjectKind::MucService)
    }

    /// Whether this node may still lack changes that another node has committed.
    pub(crate) fn is_refreshing(&self) -> bool {
        self.refresh.is_active()
    }

    /// Brings [`Site::recovery`] up to date. Returns whether it has changed.
    pub(crate) fn resolve_recovery(&mut self, state: &mut RecoveryState, now: Now) -> bool {
        let recovery = state.resolve(&self.registry, &self.site, now);
        let has_changed = recovery != self.site.recovery;
        if has_changed {
            Arc::make_mut(&mut self.site).recovery = recovery;
        }
        has_changed
    }

    /// Starts rereading all configuration objects from the store.
    pub(crate) fn refresh(&mut self, requests: &mut Vec<Request>) {
        self.refresh.start(requests);
    }

    /// Rereads all configuration objects if the leader (the node that decides configuration changes) has changed. This
    /// node may have missed changes that the previous leader broadcast.
    pub(crate) fn follow_leader(&mut self, leader: Option<Incarnation>, requests: &mut Vec<Request>) {
        if self.refresh.set_leader(leader) {
            self.refresh.start(requests);
        }
    }

    /// Rereads the configuration objects from the store, if a retry was scheduled after an error or a conflict and is
    /// now due. Also retries the declarations that rooms could not store.
    pub(crate) fn retry_refresh(&mut self, now: Now, requests: &mut Vec<Request>) {
        self.outdated.extend(self.failed.extract_if(.., |_, at| *at <= now.mono).map(|(room, _)| room));
        if self.refresh.take_due_retry(now) {
            self.refresh.start(requests);
        }
    }

    /// Schedules another attempt for a room that could not store the configuration from its FederatedRoom.
    pub(crate) fn handle_declaration_failure(&mut self, room: BareJid, now: Now) {
        self.failed.insert(room, now.mono + DECLARATION_RETRY_DELAY);
    }

    /// Some loaded rooms (`outdated`) have missed a change to their configuration object. Reads those objects from the
    /// store. The node calls this periodically, so a failed read is retried.
    pub(crate) fn read_declarations(&mut self, host: &RoomHost, requests: &mut Vec<Request>) {
        // Skip rooms that have been unloaded or no longer have a configuration object.
        self.outdated.retain(|jid| host.contains(jid) && self.registry.room(jid).is_some());
        for jid in &self.outdated {
            let limits = LoadLimits { messages: 0, bytes: 0, keys: 0 };
            requests.push(Request::Read(READ_DECLARATION, Query::Room { jid: jid.clone(), limits }));
        }
    }

    /// Handles a request for the status of configuration objects. `local` holds the status as this node sees it. If
    /// another node is responsible for an object, for example because it hosts the room, that node is asked too.
    pub(crate) fn request_reports(
        &mut self,
        call: u64,
        local: Vec<ObjectReport>,
        cluster: &ClusterState,
        now: Now,
        requests: &mut Vec<Request>,
    ) {
        self.reports.open(call, local, &self.registry, cluster, now, requests);
        self.complete_reports(now, requests);
    }

    /// Handles another node's response to a status request.
    pub(crate) fn handle_reports(
        &mut self,
        from: Incarnation,
        call: u64,
        reports: Vec<ObjectReport>,
        now: Now,
        requests: &mut Vec<Request>,
    ) {
        self.reports.merge(from, call, reports);
        self.complete_reports(now, requests);
    }

    /// Completes the status requests that have all their reports or have timed out.
    pub(crate) fn complete_reports(&mut self, now: Now, requests: &mut Vec<Request>) {
        requests.extend(self.reports.take_completed(now));
    }

    /// When the next status request times out.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.reports.deadline()
    }

    /// Adds or updates a configuration object in memory (`registry`) after another node has committed it. Returns
    /// whether anything changed.
    fn merge_object(&mut self, object: ObjectSummary, now: Now) -> bool {
        let name = object.name.clone();
        match self.registry.apply(object) {
            Ok(applied) => applied != Applied::Unchanged,
            // Either the object is outdated, or it conflicts with an entry whose removal this node missed. Rereading
            // all objects from the store resolves such a conflict.
            Err(refused) => {
                tracing::debug!(%name, %refused, "a committed change conflicts with the local registry");
                if !matches!(refused, Refused::LowerGeneration { .. }) {
                    self.refresh.schedule_retry(now);
                }
                false
            }
        }
    }

    /// Brings [`Site::domains_of_rooms`] up to date. Only the transport reads it, so the rooms need not be told.
    fn update_domains_of_rooms(&mut self) {
        if !self.registry.domains_of_rooms().eq(self.site.domains_of_rooms.0.iter().map(|domain| &**domain)) {
            let domains = self.registry.domains_of_rooms().map(Box::from).collect();
            Arc::make_mut(&mut self.site).domains_of_rooms = DomainSet(domains);
        }
    }

    /// Rebuilds the site configuration from the current configuration objects. Returns the previous site configuration.
    fn rebuild_site(&mut self) -> Arc<Site> {
        let mut site = build_site(
            &self.registry,
            &self.standbys,
            &self.site.domain,
            self.site.bans.clone(),
            self.site.file_key.clone(),
        );
        self.bearers.apply(&mut site);
        let site = Arc::new(Site {
            groups: site.groups.clone().or_else(|| self.site.groups.clone()),
            blocklists: self.site.blocklists.clone(),
            people: self.site.people.clone(),
            protocols: self.site.protocols.clone(),
            expiry_paused_at: self.site.expiry_paused_at,
            ..site
        });
        std::mem::replace(&mut self.site, site)
    }
}

/// Builds the site-wide settings that rooms use from the MucService and FederationPeer objects in `registry`.
fn build_site(
    registry: &Registry,
    standbys: &[NamedStandby],
    domain: &str,
    bans: ServiceBans,
    file_key: Secret,
) -> Site {
    let service = registry.service(domain);
    let equal_sites = service.and_then(|service| service.equal_sites.as_ref()).into_iter().flat_map(|it| &it.sites);
    Site {
        domain: domain.into(),
        home_domains: service.map_or_default(|service| service.home_domains.clone()),
        peers: peers::effective(service, registry.peers(), standbys),
        equal_site_names: equal_sites.map(|site| (site.domain.clone(), site.name.clone())).collect(),
        quick_file_bytes: BTreeMap::new(),
        timers: service.map_or_default(|service| service.timers),
        limits: service.map_or_default(|service| service.limits),
        // Until a MucService is applied, room creation is disabled.
        room_creation: service.map_or(RoomCreation::Nobody, |service| service.room_creation),
        retention: service.map(|service| service.retention),
        archive_disabled: service.is_some_and(|service| service.archive_disabled),
        staff: service.map_or_default(|service| service.staff.clone()),
        maintenance_until: service.and_then(|service| service.maintenance_until),
        bans,
        direct_domain: service.and_then(|service| Some(service.clients.as_ref()?.domain.clone())),
        open_to: service.and_then(|service| service.clients.as_ref()?.open_to.clone()),
        domains_of_rooms: DomainSet(registry.domains_of_rooms().map(Box::from).collect()),
        has_push: service.and_then(|service| service.clients.as_ref()).is_some_and(|it| it.notifications.is_enabled()),
        // A service without direct clients has no groups. Otherwise they arrive as `Input::Groups`.
        groups: service.filter(|service| service.clients.is_none()).map(|_| Arc::default()),
        files: service.and_then(|service| service.files.clone()),
        file_key,
        ..Site::default()
    }
}
