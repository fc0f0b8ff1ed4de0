//! [`Room`], its public interface, and the dispatch of its inputs.
//!
//! Each field of `Room` is a *part* that owns some of the state, such as the occupants. Logic that needs one part is a
//! method of that part, and logic that needs a few parts takes them as arguments. Only code that coordinates changes
//! across the room takes `&mut Room`. Such code is a function in the module of its feature.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_federation::{PeeringHealth, Shares};
use warren_model::archive_order::ArchiveOrder;
use warren_model::{
    Affiliation, Direction, Epoch, Generation, LogKind, Now, PagingStatus, PeeringStatus, Role, RoomConfig, RoomId,
    RoomRows, Seq, Undelivered, UnixMs,
};
use warren_xmpp::broadcast::{Audience, Output, Variants};
use warren_xmpp::{Condition, ErrorType, Stanza};

use crate::command::{self, Response, RoomCommand};
use crate::feature::{
    self, FeatureState, Incoming, activity, affiliation, alert, archive, blocking, change_notices, config, create,
    destroy, grace, groups, pending_joins, retract, service_ban, service_settings,
};
use crate::federation::{Federation, FederationState, PeerFeatures, Topology};
use crate::ids::Keys;
use crate::io::{Deletion, Effect, Input, Site};
use crate::load::{NewRoom, stored_config};
use crate::payload::Payload;
use crate::state::{
    Affiliations, DecodedRow, Delivery, Entry, FaultInjection, Lifecycle, Occupants, Outbox, RoomInfo, RoomLog,
    RoomView, Target, TestHooks,
};
use crate::{broadcast, invariants, reader};

/// A chat room that is loaded in memory.
#[derive(Debug)]
pub struct Room {
    pub(crate) info: RoomInfo,
    pub(crate) log: RoomLog,
    pub(crate) occupants: Occupants,
    pub(crate) affiliations: Affiliations,
    pub(crate) delivery: Delivery,
    pub(crate) federation: FederationState,
    pub(crate) peer_features: PeerFeatures,
    pub(crate) features: FeatureState,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) outbox: Outbox,
    pub(crate) hooks: TestHooks,
}

/// Separate borrows of a [`Room`]'s fields, for code that responds to a user. It can emit effects and change the state
/// of features, but can only read the configuration, the log, the occupants and the affiliations.
pub(crate) struct Parts<'a> {
    pub view: RoomView<'a>,
    pub federation: &'a FederationState,
    pub features: &'a mut FeatureState,
    pub outbox: &'a mut Outbox,
}

impl Room {
    /// Creates a room. The appended effects include the write of the room's record to the store.
    pub fn create(new_room: NewRoom, epoch: Epoch, site: Arc<Site>, now: Now, effects: &mut Vec<Effect>) -> Self {
        let row = new_room.initial_row();
        let keys = Keys::new(&row.secret, &row.jid);
        let mut room = Self::empty(RoomInfo::new(row, keys, RoomConfig::default(), site, epoch), now);
        // Start with an empty list of broadcast recipients. `ResendMembers` announces a new list, so the node discards
        // any old one that it still has for this room.
        effects.push(Effect::Out(Output::ResendMembers));
        let NewRoom { uid, generation, config, predecessor, .. } = new_room;
        room.handle(Input::Config { uid, generation, config }, now, effects);
        if let Some(tombstone) = predecessor {
            room.outbox.begin(now, effects);
            crate::federation::predecessor::inherit(&mut room, &tombstone);
            room.outbox.finish(effects);
        }
        room
    }

    /// Creates a room and handles its creator's `join`. If the join is refused, the room is destroyed at once.
    pub fn create_by_join(
        new_room: NewRoom,
        join: Arc<Stanza>,
        epoch: Epoch,
        site: Arc<Site>,
        now: Now,
        effects: &mut Vec<Effect>,
    ) -> Self {
        if let Some(version) = warren_federation::sharing::copy::withdrawal_version(&join) {
            // Without an uplink, the room sends no join.
            let config = Arc::new(RoomConfig { federation: None, ..(*new_room.config).clone() });
            let earlier = new_room.predecessor.as_deref().cloned();
            let mut room = Self::create(NewRoom { config, predecessor: None, ..new_room }, epoch, site, now, effects);
            room.outbox.begin(now, effects);
            room.federation().sharing().store_early_withdrawal(&join, version, earlier);
            room.outbox.finish(effects);
            return room;
        }
        // A recovery continues a lost room, for which the administrator may have cleared the address.
        let predecessor = new_room.predecessor.filter(|_| crate::federation::repair::recreator(&join, &site).is_none());
        let mut room = Self::create(NewRoom { predecessor, ..new_room }, epoch, site, now, effects);
        room.federation.start_upstream_timeout(&room.info, now);
        room.outbox.begin(now, effects);
        room.federation().sharing().start_copy(&join);
        room.outbox.finish(effects);
        room.handle(Input::Stanza(join), now, effects);
        room
    }

