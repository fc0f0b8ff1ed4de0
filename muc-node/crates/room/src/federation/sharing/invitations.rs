//! Invitations for users of other sites. Each site stores an invitation until the next one has confirmed it, and a
//! failure travels back in the same way.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_federation::sharing::terms::{Invitation, MAX_INVITATIONS};
use warren_federation::sharing::{MAX_REASON_CHARS, copy, element, truncate};
use warren_federation::{CopyKind, Record, Site};
use warren_model::peer::route_to;
use warren_model::people::Lookup;
use warren_model::{Affiliation, PeerConfig, Vouch};
use warren_xmpp::{Content, El};

use super::Sharing;
use super::all_sites::IS_MOVING;
use crate::feature::{affiliation, config, invite};
use crate::federation::Topology;
use crate::notice::{self, Fact, NoticeKind, Wording};

/// The peer through which `user` is reached.
pub(super) fn next_site<'a>(site: &'a Site, user: &BareJid) -> Option<&'a PeerConfig> {
    let domain = user.domain().as_str();
    if site.home_domains.contains(domain) || *domain == *site.domain {
        return None;
    }
    route_to(&site.peers, domain)
}

/// Whether this site lacks the account `user`, and may reveal that to `peer`. Other sites' lists may be outdated.
fn is_reported_missing(site: &Site, peer: &BareJid, user: &BareJid) -> bool {
    site.direct_domain.as_deref() == Some(user.domain().as_str())
        && site.peers.get(peer.domain().as_str()).is_some_and(|peer| peer.shares_people)
        && site.people.person(user) == Lookup::Missing
}

