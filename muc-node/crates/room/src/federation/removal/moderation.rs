//! Handles kicks, bans and message moderation from other sites. This room's configuration decides whether they apply
//! here too. If another site blocks a user who stays in this room, this room sends a notice that the user's messages no
//! longer reach that site.

use jid::{BareJid, Jid};
use warren_federation::{BanSignal, Fmuc, MucUser, wire};
use warren_model::{Affiliation, PeeringState, RemoteKick};
use warren_xmpp::broadcast::{Audience, Variants};
use warren_xmpp::form::exceeds_chars;
use warren_xmpp::{Condition, El, ErrorType, Kind, MessageType, PresenceType, Stanza, StanzaError, StanzaWriter, ns};

use super::{Removal, RemovalSender};
use crate::feature::{MAX_REASON_CHARS, Moderation, affiliation, foreign_moderator_id, leave, moderation_notice};
use crate::federation::presence;
use crate::notice::{self, Fact, NoticeKind, Wording};
use crate::payload::{Cause, Leave};

impl Removal<'_> {
    /// Handles a peer's kick or ban of a user who joined here or through another peer (XEP-0289 5.5). Returns true if
    /// the stanza was such a removal.
    ///
    /// A ban by the peer does not change this room's affiliation list, because each site has its own. This room kicks
    /// the user and remembers the ban separately (see [`super::remote_bans`]).
    pub(in crate::federation) fn handle_remote_kick(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) -> bool {
        let MucUser { codes, reason, actor, .. } = MucUser::read(&stanza.content);
        let removal = stanza.head.type_ == PresenceType::Unavailable
            && codes.iter().any(|code| matches!(code, 307 | 301 | 321 | 322));
        let is_connected = matches!(
            self.room.federation.peering_state(peer),
            // Accept a removal even while this room is still joining the peer. This room joins on behalf of one of its
            // users, and the peer may remove that user.
            Some(PeeringState::Joining | PeeringState::Syncing | PeeringState::Up)
        );
        // Exclude the case in which the peer only reports that it removed a user who joined there. Such a presence has
        // a sequence id (`fmuc.id`) and no `<relayed/>`. The same client may also have joined this room directly, and
        // must not be removed here.
        let is_peer_user = fmuc.id.is_some() && !fmuc.relayed;
        if !removal || !is_connected || is_peer_user {
            return false;
        }
        // A sequenced stanza only reports that the user has left the peer room, so it is no ban to remember.
        let (is_ban, is_tracked) = (codes.contains(&301) && fmuc.id.is_none(), fmuc.ban == Some(BanSignal::Tracked));
        let Some(nick) = self.room.occupants.by_jid(user).map(|occupant| occupant.nick.clone()) else {
            let Some((home, remote_nick)) = self.topology().route_via_other_peer(peer, user) else { return false };
            self.room.sequence().accept_sequenced(peer, fmuc);
            if self.room.info.remote_policy(peer).kick == RemoteKick::Honour {
                if is_ban {
                    self.sender().remember_ban(peer, user, reason.as_deref(), is_tracked);
                }
                // Forward the removal towards the user's own site, which applies its own policy.
                let cause = if codes.contains(&301) { Cause::Banned } else { Cause::Kicked };
                let actor = presence::local_actor_nick(self.room.view(), peer, actor);
                self.room.sender().presence().send_exclusion_to_peer(
                    &home,
                    user,
                    &remote_nick,
                    &Leave { cause, reason, actor, ..Leave::default() },
                );
            }
            return true;
        };
        self.room.sequence().accept_sequenced(peer, fmuc);
        if self.room.info.is_on_demand() && !codes.contains(&307) {
            self.ban_from_on_demand_room(
                peer,
                user,
                reason.as_deref().unwrap_or("You are not allowed to join the upstream room"),
            );
            return true;
        }
        let actor = presence::local_actor_nick(self.room.view(), peer, actor);
        if self.room.info.remote_policy(peer).kick == RemoteKick::Honour {
            if is_ban {
                self.sender().remember_ban(peer, user, reason.as_deref(), is_tracked);
            }
            if let Some(peering) = self.room.federation.peering_mut(peer).filter(|peering| peering.is_openfire()) {
                peering.roster.queue_leave(user.clone(), nick.clone());
            }
            leave::remove_occupant(
                self.room,
                &nick,
                &Leave {
                    cause: Cause::Kicked,
                    banned_remotely: codes.contains(&301),
                    reason,
                    actor,
                    ..Leave::default()
                },
            );
        } else if codes.contains(&307) {
            // The policy ignores the kick, so announce the user to the peer again.
            let as_join = self.topology().is_uplink_or_candidate(peer);
            self.room.sender().sequence().announce_occupant(peer, &nick, as_join);
        } else if self.sender().record_blocked_user(peer, user) {
            self.sender().send_removal_ignored(peer, wire::user_element(user));
            let reason = reason.as_deref().filter(|reason| !reason.is_empty());
            let suffix = reason.map_or_default(|reason| format!(" ({reason})"));
            let text = match &actor {
                Some(by) => format!(
                    "{nick} was banned from {peer} by {by}{suffix} but remains here. That room does not receive this user's messages."
                ),
                // The peer names no actor if the user was already banned there before joining this room.
                None => format!("{nick} is in this room, but {peer} does not receive this user's messages{suffix}."),
            };
            let fact = Fact::new("user-blocked").site(peer.domain().as_str()).user(&nick);
            let wording = Wording::new(&text, fact)
                .with(actor.map(|by| Fact::new("banned-by").user(&by)))
                .with(reason.map(Fact::reason));
            self.room.broadcast(None, notice::transient(&self.room.info, NoticeKind::Blocked, Some(peer), wording));
        }
        true
    }

    /// Handles a peer's refusal to admit a local user, and notifies that user, who can still talk in this room. Returns
    /// false if the error concerns something else.
    pub(in crate::federation) fn handle_user_refused(
        &mut self,
        peer: &BareJid,
        stanza: &Stanza,
        error: &StanzaError,
    ) -> bool {
        let Some(user) = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.from) else { return false };
        if stanza.head.kind() != Kind::Presence
            || ![Condition::RegistrationRequired, Condition::Forbidden].contains(&error.condition)
            || !matches!(self.room.federation.peering_state(peer), Some(PeeringState::Syncing | PeeringState::Up))
        {
            return false;
        }
        if self.room.occupants.by_jid(&user).is_none() {
            if error.condition == Condition::Forbidden {
                self.room.sender().health().record_refused_relay(peer, &user);
            }
            return false;
        }
        // A Warren peer uses `forbidden` only for a user whom its `vouch` setting does not cover.
        if error.condition == Condition::Forbidden
            && let Some(peering) = self.room.federation.peering_mut(peer).filter(|peering| peering.is_warren())
        {
            peering.health.refused_by_peer().insert(&user, None);
        }
        let (fact, reason) = match error.condition {
            Condition::RegistrationRequired => ("members-only", "That room is members-only"),
            _ => ("not-admitted", "That site does not allow you to join"),
        };
        if self.room.info.is_on_demand() {
            self.ban_from_on_demand_room(peer, &user, reason);
        } else if self.sender().record_blocked_user(peer, &user) {
            let text = format!("Your messages are not delivered to {peer}. {reason}.");
            let wording = Wording::new(&text, Fact::new(fact).site(peer.domain().as_str()));
            notice::send(&self.room.info, &mut self.room.outbox, &user, NoticeKind::Blocked, peer, wording);
        }
        true
    }

    /// Bans a user whom the upstream room has refused. An on-demand room only mirrors its upstream room, so that room
    /// decides who may read the messages.
    fn ban_from_on_demand_room(&mut self, peer: &BareJid, user: &Jid, cause: &str) {
        let reason = format!("{cause}. If that has changed, join {peer} directly.");
        affiliation::set(self.room, &user.to_bare(), Affiliation::Outcast, Some(&reason), None, false);
    }

    /// Handles a peer's report that it ignored a ban or moderation by this room (see [`Self::send_removal_ignored`]),
    /// and notifies this room's moderators. Returns false if the error stanza is not such a report.
    pub(in crate::federation) fn handle_removal_ignored(&mut self, peer: &BareJid, stanza: &Stanza) -> bool {
        let fmuc = Fmuc::read(&stanza.content).filter(|fmuc| fmuc.removal_ignored && self.room.federation.is_up(peer));
        let Some(about) = fmuc.and_then(|fmuc| fmuc.from) else { return false };
        if self.room.occupants.by_peer_jid(peer, &about).is_some() {
            // The banned user is still an occupant here, so the ban was not this room's own: this room only relayed it
            // for another site. This room's moderators therefore need no notice.
            return true;
        }
        let now = self.now.mono;
        let site = peer.domain().as_str();
        let wording = if about.to_bare() == *self.room.info.jid() {
            if !self.room.federation.peering_mut(peer).is_some_and(|peering| peering.allow_notice("kept", now)) {
                return true;
            }
            let text = format!("{peer} keeps messages that moderators remove from this room.");
            Wording::new(&text, Fact::new("removal-ignored").site(site))
        } else if self.room.affiliation(&about.to_bare()) != Affiliation::Outcast {
            return true;
        } else {
            let user = about.to_bare();
            let text = format!("{user} remains in {peer}, but this room does not receive that user's messages.");
            Wording::new(&text, Fact::new("ban-ignored").site(site).user(user.as_str()))
        };
        let text = notice::transient(&self.room.info, NoticeKind::Blocked, Some(peer), wording);
        self.room.broadcast(None, Variants { audience: Audience::Moderators, ..text.into() });
        true
    }
}