    /// Restores a room from its stored rows. The appended effects rebuild the lists of recipients in the node's
    /// delivery component (egress), and resume interrupted work. Loading alone sends no stanza to occupants.
    pub fn load(rows: RoomRows, epoch: Epoch, site: Arc<Site>, now: Now, effects: &mut Vec<Effect>) -> Self {
        let config = stored_config(&rows.room.config).unwrap_or_default();
        let keys = Keys::of(&rows).with_imported_salt(config.owners.occupant_id_salt.clone());
        let head = rows.room.head;
        let order = ArchiveOrder::from_records(&rows.records, rows.room.low);
        let mut info = RoomInfo::new(rows.room, keys, config, site, epoch);
        info.set_shares(Shares::from_records(&rows.records));
        if let Some(record) = rows.records.iter().find(|record| *record.key == *warren_model::RecordRow::WEBHOOKS) {
            *info.created_webhooks_mut() = crate::store_tools::stored_webhooks(&record.body);
        }
        let last_at = rows.history.last().map_or_default(|row| row.at);
        let mut federation = FederationState::restore(rows.peerings, &rows.records, &rows.fmuc_keys, now);
        federation.record_rows(&rows.history, head);
        let messages: Vec<_> = rows.history.into_iter().filter_map(DecodedRow::decode).collect();
        federation.restore_from_messages(&rows.records, &messages);
        let mut room = Self {
            log: RoomLog::restore(head, last_at, rows.subject.and_then(DecodedRow::decode), &messages, order, &info),
            affiliations: Affiliations::restore(rows.affiliations),
            federation,
            peer_features: PeerFeatures::restore(&rows.records),
            features: FeatureState::restore(rows.vcard, &rows.records, &messages, &info, now),
            ..Self::empty(info, now)
        };
        for row in rows.occupants {
            room.occupants.restore_session(row, head, &room.info);
        }

        let first_effect = effects.len();
        room.outbox.begin(now, effects);
        feature::anonymity::restore(&mut room, &rows.records);
        room.occupants.reset_groups(&room.info, &mut room.outbox);
        for Undelivered { remote, from, .. } in rows.undelivered {
            room.outbox.push(Effect::Out(Output::Undelivered { remote, from }));
        }
        room.federation().resume();
        room.federation().sharing().maintain_sharing();
        retract::resume(&mut room, &rows.records, &messages);
        feature::push::resume(&mut room);
        feature::push::before_announcements(&mut room);
        if !room.log.order().runs().is_empty() && retract::may_have_older_messages(&room.info, &messages) {
            room.federation().repair().reload_join_history();
        }
        room.federation().continue_background_work();
        room.federation().sender().joins().review_reconnections(first_effect);
        room.federation().sender().health().update_health(first_effect);
        room.federation().health().announce_outages();
        alert::settle(&mut room);
        room.outbox.finish(effects);
        room
    }

    fn empty(info: RoomInfo, now: Now) -> Self {
        Self {
            outbox: Outbox::new(info.jid().clone(), now),
            info,
            log: RoomLog::default(),
            occupants: Occupants::default(),
            affiliations: Affiliations::default(),
            delivery: Delivery::default(),
            federation: FederationState::default(),
            peer_features: PeerFeatures::default(),
            features: FeatureState::default(),
            lifecycle: Lifecycle::default(),
            hooks: TestHooks::default(),
        }
    }

