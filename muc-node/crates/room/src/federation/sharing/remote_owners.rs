//! The state behind [`crate::feature::remote_owner`]: the ranks of owners and admins in a copy, and their bans that
//! have not reached the source yet.

use jid::BareJid;
use warren_federation::sharing::{MAX_REASON_CHARS, truncate};
use warren_federation::{Shares, Version};
use warren_model::Affiliation;
use warren_model::fault::injected;
use warren_xmpp::{Condition, El, ErrorType, IqType, Stanza, StanzaError, StanzaWriter, ns};

use super::Sharing;
use super::invitations::next_site;
use crate::feature::affiliation;
use crate::feature::remote_owner::on_behalf_of;
use crate::notice::{self, NoticeKind};
use crate::state::{Affiliations, Refusal};

/// The id of a queued ban is this prefix and the banned address.
const BAN_ID_PREFIX: &str = "ban:";

/// Whether `user` is banned only from this copy, so that its source cannot lift the ban.
pub(crate) fn has_site_ban(shares: &Shares, user: &BareJid, affiliations: &Affiliations) -> bool {
    shares.active_source().is_some_and(|source| !source.queued_bans.contains_key(user))
        && is_local_ban(user, affiliations)
}

fn is_local_ban(user: &BareJid, affiliations: &Affiliations) -> bool {
    affiliations.get(user).is_some_and(|row| row.value == Affiliation::Outcast && !row.managed)
}