impl Sharing<'_> {
    /// The copy that carries a local user's invitation, or `None` if the room sends it straight to the invitee. The
    /// error is the text for the inviter.
    pub(crate) fn route_invitation(&self, from: &Jid, to: &BareJid) -> Result<Option<BareJid>, String> {
        let info = &self.room.info;
        let site = info.site();
        if let Some(source) = info.shares().source().filter(|_| info.config().members_only) {
            return Err(format!("this room comes from {}: ask one of its admins to invite {to}", source.domain()));
        }
        let Some(peer) = next_site(site, to) else { return Ok(None) };
        // Between sites that use XMPP servers, the invitee can receive the invitation and join this room directly.
        let is_direct = site.direct_domain.as_deref() == Some(from.domain().as_str()) && peer.vouch != Vouch::Any;
        if !(is_direct || peer.shares_user_rooms || peer.subscribe || peer.offers_rooms) {
            return Ok(None);
        }
        let refusal = |reason: &str| format!("{to} cannot be invited: {reason}");
        let copy = self.topology().copy_for_invitation(peer).map_err(|reason| refusal(&reason))?;
        let is_remote_owner = self.room.affiliations.listed(&from.to_bare()) >= Affiliation::Admin
            && next_site(site, &from.to_bare()).is_some_and(|peer| peer.remote_owners);
        if !site.is_home_user(from) && !is_remote_owner {
            return Err(refusal("only users of this site may invite people from other sites"));
        }
        if copy::kind_at(&copy, site) == CopyKind::Invited {
            let required = if info.config().members_may_invite() { Affiliation::Member } else { Affiliation::Admin };
            if self.room.affiliation(&from.to_bare()) < required {
                return Err(refusal("only the room's admins may share it with another site"));
            }
            if self.room.affiliation(to) == Affiliation::Outcast {
                return Err(refusal("lift the ban first"));
            }
        }
        Ok(Some(copy))
    }

    /// Adds an invitation to the offer for `copy`, and shares the room with that site if necessary.
    pub(crate) fn queue_invitation(&mut self, copy: &BareJid, from: BareJid, to: BareJid, reason: &str) {
        let offers = &self.room.peer_features.offers.by_copy;
        if offers.get(copy).is_some_and(|offer| offer.invitations.len() >= MAX_INVITATIONS) {
            return self.fail_invitation(&to, format!("too many invitations are waiting for {}", copy.domain()));
        }
        if copy::kind_at(copy, self.room.info.site()) == CopyKind::Invited {
            if self.room.affiliations.get(&to).is_none_or(|row| row.value == Affiliation::None) {
                affiliation::set(self.room, &to, Affiliation::Member, None, None, false);
            }
            // The invitee may arrive long after the last local occupant has left.
            let mut config = self.room.info.config().clone();
            if config.owners.user_created.as_mut().is_some_and(warren_model::UserCreated::make_persistent) {
                config::change(self.room, config);
            }
            self.change_shares(|shares| shares.invited.extend([copy.domain().as_str().into()]));
        }
        let offer = self.room.peer_features.offers.by_copy.entry(copy.clone()).or_default();
        // The clock keeps the serial numbers rising after the store has been restored from a backup.
        offer.invite(
            Invitation { serial: self.now.wall.0, from, to, reason: truncate(reason, MAX_REASON_CHARS) },
            self.now,
        );
        offer.save(copy, &mut self.room.outbox);
        self.room.federation.sharing.invalidate();
    }

    /// Shares a private room with the site of a member whom `admin` has added, if an invitation would. The member could
    /// not enter it otherwise.
    pub(crate) fn share_with_member(&mut self, admin: &Jid, member: &BareJid) {
        let info = &self.room.info;
        if info.config().members_only
            && !info.shares().follows_members
            && !affiliation::is_domain_entry(member)
            && let Ok(Some(copy)) = self.route_invitation(admin, member)
            && copy::kind_at(&copy, info.site()) == CopyKind::Invited
        {
            self.change_shares(|shares| shares.invited.extend([copy.domain().as_str().into()]));
        }
    }

    /// Delivers an invitation from this copy's source, or queues it for the next site.
    pub(super) fn pass_on_invitation(&mut self, source: &BareJid, invitation: Invitation) {
        let Invitation { from, to, reason, .. } = invitation;
        self.change_source(|source| drop(source.undelivered.remove(&to)));
        let site = self.room.info.site();
        let required = if self.room.info.config().members_only { Affiliation::Member } else { Affiliation::None };
        let is_remote_owner = self.room.affiliations.listed(&from) >= Affiliation::Admin;
        let next = if !self.policy().may_vouch(source, &from) && !is_remote_owner {
            Err(format!("{} does not accept the users of {}", site.domain, from.domain()))
        } else if self.room.affiliation(&to) < required {
            Err(format!("{} does not admit this user to the room", site.domain))
        } else if is_reported_missing(site, source, &to) {
            Err(format!("{} has no such person", site.people.site_name(&site.domain)))
        } else if site.is_home_user(&to) {
            let content = Content::empty().with(El::new("invite").child(El::new("reason").text(&reason)));
            for element in content.iter() {
                invite::send_invitation(&self.room.info, &mut self.room.outbox, &element, &from, &to);
            }
            return;
        } else {
            match next_site(site, &to).filter(|peer| *peer.domain != *source.domain().as_str()) {
                Some(peer) => self.topology().copy_for_invitation(peer),
                None => Err(format!("{} knows no site for {}", site.domain, to.domain())),
            }
        };
        match next {
            Ok(copy) => self.queue_invitation(&copy, from, to, &reason),
            Err(reason) => self.fail_invitation(&to, reason),
        }
    }

    /// Reports towards the inviter that an invitation will not arrive.
    pub(super) fn fail_invitation(&mut self, invitee: &BareJid, reason: String) {
        if self.room.info.shares().source().is_some() {
            return self.change_source(|source| {
                if source.undelivered.len() < MAX_INVITATIONS {
                    source.undelivered.insert(invitee.clone(), reason);
                }
            });
        }
        // Without the membership that the invitation has granted, the sites on the route lose their copies.
        let is_member = self.room.affiliations.get(invitee).is_some_and(|row| row.value == Affiliation::Member);
        if is_member && !self.room.info.is_declared() {
            affiliation::set(self.room, invitee, Affiliation::None, None, None, false);
        }
        let room = self.room.info.jid().clone();
        let text = format!("The invitation for {invitee} was not delivered: {reason}.");
        let wording = Wording::new(&text, Fact::new("invitation-failed").user(invitee.as_str()));
        notice::post(self.room, NoticeKind::Blocked, &room, wording.with(Fact::reason(&reason)));
    }

    pub(super) fn send_due_delivery_reports(&mut self) {
        let source = self.room.info.shares().active_source();
        let source = source.filter(|it| it.has_reports() && self.policy().is_allowed_peer(&it.room));
        let Some(source) = source.cloned() else { return self.room.federation.sharing.reports.stop() };
        let timers = self.policy().peer_timers(&source.room);
        if self.room.federation.sharing.reports.poll(timers, self.now.mono) {
            let report = |user: &BareJid| element("undelivered").attr("jid", user.as_str());
            let failures = source.undelivered.iter().map(|(invitee, reason)| report(invitee).text(reason));
            let losses = source.forgotten.iter().map(|(user, value)| report(user).attr("lost", value.as_str()));
            for report in failures.chain(losses) {
                self.room.offers().send_signal(&source.room, None, report);
            }
        }
    }

    pub(super) fn handle_undelivered(&mut self, copy: &BareJid, invitee: &BareJid, reason: &str) {
        if let Some(offer) = self.room.peer_features.offers.by_copy.get_mut(copy)
            && offer.take_invitee(invitee)
        {
            offer.save(copy, &mut self.room.outbox);
            self.fail_invitation(invitee, reason.to_owned());
        }
        self.room.offers().send_signal(copy, None, element("noted").attr("jid", invitee.as_str()));
    }

    pub(super) fn handle_noted(&mut self, peer: &BareJid, invitee: &BareJid) {
        if self.room.info.shares().source() == Some(peer) {
            self.change_source(|source| {
                source.undelivered.remove(invitee);
                source.forgotten.remove(invitee);
            });
        }
    }

    /// Shares a room that an invitation has shared with exactly the sites that lead to its members. A site on the route
    /// thus needs no invitation after it has lost its store or was paired again. A password ends the sharing.
    pub(super) fn update_routes(&mut self) {
        let info = &self.room.info;
        let shares = info.shares();
        if !shares.is_invited_copy() && !shares.follows_members && shares.invited.is_empty() {
            return;
        }
        let is_shareable = info.config().password.is_none();
        let members = self.room.affiliations.iter().filter(|row| is_shareable && row.value >= Affiliation::Member);
        let remote: Vec<_> =
            members.filter(|row| !info.site().home_domains.contains(row.jid.domain().as_str())).collect();
        let routes: BTreeSet<_> =
            remote.iter().filter_map(|row| Some(&next_site(info.site(), &row.jid)?.domain)).collect();
        let is_usable = |peer: &&PeerConfig| {
            let is_source = shares.source().is_some_and(|source| *source.domain().as_str() == *peer.domain);
            let may_start = || {
                self.topology()
                    .copy_for_invitation(peer)
                    .is_ok_and(|it| copy::kind_at(&it, info.site()) == CopyKind::Invited)
            };
            !is_source && (shares.invited.contains(&peer.domain) || may_start())
        };
        let peers = routes.into_iter().filter_map(|domain| info.site().peers.get(domain));
        let invited: BTreeSet<_> = peers.filter(is_usable).map(|peer| peer.domain.clone()).collect();
        let new_routes: Vec<_> = invited.difference(&shares.invited).cloned().collect();
        let follows_members = !remote.is_empty();
        self.change_shares(|shares| {
            shares.invited = invited;
            shares.follows_members = follows_members;
        });
        for site in &new_routes {
            self.room.sender().update_access();
            self.room.federation.access.inherit_from_departed_hub(site);
            self.room.federation.save_with_log(&self.room.info, &self.room.log, &mut self.room.outbox);
        }
    }

    /// Deletes the waiting invitations from and to an erased user.
    pub(crate) fn forget_invitations(&mut self, user: &BareJid) {
        self.forget_in_snapshot(user);
        for (copy, offer) in &mut self.room.peer_features.offers.by_copy {
            let before = offer.invitations.len();
            offer.invitations.retain(|invitation| invitation.from != *user && invitation.to != *user);
            if offer.invitations.len() < before {
                offer.save(copy, &mut self.room.outbox);
            }
        }
        self.change_source(|source| {
            source.undelivered.remove(user);
            source.forgotten.remove(user);
            source.queued_bans.retain(|_, by| by != user);
        });
    }
}

impl Topology<'_> {
    fn copy_for_invitation(self, peer: &PeerConfig) -> Result<BareJid, String> {
        let info = self.info;
        let here = &info.site().domain;
        let there = &peer.domain;
        let address = |kind| copy::address(info.jid(), kind, there, info.site());
        let is_user_room = info.shares().is_invited_copy() || !info.is_declared() && info.config().uplink().is_none();
        if info.config().password.is_some() {
            return Err("a room with a password cannot be shared with another site".to_owned());
        }
        if info.policy().destination().is_some() {
            return Err(IS_MOVING.to_owned());
        }
        if peer.suspended {
            return Err(format!("the administrator of {here} has suspended the link to {there}"));
        }
        if let Some(copy) = address(CopyKind::Followed).filter(|copy| self.is_offered_as(copy)) {
            return Ok(copy);
        }
        if !is_user_room || self.policy().is_shared_by_configuration(peer) {
            return Err(
                "administrators decide which sites have this room; people there join it from their own room list"
                    .to_owned(),
            );
        }
        if !peer.shares_user_rooms {
            return Err(format!("the administrator of {here} has not allowed users to share rooms with {there}"));
        }
        address(CopyKind::Invited).ok_or_else(|| "the room's name is too long".to_owned())
    }
}