    /// Handles one input and appends the resulting effects.
    pub fn handle(&mut self, input: Input, now: Now, effects: &mut Vec<Effect>) {
        if self.lifecycle.is_closed() {
            return;
        }
        let (first_effect, previous_last_at) = (effects.len(), self.log.last_at());
        self.outbox.begin(now, effects);
        match input {
            Input::Stanza(stanza) => {
                if self.federation().handle_routine_ack(&stanza) {
                    return self.outbox.finish(effects);
                }
                self.handle_stanza(&stanza);
                self.federation().sharing().end_if_upstream_unavailable();
                create::destroy_if_abandoned(self);
            }
            Input::Config { uid, generation, config } => config::apply_declaration(self, uid, generation, &config),
            Input::Site(site) => {
                let admins = affiliation::of_changing_admins(self, &site);
                let old = self.info.replace_site(site);
                self.log.trim_history(&self.info);
                self.features.members.invalidate();
                service_settings::apply(self);
                let sessions_before = self.occupants.session_count();
                service_ban::enforce(self);
                groups::reconcile_changes(self);
                affiliation::update_occupants(self, admins, None, None);
                feature::strangers::enforce(self);
                blocking::conceal_members(self);
                let removed_occupants = self.occupants.session_count() < sessions_before;
                self.federation().on_site_change(&old);
                self.federation().sharing().end_if_upstream_unavailable();
                if removed_occupants && !self.lifecycle.is_closed() {
                    create::destroy_if_abandoned(self);
                }
            }
            Input::Path { remote, state } => {
                self.delivery.set_path_state(&remote, state, now.mono);
                self.federation().joins().on_path_change(&remote, state);
                self.federation().sharing().end_if_upstream_unavailable();
            }
            Input::LinkActivity(links) => self.federation().joins().on_link_activity(links),
            Input::LinkUnsent { remote, last_write } => self.federation().joins().on_link_unsent(&remote, last_write),
            Input::LinkInterrupted { remote } => self.federation().joins().on_link_interrupted(&remote),
            Input::PeeringChecked { peer, is_match } => self.federation().joins().on_peering_checked(&peer, is_match),
            Input::PeerWaits { peer } => self.federation().joins().on_peer_waiting(&peer),
            Input::Fence => drop(self.append(Entry::new(LogKind::Waiting, Payload::Waiting(None)))),
            Input::Replay { remote, after } => {
                self.delivery.start_catchup(Target::Path(remote), after, &self.info, &self.log, &mut self.outbox);
            }
            Input::Answer { read, answer } => {
                reader::on_result(self, read, answer);
                if self.lifecycle.may_be_abandoned() {
                    create::destroy_if_abandoned(self);
                }
            }
            Input::Paged(report) => feature::push::on_report(self, &report),
            Input::PageReached(reached) => feature::push::on_reached(self, &reached),
            Input::Stopping => feature::heartbeat::announce_stop(self),
            Input::Tick => {
                grace::expire_down_domains(self);
                pending_joins::answer_due(self);
                archive::start_queued_queries(self);
                feature::notify::send_late_mentions(self);
                retract::delete_due_texts(self);
                self.federation().tick();
                create::unlock_if_due(self);
                self.federation().sharing().end_if_upstream_unavailable();
                if self.lifecycle.may_be_abandoned() || self.info.is_on_demand() {
                    create::destroy_if_abandoned(self);
                }
            }
            Input::Destroy => destroy::destroy_room(self, Deletion::Undeclared, None, None, None),
        }
        self.finish_input(first_effect, previous_last_at, effects);
    }

    /// Executes an administrator's command and appends the resulting effects. The caller must withhold the result until
    /// the room's writes so far are committed.
    ///
    /// # Errors
    /// If the room refuses the command. The room is then unchanged.
    pub fn execute(
        &mut self,
        command: &RoomCommand,
        now: Now,
        effects: &mut Vec<Effect>,
    ) -> Result<Response, command::Error> {
        if self.lifecycle.is_closed() {
            return Err(command::Error::no_such_room(self.jid()));
        }
        let (first_effect, previous_last_at) = (effects.len(), self.log.last_at());
        self.outbox.begin(now, effects);
        let result = feature::command::execute(self, command);
        self.finish_input(first_effect, previous_last_at, effects);
        result
    }

