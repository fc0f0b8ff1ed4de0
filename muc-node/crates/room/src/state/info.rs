//! A room's identity and configuration, and the rules that follow from the configuration alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::BareJid;
use warren_federation::{Policy, Shares};
use warren_model::conversation::is_conversation;
use warren_model::{
    Affiliation, Anonymity, CreatedWebhook, Epoch, Generation, LogRow, Now, OutagePolicy, PeerConfig, RemoteMembers,
    RemotePolicy, Role, RoomConfig, RoomId, RoomInstance, RoomRow, Row, Seq, UnixMs, UserCreated, Webhook,
};

use super::{AnonymousPast, DecodedRow, Occupant, Outbox, RoomLog};
use crate::ids::Keys;
use crate::io::{Effect, Site};
use crate::payload::Payload;
use crate::store_tools::config_to_store;

/// The identity, the keys and the current configuration of a room.
#[derive(Debug)]
pub(crate) struct RoomInfo {
    /// The room's record as it was last written to the store. Its `config` is empty until the first write.
    row: RoomRow,
    keys: Keys,
    config: Arc<RoomConfig>,
    site: Arc<Site>,
    epoch: Epoch,
    shares: Shares,
    /// Derived from `shares` and `site`.
    standby: Option<BareJid>,
    /// The room is a conversation in which one member blocks the other.
    conceals_members: bool,
    anonymous_past: AnonymousPast,
    created_webhooks: BTreeMap<Box<str>, CreatedWebhook>,
}

impl RoomInfo {
    pub(crate) fn new(row: RoomRow, keys: Keys, config: RoomConfig, site: Arc<Site>, epoch: Epoch) -> Self {
        Self {
            row,
            keys,
            config: Arc::new(config),
            site,
            epoch,
            shares: Shares::default(),
            standby: None,
            conceals_members: false,
            anonymous_past: AnonymousPast::default(),
            created_webhooks: BTreeMap::new(),
        }
    }

    /// A declared webhook hides a created one of the same name.
    pub(crate) fn webhook(&self, name: &str) -> Option<&Webhook> {
        self.config.clients.webhooks.get(name).or_else(|| Some(&self.created_webhooks.get(name)?.webhook))
    }

    pub(crate) fn webhooks(&self) -> impl Iterator<Item = &Webhook> {
        self.config.clients.webhooks.values().chain(self.created_webhooks.values().map(|created| &created.webhook))
    }

    /// The caller stores any change.
    pub(crate) fn created_webhooks_mut(&mut self) -> &mut BTreeMap<Box<str>, CreatedWebhook> {
        &mut self.created_webhooks
    }

    pub(crate) fn shares(&self) -> &Shares {
        &self.shares
    }

    pub(crate) fn set_shares(&mut self, shares: Shares) {
        self.standby = shares.standby(&self.site);
        self.shares = shares;
    }

    /// The copy on the hub's standby, if this is a ship's copy of a hub's room.
    pub(crate) fn standby(&self) -> Option<&BareJid> {
        self.standby.as_ref()
    }

    /// The hub's room, if this is the copy on that hub's standby.
    pub(crate) fn primary(&self) -> Option<&BareJid> {
        self.shares.primary(&self.site)
    }