impl Sharing<'_> {
    /// The affiliation that this copy gives to an entry of the offer. Both sites must allow a rank.
    pub(super) fn ranked(&self, user: &BareJid, offered: Affiliation) -> Affiliation {
        let info = &self.room.info;
        let source = info.shares().active_source().filter(|source| {
            source.notes.grants_ranks
                && info.site().peers.get(source.room.domain().as_str()).is_some_and(|peer| peer.remote_owners)
        });
        source.map_or(offered, |source| source.notes.ranked(user, offered))
    }

    /// Follows a withdrawal, a change of the FederationPeer, and the end of a queued ban.
    pub(super) fn maintain_remote_owners(&mut self) {
        let Some(source) = &self.room.info.shares().source else { return };
        let mut queued = source.queued_bans.clone();
        queued.retain(|user, _| !source.is_withdrawn && is_local_ban(user, &self.room.affiliations));
        if !queued.is_empty() && self.room.federation.sharing.ban_requests.deadline().is_none() {
            self.room.federation.sharing.ban_requests.start(self.now.mono);
        }
        self.store_source(|source| source.queued_bans = queued);
        let outdated = self.offered_entries().filter_map(|row| {
            let value = self.ranked(&row.jid, row.value.min(Affiliation::Member));
            (value != row.value).then(|| (row.jid.clone(), value))
        });
        for (user, value) in outdated.collect::<Vec<_>>() {
            affiliation::set(self.room, &user, value, None, None, true);
        }
    }

    /// Checks that `copy` may act for `user`, and that this room's list makes the user an owner or an admin.
    pub(crate) fn authorize_remote_owner(&mut self, copy: &BareJid, user: &BareJid) -> Result<(), Refusal> {
        let offer = self.room.peer_features.offers.by_copy.get(copy);
        let is_shared = offer.is_some_and(|offer| offer.is_current() && offer.state.acknowledged() != Version::NONE);
        if !is_shared || !self.policy().is_allowed_peer(copy) || self.room.offers().awaits_state_of(copy) {
            let text = "the room's site is not sharing it with yours at the moment: try again later";
            return Err((ErrorType::Wait, Condition::RecipientUnavailable, text));
        }
        let info = &self.room.info;
        let is_users_site = next_site(info.site(), user)
            .is_some_and(|peer| peer.remote_owners && *peer.domain == *copy.domain().as_str());
        if !is_users_site && !injected(self.room.hooks.faults().any_site_acts_for_owner) {
            let text = "the administrator of the room's site has not allowed your site to act for you (remoteOwners)";
            return Err((ErrorType::Auth, Condition::Forbidden, text));
        }
        let listed = self.room.affiliations.listed_unless_banned(user, info);
        // A peer cannot vouch for the rights of a service administrator.
        if listed < Affiliation::Admin || listed != self.room.affiliation(user) {
            return Err((
                ErrorType::Auth,
                Condition::Forbidden,
                "only the room's current owners and admins may do this",
            ));
        }
        Ok(())
    }

    /// The source, if a request can reach it now.
    pub(crate) fn reachable_source(&self) -> Option<BareJid> {
        let source = self.room.info.shares().source()?;
        let is_up = self.room.federation.is_up(source) && self.room.delivery.path_is_up(source.domain().as_str());
        is_up.then(|| source.clone())
    }

    /// Makes a copy pass on the ban of `user`. An original room ignores the call.
    pub(crate) fn queue_ban(&mut self, user: &BareJid, by: &BareJid) {
        if !injected(self.room.hooks.faults().ban_not_forwarded)
            && self.store_source(|source| drop(source.queued_bans.insert(user.clone(), by.clone())))
        {
            self.room.federation.sharing.ban_requests.start(self.now.mono);
        }
    }

    pub(super) fn send_due_bans(&mut self) {
        let source = self.room.info.shares().active_source();
        let source = source.filter(|it| !it.queued_bans.is_empty() && self.policy().is_allowed_peer(&it.room));
        let Some(source) = source else { return self.room.federation.sharing.ban_requests.stop() };
        let timers = self.policy().peer_timers(&source.room);
        if !self.room.federation.sharing.ban_requests.poll(timers, self.now.mono)
            || source.is_cut_off()
            || !self.room.delivery.path_is_up(source.room.domain().as_str())
        {
            return;
        }
        for (user, by) in &source.queued_bans {
            let reason = self.room.affiliations.get(user).and_then(|row| row.reason.as_deref());
            let item = El::new("item").attr("jid", user.as_str()).attr("affiliation", "outcast");
            let item = item.children(reason.map(|reason| El::new("reason").text(reason)));
            let request = StanzaWriter::new(IqType::Set)
                .from(self.room.info.jid().as_str())
                .id(Some(&format!("{BAN_ID_PREFIX}{user}")))
                .el(on_behalf_of(by).child(El::ns("query", ns::MUC_ADMIN).child(item)));
            self.room.outbox.send_to_peer(&source.room, request.finish().to(&source.room));
        }
    }

    /// A queued ban has replaced an entry of `copy`. Whatever the decision, a new offer restores the current one.
    pub(crate) fn finish_remote_request(&mut self, copy: &BareJid, request: &Stanza) {
        if banned_address(request).is_some() {
            self.room.offers().renew_offer(copy);
        }
    }

    /// Returns true if the source's stanza responds to a queued ban.
    pub(crate) fn handle_ban_response(&mut self, source: &BareJid, response: &Stanza) -> bool {
        let Some(user) = banned_address(response) else { return false };
        if !self.room.info.shares().active_source().is_some_and(|source| source.queued_bans.contains_key(&user)) {
            return true;
        }
        if !response.head.type_.is_error() {
            affiliation::set(self.room, &user, Affiliation::Outcast, None, None, true);
        } else if let Some(error) = StanzaError::read(&response.content)
            && error.by.as_ref().is_some_and(|by| by == source)
            && matches!(error.condition, Condition::Forbidden | Condition::NotAllowed | Condition::Conflict)
        {
            affiliation::set(self.room, &user, Affiliation::None, None, None, false);
            let site = self.room.info.site().people.site_name(source.domain().as_str());
            let reason = truncate(&error.text.unwrap_or_default(), MAX_REASON_CHARS);
            let text = format!("A ban from this site was lifted, because {site} has refused it: {reason}.");
            notice::post(self.room, NoticeKind::Announcement, source, &text);
        }
        true
    }
}

fn banned_address(stanza: &Stanza) -> Option<BareJid> {
    BareJid::new(stanza.head.id.as_deref()?.strip_prefix(BAN_ID_PREFIX)?).ok()
}