    /// Sends the pending notices, and returns the effects to the caller. `first_effect` and `previous_last_at` are the
    /// length of `effects` and the time of the newest log row before the input.
    fn finish_input(&mut self, first_effect: usize, previous_last_at: UnixMs, effects: &mut Vec<Effect>) {
        if !self.lifecycle.is_closed() {
            feature::webhook::log_due_alerts(self);
            feature::heartbeat::settle(self);
            feature::push::before_announcements(self);
            self.federation().continue_background_work();
            alert::settle(self);
            feature::push::send_due(self);
            groups::reconcile_noted(self);
            change_notices::flush(self);
            feature::members::flush(self);
            self.federation().sender().joins().review_reconnections(first_effect);
            self.federation().sender().health().update_health(first_effect);
            self.federation().health().announce_outages();
            self.federation().sharing().send_due_disclosures();
            self.federation().sender().sequence().record_oldest_pending();
        }
        self.outbox.count_sent_since(first_effect, &self.occupants);
        self.outbox.finish(effects);
        if self.hooks.checks_invariants() {
            invariants::check(self.view(), &self.federation, previous_last_at, &effects[first_effect..]);
        }
    }

    /// The monotonic time at which the next [`Input::Tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        let deadlines = [
            grace::deadline(&self.info, &self.occupants, &self.delivery),
            self.features.deadline(&self.outbox),
            feature::push::deadline(self),
            alert::deadline(self),
            self.peer_features.deadline(),
            self.topology().deadline(&self.delivery, self.outbox.now()),
            create::lock_deadline(&self.info, self.outbox.now()),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Whether the room can be unloaded without losing state or pending work.
    pub fn is_idle(&self) -> bool {
        self.occupants.is_empty()
            && self.topology().unlisted_occupants() == 0
            && self.delivery.is_idle()
            && !self.peer_features.offers.keeps_loaded(&self.info)
            && !self.features.is_resuming_join()
            && !self.features.is_scanning_log()
            && self.features.push.is_idle()
            && !alert::keeps_loaded(self)
            && !self.info.config().can_page()
            && !self.federation.is_reading()
            && !self.peer_features.is_reading()
            && self.next_deadline().is_none()
    }

    /// The room's key in the store.
    pub fn id(&self) -> RoomId {
        self.info.id()
    }

    /// The room's address.
    pub fn jid(&self) -> &BareJid {
        self.info.jid()
    }

    /// The position of the newest row of the room log.
    pub fn head(&self) -> Seq {
        self.log.head()
    }

    /// The uid and the generation of the FederatedRoom that is currently applied.
    pub fn declared_by(&self) -> (&str, Generation) {
        self.info.declared_by()
    }

    /// The room's owners, except those that its FederatedRoom resource lists as owners.
    pub fn undeclared_owners(&self) -> impl Iterator<Item = &BareJid> {
        self.affiliations.iter().filter(|row| row.value == Affiliation::Owner && !row.managed).map(|row| &row.jid)
    }

    /// See [`PagingStatus::pageable`].
    pub fn pageable(&self) -> Option<u32> {
        feature::push::pageable(self)
    }

    /// Whom the room can page, and which of its heartbeats are missing.
    pub fn paging_status(&self) -> PagingStatus {
        let pageable = self.pageable();
        let on_call = self.features.on_call.current(&self.info).map(|on_call| on_call.name);

        let missing_heartbeats = feature::heartbeat::missing(self);
        PagingStatus { pageable, on_call, missing_heartbeats }
    }

    /// Whether the room has already applied this generation and configuration of the FederatedRoom `uid`, or a later
    /// generation.
    pub fn is_declared_as(&self, uid: &str, generation: Generation, config: &RoomConfig) -> bool {
        self.info.is_declared_as(uid, generation, config)
    }

    /// The current configuration.
    pub fn config(&self) -> &RoomConfig {
        self.info.config()
    }

    /// The site configuration that the room currently uses.
    pub fn site(&self) -> &Site {
        self.info.site()
    }

    /// The domains of the local occupants' JIDs and of the federated rooms, with duplicates. The caller must send
    /// [`Input::Path`] when the reachability of one of these domains changes.
    pub fn remote_domains(&self) -> impl Iterator<Item = &str> {
        self.session_domains()
            .chain(self.federation.peers().map(|peer| peer.domain().as_str()))
            .chain(self.peer_features.offers.domains())
            .chain(self.info.policy().destination())
            .chain(self.info.standby().map(|standby| standby.domain().as_str()))
    }

    /// The domain of each client that has joined this room.
    pub fn session_domains(&self) -> impl Iterator<Item = &str> {
        self.occupants
            .local()
            .flat_map(|occupant| occupant.sessions.iter().map(|session| session.jid.domain().as_str()))
    }

    /// When the room logged its newest entry.
    pub fn last_entry_at(&self) -> UnixMs {
        self.log.last_at()
    }