impl RemovalSender<'_> {
    /// Rewrites a peer's moderation (removal) of a message as this room's own moderation notice.
    pub(in crate::federation) fn as_own_moderation(
        &self,
        peer: &BareJid,
        stanza: &Stanza,
        moderation: &Moderation,
    ) -> Stanza {
        let by = moderation.by.as_ref().and_then(|by| by.resource());
        let by = presence::local_actor_nick(self.room.view(), peer, by.map(ToOwned::to_owned));
        // After a delay, the nickname may be another person's.
        let present = by.as_deref().filter(|_| !stanza.content.has("delay", ns::DELAY));
        let present = present.and_then(|nick| self.room.occupants.get(nick));
        let occupant_id =
            present.map(|occupant| occupant.occupant_id.clone()).or_else(|| foreign_moderator_id(&stanza.content));
        let by = by.as_deref().map(|nick| (nick, occupant_id.as_deref()));
        let reason = moderation.reason.as_deref().filter(|reason| !exceeds_chars(reason, MAX_REASON_CHARS));
        let notice = moderation_notice(self.room.info.jid(), &moderation.id, by, reason);
        let rest = stanza.content.filter(|child| matches!(child.ns, ns::FMUC | ns::SID | ns::DELAY));
        Stanza::new(stanza.head.clone(), rest.concat(&notice))
    }

    /// Records that `user` was notified of being blocked by the peer. Returns true if this is the first notice since
    /// the user joined.
    fn record_blocked_user(&mut self, peer: &BareJid, user: &Jid) -> bool {
        let occupants = self.room.occupants;
        let peering = self.room.federation.peering_mut(peer);
        peering.is_some_and(|peering| peering.record_blocked_user(user, |known| occupants.join_seq(known)))
    }

    /// Notifies a Warren peer that this room did not apply the peer's ban or message moderation. `about` is an
    /// `<fmuc/>` element that names the banned user, or the peer room if a message was moderated.
    pub(in crate::federation) fn send_removal_ignored(&mut self, peer: &BareJid, about: El) {
        if !self.room.federation.is_warren(peer) {
            return;
        }
        let error = warren_xmpp::error::error_element(None, ErrorType::Cancel, Condition::NotAllowed, None);
        let about = about.child(El::ns("kept", ns::WARREN_FMUC));
        let text = StanzaWriter::new(MessageType::Error).from(self.room.info.jid().as_str()).el(about).el(error);
        let bytes = text.finish().to(&Jid::from(peer.clone()));
        self.room.outbox.send_to_peer(peer, bytes);
    }
}