    /// The rules for federation that follow from the configuration.
    pub(crate) fn policy(&self) -> Policy<'_> {
        Policy {
            room: self.jid(),
            config: &self.config,
            site: &self.site,
            shares: &self.shares,
            standby: self.standby(),
        }
    }

    /// The room's key in the store.
    pub(crate) fn id(&self) -> RoomId {
        self.row.id
    }

    pub(crate) fn jid(&self) -> &BareJid {
        &self.row.jid
    }

    /// Distinguishes the room from earlier ones with the same address.
    pub(crate) fn instance(&self) -> RoomInstance {
        self.row.instance
    }

    /// The ownership epoch in which the room was loaded. This counter increases whenever a node takes ownership of the
    /// room.
    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub(crate) fn keys(&self) -> &Keys {
        &self.keys
    }

    pub(crate) fn config(&self) -> &RoomConfig {
        &self.config
    }

    pub(crate) fn site(&self) -> &Site {
        &self.site
    }

    /// Replaces the site's configuration, and returns the previous one.
    pub(crate) fn replace_site(&mut self, site: Arc<Site>) -> Arc<Site> {
        self.standby = self.shares.standby(&site);
        std::mem::replace(&mut self.site, site)
    }

    /// Activates and stores a configuration, and returns the previous one.
    pub(crate) fn replace_config(
        &mut self,
        config: Arc<RoomConfig>,
        log: &RoomLog,
        outbox: &mut Outbox,
    ) -> Arc<RoomConfig> {
        let old = std::mem::replace(&mut self.config, config);
        outbox.push(Effect::ConfigChanged(self.config.clone()));
        self.persist(log, outbox);
        old
    }

    /// Stores the time since which an on-demand room (see [`Self::is_on_demand`]) has been empty, or `None` if it is
    /// occupied.
    pub(crate) fn set_empty_since(&mut self, at: Option<UnixMs>, log: &RoomLog, outbox: &mut Outbox) {
        if let Some(creation) = &mut Arc::make_mut(&mut self.config).owners.user_created {
            creation.empty_since = at;
        }
        outbox.push(Effect::ConfigChanged(self.config.clone()));
        self.persist(log, outbox);
    }

    /// Writes the room's record to the store, with the current configuration and the log positions of the subject and
    /// of the newest row.
    pub(crate) fn persist(&mut self, log: &RoomLog, outbox: &mut Outbox) {
        self.row.config = config_to_store(&self.config);
        self.row.subject_seq = log.subject().map_or(Seq(0), |logged| logged.row.seq);
        self.row.head = log.head();
        outbox.persist(Row::Room(self.row.clone()));
    }

    /// Whether the room has not stored a configuration yet.
    pub(crate) fn is_new(&self) -> bool {
        self.row.config.is_empty()
    }

    /// The uid and the generation of the FederatedRoom that is currently applied. The uid is empty if there is none.
    pub(crate) fn declared_by(&self) -> (&str, Generation) {
        (&self.row.object_uid, Generation(self.row.generation))
    }

    /// Whether a FederatedRoom is currently applied.
    pub(crate) fn has_declaration(&self) -> bool {
        !self.row.object_uid.is_empty()
    }

    /// Whether the room has already applied this generation and configuration of the FederatedRoom `uid`, or a later
    /// generation.
    pub(crate) fn is_declared_as(&self, uid: &str, generation: Generation, config: &RoomConfig) -> bool {
        let applied = Generation(self.row.generation);
        let same = || RoomConfig { owners: self.config.owners.clone(), ..config.clone() } == *self.config;
        self.row.object_uid == uid && (applied > generation || applied == generation && same())
    }

    /// Records the uid and the generation of the room's FederatedRoom resource. Returns the configuration that the
    /// caller must activate, or `None` if nothing changes.
    ///
    /// An empty `uid` means that the resource was deleted. The room then continues as a user-created room.
    pub(crate) fn accept_declaration(
        &mut self,
        uid: String,
        generation: Generation,
        config: &RoomConfig,
    ) -> Option<RoomConfig> {
        let config = if uid.is_empty() && self.has_declaration() {
            config.retained()
        } else if uid.is_empty() {
            let mut undeclared = config.clone();
            undeclared.owners.user_created.get_or_insert_default();
            undeclared
        } else if self.is_new() {
            // A new room takes the resource's settings as they are. An existing room (the next branch) keeps a
            // restriction if the resource would lift it only by omitting a field.
            RoomConfig { owners: self.config.owners.clone(), ..config.clone() }
        } else {
            self.config.with_declaration(config)
        };
        if self.row.object_uid == uid && self.row.generation == generation.0 && *self.config == config {
            // This case is common, because the resource is applied again after every restart.
            return None;
        }
        self.row.object_uid = uid;
        self.row.generation = generation.0;
        Some(config)
    }

    /// The name of the FederatedRoom for messages to users, or its uid if the name is unknown.
    pub(crate) fn resource_name(&self) -> &str {
        self.config.resource.as_deref().unwrap_or(&self.row.object_uid)
    }

    /// The occupant JID for a nick. It is always valid, because nicks are taken from the resources of JIDs.
    pub(crate) fn occupant_jid(&self, nick: &str) -> String {
        let room = self.jid().as_str();
        let mut jid = String::with_capacity(room.len() + 1 + nick.len());
        jid.push_str(room);
        jid.push('/');
        jid.push_str(nick);
        jid
    }

    /// Whether an occupant with this role sees real JIDs (XEP-0045 4.2).
    pub(crate) fn sees_real_jids(&self, role: Role) -> bool {
        self.is_non_anonymous() || role == Role::Moderator
    }

    /// Whether only moderators may learn who wrote a message. That is so if the room is semi-anonymous, or if this room
    /// or the author's was when the message was written.
    pub(crate) fn is_anonymous(&self, logged: &DecodedRow) -> bool {
        !self.is_non_anonymous()
            || self.anonymous_past.covers(logged.row.seq)
            || matches!(&logged.payload, Payload::Message(message) if message.anonymous)
    }

    /// See [`AnonymousPast::conceals`].
    pub(crate) fn conceals_account(&self, user: &BareJid) -> bool {
        self.anonymous_past.conceals(user, &self.keys)
    }

    /// The caller stores any change.
    pub(crate) fn anonymous_past_mut(&mut self) -> (&mut AnonymousPast, &Keys) {
        (&mut self.anonymous_past, &self.keys)
    }

    /// The role that an occupant with this affiliation gets on joining (XEP-0045 5.1.2).
    pub(crate) fn initial_role(&self, affiliation: Affiliation) -> Role {
        match affiliation {
            Affiliation::Owner | Affiliation::Admin => Role::Moderator,
            _ if self.config.moderated && affiliation < Affiliation::Member => Role::Visitor,
            _ => Role::Participant,
        }
    }

    /// The role of an occupant whose affiliation changes.
    pub(crate) fn role_after_affiliation_change(&self, role: Role, old: Affiliation, new: Affiliation) -> Role {
        match (role, self.initial_role(new)) {
            (_, Role::Moderator) => Role::Moderator,
            // A former admin or owner loses the moderator role that came with the affiliation.
            (Role::Moderator, initial) if old >= Affiliation::Admin => initial,
            (Role::Visitor, initial) => initial,
            (role, _) => role,
        }
    }

    /// Whether the presence of occupants with this role is withheld from broadcasts.
    pub(crate) fn hides_role(&self, role: Role) -> bool {
        self.conceals_members || self.config.broadcast_roles().is_some_and(|roles| !roles.contains(&role))
    }

    pub(crate) fn set_conceals_members(&mut self, conceals_members: bool) {
        self.conceals_members = conceals_members;
    }

    /// Whether a hidden occupant is hidden from peers too. Only a block hides a member of a conversation.
    pub(crate) fn conceals_hidden_occupants(&self) -> bool {
        is_conversation(self.jid())
    }

    /// Whether other users and peers must not learn that `occupant` is present.
    pub(crate) fn conceals(&self, occupant: &Occupant) -> bool {
        occupant.hidden && self.conceals_hidden_occupants()
    }

    /// Whether a FederatedRoom declares the room.
    pub(crate) fn is_declared(&self) -> bool {
        self.config.owners.user_created.is_none()
    }

    /// Whether this is a new user-created room that still waits for its owner to configure it (XEP-0045 10.1).
    pub(crate) fn is_locked(&self) -> bool {
        self.creation().is_some_and(|creation| creation.locked.is_some())
    }

    /// How a user created the room, or `None` if a FederatedRoom resource declares it.
    pub(crate) fn creation(&self) -> Option<&UserCreated> {
        self.config.owners.user_created.as_ref()
    }

    /// Whether this is an on-demand room: a room `NAME%DOMAIN` that was created when a user joined it, and that
    /// federates with the room `NAME` of another site.
    pub(crate) fn is_on_demand(&self) -> bool {
        self.creation().is_some_and(|creation| creation.on_demand)
    }

    /// Whether the room lets each federated site decide the affiliations and roles of that site's users.
    pub(crate) fn trusts_peers(&self) -> bool {
        self.config.federation.as_ref().and_then(|federation| federation.remote_members)
            == Some(RemoteMembers::TrustPeer)
    }

    /// Whether the roles and affiliations of the occupants who have joined through `peer` are those that it reports.
    pub(crate) fn accepts_privileges_from(&self, peer: &BareJid) -> bool {
        self.trusts_peers() || self.policy().is_equal(peer)
    }

    /// Like [`Self::trusts_peers`], but a copy trusts only the rooms that it follows, and a standby whom its hub does.
    pub(crate) fn trusts(&self, peer: &BareJid) -> bool {
        let is_covered = || {
            self.shares.source().is_none()
                || self.policy().follows(peer)
                || self.shares.delegation().is_some_and(|delegation| delegation.trusts_sites)
        };
        self.trusts_peers() && is_covered() || self.policy().is_equal(peer)
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.outage_policy().is_some()
    }

    /// What this room does while its primary, the federated room that orders all messages, is unreachable. `None` if
    /// this room is not a replica of a primary.
    pub(crate) fn outage_policy(&self) -> Option<OutagePolicy> {
        self.config.uplink()?.replica
    }

    /// Whether the link to the site of the room `peer` is slow, by its profile or by measurement. To save bandwidth, the
    /// two sites then exchange only joins, departures and messages.
    pub(crate) fn has_slow_link(&self, peer: &BareJid) -> bool {
        self.site.peers.get(peer.domain().as_str()).is_some_and(|config| config.slow)
    }

    /// Like [`Self::has_slow_link`], for a decision that cannot be revised when the bearer changes.
    pub(crate) fn has_slow_profile(&self, peer: &BareJid) -> bool {
        self.site.peers.get(peer.domain().as_str()).is_some_and(PeerConfig::is_always_slow)
    }

    /// The policy for actions by moderators of the federated room `peer`. This room's setting overrides the one in the
    /// FederationPeer resource.
    pub(crate) fn remote_policy(&self, peer: &BareJid) -> RemotePolicy {
        let domain = peer.domain().as_str();
        let for_room = self.config.federation.as_ref().and_then(|federation| federation.remote.get(domain));
        let delegated = self.policy().site_terms(domain).map(|terms| &terms.remote);
        let for_site = delegated.or_else(|| self.site.peers.get(domain).map(|config| &config.remote));
        let for_site = for_site.copied().unwrap_or_default();
        for_room.map_or(for_site, |policy| policy.completed_by(for_site))
    }

    /// Whether all occupants may see real JIDs. In presences to federated rooms, this affects only `<item/>`: the
    /// `<fmuc/>` element always includes the real JID.
    pub(crate) fn is_non_anonymous(&self) -> bool {
        self.config.anonymity == Anonymity::NonAnonymous
    }

    /// The `stanza-id` (XEP-0359) of a room log row.
    pub(crate) fn id_of(&self, row: &LogRow) -> Box<str> {
        self.keys.row_id(row)
    }

    /// The id that encodes a row's position in this room's log. Federated rooms use it to acknowledge the row. Unlike
    /// [`Self::id_of`], it is issued by this room even if the message came from another site.
    pub(crate) fn position_id(&self, row: &LogRow) -> Box<str> {
        self.keys.encode(row.epoch, row.seq)
    }

    /// The limit in bytes on the recent messages that the room keeps in memory, and on those that it sends to one
    /// joining client.
    pub(crate) fn max_history_bytes(&self) -> usize {
        usize::try_from(self.site.limits.max_history_bytes).unwrap_or(usize::MAX)
    }

    /// The earliest timestamp that the join history may include, according to its maximum age.
    pub(crate) fn history_cutoff(&self, now: Now) -> UnixMs {
        let age = self.config.history.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        age.map_or_default(|age| UnixMs(now.wall.0.saturating_sub(age)))
    }
}