    /// The notice for the occupants whose messages from `start` to `end` may not have arrived.
    pub fn resend_notice(&self, start: UnixMs, end: UnixMs, now: UnixMs) -> warren_xmpp::Template {
        crate::notice::resend(&self.info, start, end, now)
    }

    /// Lists each session's nick, real JID, role and whether it is local. Intended for tests and diagnostics.
    pub fn roster(&self) -> Vec<(String, Jid, Role, bool)> {
        self.occupants
            .iter()
            .flat_map(|o| o.sessions.iter().map(|s| (o.nick.to_string(), s.jid.clone(), o.role, o.is_local())))
            .collect()
    }

    /// The address of each room that this one is federated with, and the direction and the status of that peering.
    pub fn peerings(&self) -> impl Iterator<Item = (&BareJid, Direction, PeeringStatus)> {
        self.federation.statuses()
    }

    /// The rooms of equal sites that take part through another one, each with the direction of that peering.
    pub fn relayed_rooms(&self) -> impl Iterator<Item = (&BareJid, Direction)> {
        self.federation.relayed_rooms(self.info.policy())
    }

    /// The number of occupants who joined on this site, and the number who joined on other sites.
    pub fn occupant_counts(&self) -> (usize, usize) {
        let local = self.occupants.local_len();
        (local, self.occupants.len() - local)
    }

    /// The number of open alerts.
    pub fn alert_counts(&self) -> command::Counts {
        self.features.alerts.counts()
    }

    /// The health of each peering, as administrators see it.
    pub fn peering_health(&self) -> impl Iterator<Item = PeeringHealth<'_>> {
        self.federation.health(self.info.jid(), &self.peer_features)
    }

    /// Whether this is a copy that has lost its connection to the original room.
    pub fn is_detached_copy(&self) -> bool {
        self.info.shares().is_detached()
    }

    /// The number of local and remote sessions.
    pub fn session_count(&self) -> usize {
        self.occupants.session_count()
    }

    /// The number of copies that a broadcast needs: one for each local session, and one for each peer with occupants.
    pub fn recipient_count(&self) -> usize {
        self.occupants.recipient_count()
    }

    /// Like [`Self::recipient_count`], for a presence.
    pub fn presence_recipient_count(&self) -> usize {
        self.occupants.presence_recipient_count()
    }

    /// The number of sessions that the service-wide bans of `site` would remove.
    pub fn sessions_banned_by(&self, site: &Site) -> usize {
        service_ban::banned_occupants(&self.occupants, site).map(|(occupant, _)| occupant.sessions.len()).sum()
    }

    /// Whether groups grant affiliations in this room, or have done so. After loading such a room, the caller must send
    /// [`Input::Site`], because the groups may have changed meanwhile.
    pub fn uses_groups(&self) -> bool {
        groups::are_used(&self.info, &self.affiliations)
    }

    /// Whether the site is no longer open to an occupant. After loading such a room, the caller must send
    /// [`Input::Site`].
    pub fn has_strangers(&self) -> bool {
        !feature::strangers::occupants(self.view()).is_empty()
    }

    /// The approximate number of bytes sent to users since the room was loaded.
    pub fn sent_bytes(&self) -> usize {
        self.outbox.sent_bytes()
    }

    /// Whether the room has accepted a join of this client but has not answered it yet. Until the room answers, the
    /// caller may pass on this client's join and leave presences, but must hold back its other stanzas.
    pub fn has_pending_join(&self, client: &Jid) -> bool {
        self.features.pending_joins().contains(client)
    }

    /// Whether any client of this user has a join that the room has accepted but not answered yet.
    pub fn has_pending_join_of_user(&self, user: &BareJid) -> bool {
        self.features.pending_joins().clients_of(user).next().is_some()
    }

    /// Roughly how many bytes the room sends to a client that joins now.
    pub fn estimated_join_bytes(&self) -> usize {
        const TYPICAL_PRESENCE_BYTES: usize = 512;
        self.occupants.visible_len() * TYPICAL_PRESENCE_BYTES + self.log.history().bytes()
    }

    /// The absent users to notify of activity in the room. A user is included if they are a member or have registered a
    /// nick, and they also match `filter`, accept notifications and may read the room.
    pub fn absent_notifiable_users(&self, filter: impl Fn(&BareJid) -> bool) -> Vec<BareJid> {
        activity::absent_notifiable_users(self.view(), self.features.pending_joins(), filter)
    }

    /// Whether a user may read the room's messages without being an occupant.
    pub fn may_read_while_absent(&self, user: &BareJid) -> bool {
        activity::may_read_while_absent(self.view(), user)
    }

    /// Checks the invariants after every input from now on.
    pub fn enable_invariant_checks(&mut self) {
        self.hooks.enable_invariant_checks();
    }

    /// Enables deliberate bugs. Only the simulator calls this.
    pub fn inject_faults(&mut self, faults: FaultInjection) {
        self.hooks.inject(faults);
    }

    /// The affiliation of a local user, where a service administrator counts as an owner. See
    /// [`Affiliations::effective`].
    pub(crate) fn affiliation(&self, user: &BareJid) -> Affiliation {
        self.affiliations.effective(user, &self.info)
    }

    pub(crate) fn view(&self) -> RoomView<'_> {
        let Self { info, log, occupants, affiliations, outbox, .. } = self;
        RoomView { info, log, occupants, affiliations, now: outbox.now() }
    }

    /// Borrows the read-only view together with the fields that must be mutable to respond to a user.
    pub(crate) fn split(&mut self) -> Parts<'_> {
        let Self { info, log, occupants, affiliations, federation, features, outbox, .. } = self;
        Parts { view: RoomView { info, log, occupants, affiliations, now: outbox.now() }, federation, features, outbox }
    }

    pub(crate) fn federation(&mut self) -> Federation<'_> {
        Federation::new(self)
    }

    pub(crate) fn topology(&self) -> Topology<'_> {
        Topology::new(&self.info, &self.federation, &self.occupants)
    }

    /// Appends a row to the room log.
    ///
    /// The room may be reading its stored log in order to resend it to a domain, a federated room or a reconnecting
    /// client (XEP-0311). A read that is already in progress may miss the new row, so each such resend also gets the
    /// row directly.
    pub(crate) fn append(&mut self, entry: Entry<'_>) -> Arc<DecodedRow> {
        self.append_as_of(entry, None)
    }

    /// Like [`Self::append`], but `as_of`, if given, replaces the current time as the row's timestamp. See
    /// [`RoomLog::append`].
    pub(crate) fn append_as_of(&mut self, entry: Entry<'_>, as_of: Option<UnixMs>) -> Arc<DecodedRow> {
        let digest = entry.digest;
        let logged = self.log.append(entry, as_of, &self.info, &mut self.outbox);
        feature::anonymity::on_append(&logged, &mut self.info, &mut self.outbox);
        self.delivery.on_append(&logged);
        self.federation.on_append(&logged, &self.info, &mut self.outbox);
        self.features.on_append(&logged, digest, &self.info, &mut self.outbox);
        alert::on_append(self, &logged);
        logged
    }

    /// Passes a stanza from a federated room to the federation code. Offers any other stanza to each feature in turn.
    pub(crate) fn handle_stanza(&mut self, stanza: &Stanza) {
        let Some(from) = stanza.head.from.clone() else { return };
        if feature::heartbeat::intercept(self, stanza, &from) || self.federation().intercept(stanza, &from) {
            return;
        }
        let incoming = Incoming::new(stanza, from, &self.occupants);
        if create::is_locked_to(&self.info, &self.affiliations, &incoming) {
            let text = "the room is locked until its owner has configured it: try again in a minute";
            return self.outbox.refuse(&stanza.head, ErrorType::Cancel, Condition::ItemNotFound, text);
        }
        let is_overseer = feature::oversight::is_overseer(self.view(), &incoming.from);
        if !feature::ALL.iter().any(|feature| (feature.handle)(self, &incoming)) {
            feature::refuse_unhandled(&mut self.outbox, &incoming);
        }
        if is_overseer {
            feature::oversight::note_own_membership(self, &incoming.from.to_bare());
        }
    }

    /// Broadcasts a stanza to the local occupants. If the stanza belongs to a room log row, `seq` is that row's
    /// position. The room may be resending its log to some domains after an outage. Those domains do not get a logged
    /// stanza now, because the resend will include it.
    pub(crate) fn broadcast(&mut self, seq: Option<Seq>, variants: impl Into<Variants>) {
        let except = if seq.is_some() { self.delivery.replaying() } else { SmallVec::new() };
        let variants = variants.into();
        if variants.audience == Audience::Presence {
            self.features.members.note_presence();
        }
        broadcast::on_paths(&self.info, &self.occupants, &mut self.outbox, (None, except), seq, variants);
    }
}
