//! Mediated invitations and declines (XEP-0045 7.8.2).
//!
//! An invitation is sent from the room's bare JID and names the inviter's real JID, as clients expect. It also has a
//! XEP-0249 element, and a body for clients that support neither format. An invitation to a members-only room grants
//! membership, so by default only admins may send one. The same holds for the invitation of a [stranger](strangers).

use std::collections::VecDeque;

use jid::{BareJid, Jid};
use warren_model::Affiliation;
use warren_model::conversation::is_conversation;
use warren_xmpp::form::is_true;
use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, IqType, MessageType, StanzaWriter, ns};

use super::affiliation::{self, AFFILIATIONS_FULL, MAX_AFFILIATION_BYTES};
use super::settings::{ControlledBy, Kind as Values, Setting, flag};
use super::{Feature, Incoming, blocking, create, strangers};
use crate::room::Room;
use crate::state::{Occupants, Outbox, RoomInfo, entry_bytes};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

pub(super) const SETTINGS: &[Setting] = &[Setting {
    var: "muc#roomconfig_allowinvites",
    label: "Members may invite others, who become members",
    kind: Values::Boolean,
    controlled_by: ControlledBy::DeclarationIf(|config| config.allow_invites.is_some()),
    get: |config| flag(config.members_may_invite()),
    set: |config, value| {
        // The value from a FederatedRoom outlives the resource. Clear it only when an owner chooses the other value.
        if is_true(value) != config.members_may_invite() {
            config.allow_invites = None;
            config.owners.members_may_invite = is_true(value);
        }
        Ok(())
    },
}];

/// The maximum number of invitations in one message.
const MAX_INVITES: usize = 256;
/// The number of recent invitations that the room remembers, in memory only, so that invitees can decline them.
const MAX_RECENT_INVITATIONS: usize = 256;

/// An invitation that the room has delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Invitation {
    inviter: Jid,
    invitee: BareJid,
}

/// The invitations that can still be declined, oldest first.
#[derive(Debug, Default)]
pub(super) struct Invitations(VecDeque<Invitation>);

impl Invitations {
    fn record(&mut self, inviter: &Jid, invitee: &Jid) {
        self.0.push_back(Invitation { inviter: inviter.clone(), invitee: invitee.to_bare() });
        if self.0.len() > MAX_RECENT_INVITATIONS {
            self.0.pop_front();
        }
    }

    /// Forgets the invitations from and to `user`.
    pub(super) fn forget(&mut self, user: &BareJid) {
        self.0.retain(|invitation| invitation.invitee != *user && invitation.inviter.to_bare() != *user);
    }

    /// Forwards a decline to the inviting client, or to its bare JID if the client has left. A decline without a
    /// matching invitation is dropped, so that it cannot be used to send unsolicited messages.
    fn handle_decline(
        &mut self,
        incoming: &Incoming<'_>,
        decline: &ChildRef<'_>,
        info: &RoomInfo,
        occupants: &Occupants,
        outbox: &mut Outbox,
    ) {
        let Some(to) = decline.attr("to").and_then(|to| Jid::new(&to).ok()) else { return };
        let invitee = incoming.from.to_bare();
        // Some clients address the decline to the inviter's occupant JID.
        let nick = to.resource().filter(|_| to.to_bare() == *info.jid());
        let by = match nick.map(|nick| occupants.get(nick.as_str())) {
            Some(Some(inviter)) => inviter.bare(),
            Some(None) => return,
            None => to.to_bare(),
        };
        let invited = |invited: &Invitation| invited.invitee == invitee && invited.inviter.to_bare() == by;
        let Some(at) = self.0.iter().position(invited) else { return };
        let Some(Invitation { inviter: client, .. }) = self.0.remove(at) else { return };
        if blocking::blocks(info, &by, &incoming.from) {
            return;
        }
        let inviter = if occupants.nick_of(&client).is_some() { client } else { by.into() };
        let x = El::ns("x", ns::MUC_USER).child(relayed_element(decline, "decline", invitee.as_str()));
        let message = StanzaWriter::new(MessageType::Unspecified).from(info.jid().as_str()).el(x);
        outbox.send(&inviter, message.finish().to(&inviter));
    }
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.stanza.head.type_.is_normal_message() || incoming.nick.is_some() {
        return false;
    }
    let Some(x) = incoming.stanza.content.find("x", ns::MUC_USER) else { return false };
    let children = x.children();
    if children.has("invite", ns::MUC_USER) {
        handle_invite(room, incoming, &children);
    } else if let Some(decline) = children.find("decline", ns::MUC_USER) {
        room.features.invitations.handle_decline(incoming, &decline, &room.info, &room.occupants, &mut room.outbox);
        end_unused_membership(room, &incoming.from.to_bare());
    } else {
        return false;
    }
    true
}

/// Ends the membership of a user who declines without ever having entered. A manifest, a group or another site would
/// grant it again, so theirs stays.
fn end_unused_membership(room: &mut Room, user: &BareJid) {
    let is_unused = room.affiliations.get(user).is_some_and(|row| {
        row.value == Affiliation::Member && !row.managed && row.nick.is_none() && row.last_nick.is_none()
    });
    if is_unused
        && !affiliation::is_domain_entry(user)
        && !is_conversation(room.info.jid())
        && room.info.policy().destination().is_none()
        && room.occupants.of_account(user).next().is_none()
    {
        affiliation::set(room, user, Affiliation::None, None, None, false);
    }
}

pub(super) fn handle_invite(room: &mut Room, incoming: &Incoming<'_>, x: &Content) {
    let head = &incoming.stanza.head;
    let Some(inviter) = &incoming.sender else {
        return room.outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::NotAcceptable,
            "only occupants may invite: join first",
        );
    };
    // A guest's membership expires, but the membership that it could grant to another address of its own would not.
    let members_may_invite = room.info.config().members_may_invite() && !room.info.site().is_guest(&incoming.from);
    let required = if members_may_invite { Affiliation::Member } else { Affiliation::Admin };
    if room.info.config().members_only && room.affiliation(&incoming.from.to_bare()) < required {
        let text = "only admins may invite into this members-only room";
        return room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, text);
    }
    let invites: Vec<_> = x.iter().filter(|child| child.is("invite", ns::MUC_USER)).collect();
    let invitees: Option<Vec<Jid>> =
        invites.iter().map(|invite| invite.attr("to").and_then(|to| Jid::new(&to).ok())).collect();
    if invites.len() > MAX_INVITES {
        let text = format!("a message may carry at most {MAX_INVITES} invitations");
        return room.outbox.refuse(head, ErrorType::Modify, Condition::PolicyViolation, &text);
    }
    let Some(invitees) = invitees else {
        return room.outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::JidMalformed,
            "each invitation needs a valid JID in its 'to' attribute",
        );
    };
    // The invitation would disclose the room's password to a user who is banned from the service.
    if invitees.iter().any(|invitee| room.info.site().ban_of_local_user(invitee).is_some()) {
        let text = "the invitee is banned from this service";
        return room.outbox.refuse(head, ErrorType::Cancel, Condition::NotAllowed, text);
    }
    for invitee in &invitees {
        let (kind, condition, text) = if blocking::blocks(&room.info, &incoming.from.to_bare(), invitee) {
            blocking::SENDER_BLOCKS
        } else if blocking::blocks(&room.info, &invitee.to_bare(), &incoming.from) {
            blocking::RECIPIENT_BLOCKS
        } else {
            continue;
        };
        return room.outbox.refuse(head, kind, condition, text);
    }
    let banned = |invitee: &Jid| room.affiliation(&invitee.to_bare()) == Affiliation::Outcast;
    // Refuse to invite a banned user to a members-only room, because the invitation would grant membership and so lift
    // the ban. In an open room the invitation is sent, because an error would reveal who is banned.
    if room.info.config().members_only && invitees.iter().any(banned) {
        let text = "the invitee is banned from this room: lift the ban first";
        return room.outbox.refuse(head, ErrorType::Cancel, Condition::NotAllowed, text);
    }
    let route = |invitee: &Jid| room.federation().sharing().route_invitation(&incoming.from, &invitee.to_bare());
    let copies: Vec<_> = match invitees.iter().map(route).collect() {
        Ok(copies) => copies,
        Err(text) => return room.outbox.refuse(head, ErrorType::Cancel, Condition::NotAllowed, &text),
    };
    let direct_invitees = invitees.iter().zip(&copies).filter(|(_, copy)| copy.is_none());
    let is_stranger = |invitee: &Jid| strangers::is_stranger(room.view(), &invitee.to_bare());
    let strangers: Vec<Jid> =
        direct_invitees.map(|(invitee, _)| invitee).filter(|it| is_stranger(it)).cloned().collect();
    if let Err(text) = check_strangers(room, &incoming.from, &strangers, required) {
        return room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, &text);
    }
    let non_members =
        invitees.iter().map(Jid::to_bare).filter(|invitee| room.affiliation(invitee) < Affiliation::Member);
    let added_bytes: usize = non_members.map(|invitee| entry_bytes(&invitee, None, None)).sum();
    if (room.info.config().members_only || !strangers.is_empty() || copies.iter().any(Option::is_some))
        && added_bytes > 0
        && room.affiliations.bytes(true) + added_bytes > MAX_AFFILIATION_BYTES
    {
        let (kind, condition, text) = AFFILIATIONS_FULL;
        return room.outbox.refuse(head, kind, condition, text);
    }
    let inviter = inviter.clone();
    if incoming.is_request() {
        // A copy forwards a remote owner's invitation as an IQ.
        room.outbox.send_result(head, None);
    }
    // Unlock a newly created room, because the invitees could not join it otherwise.
    create::unlock(room);
    for ((invite, invitee), copy) in invites.iter().zip(invitees).zip(copies) {
        let needs_membership = room.info.config().members_only || strangers.contains(&invitee);
        if needs_membership && room.affiliation(&invitee.to_bare()) < Affiliation::Member {
            affiliation::set(room, &invitee.to_bare(), Affiliation::Member, None, Some(&inviter), false);
        }
        if let Some(copy) = copy {
            let reason = invite.children().find("reason", ns::MUC_USER).map_or_default(|reason| reason.text());
            room.federation().sharing().queue_invitation(&copy, incoming.from.to_bare(), invitee.into_bare(), &reason);
            continue;
        }
        send_invitation(&room.info, &mut room.outbox, invite, &incoming.from, &invitee);
        room.features.invitations.record(&incoming.from, &invitee);
    }
}

/// Checks that `inviter` may make members of `strangers`, which needs the affiliation `required`.
fn check_strangers(room: &Room, inviter: &Jid, strangers: &[Jid], required: Affiliation) -> Result<(), String> {
    for stranger in strangers {
        let remedy = if room.info.shares().source().is_some() {
            "ask an administrator to open the site to it"
        } else if room.affiliation(&inviter.to_bare()) < required {
            "ask one of the room's admins to invite this person"
        } else if room.affiliation(&stranger.to_bare()) == Affiliation::Outcast {
            "lift the ban first"
        } else {
            continue;
        };
        return Err(format!("this room is not open to {}: {remedy}", stranger.domain()));
    }
    Ok(())
}

pub(crate) fn send_invitation(
    info: &RoomInfo,
    outbox: &mut Outbox,
    invite: &ChildRef<'_>,
    inviter: &Jid,
    invitee: &Jid,
) {
    // The inviter's site cannot know of the block.
    if blocking::blocks(info, &invitee.to_bare(), inviter) {
        return;
    }
    let password = info.config().password.as_deref();
    let children = invite.children();
    let reason = children.iter().find(|child| child.name == "reason").map(|child| child.text());
    let reason = reason.filter(|reason| !reason.is_empty());
    let thread = children.iter().find(|child| child.name == "continue").map(|child| child.attr("thread"));
    let mediated = El::ns("x", ns::MUC_USER)
        .child(relayed_element(invite, "invite", inviter.as_str()))
        .children(password.map(|password| El::new("password").text(password)));
    let direct = El::ns("x", ns::CONFERENCE)
        .attr("jid", info.jid().as_str())
        .attr_opt("password", password)
        .attr_opt("reason", reason.as_deref())
        .attr_opt("continue", thread.as_ref().map(|_| "true"))
        .attr_opt("thread", thread.flatten());
    let mut text = format!("{} invites you to the room {}", inviter.to_bare(), info.jid());
    if let Some(reason) = reason {
        text = format!("{text}: {reason}");
    }
    let message = StanzaWriter::new(MessageType::Unspecified)
        .from(info.jid().as_str())
        .el(mediated)
        .el(direct)
        .el(El::new("body").text(&text));
    outbox.send(invitee, message.finish().to(invitee));
    inform_account(info, outbox, &invitee.to_bare());
}

/// Has a direct user's account list the room on all devices, even if the user has declined it before.
pub(super) fn inform_account(info: &RoomInfo, outbox: &mut Outbox, user: &BareJid) {
    let is_direct_user = info.site().direct_domain.as_deref() == Some(user.domain().as_str());
    if is_direct_user && !affiliation::is_domain_entry(user) && !is_conversation(info.jid()) {
        let request = StanzaWriter::new(IqType::Set).from(info.jid().as_str()).id(Some("invited"));
        outbox.send(user, request.el(El::ns("invited", ns::WARREN_MEMBERS)).finish().to(user));
    }
}

/// Builds the outgoing `<invite/>` or `<decline/>`, copying only the reason and the thread from `child`.
fn relayed_element(child: &ChildRef<'_>, name: &str, from: &str) -> El {
    let mut el = El::new(name).attr("from", from);
    for inner in child.children().iter() {
        match inner.name {
            "reason" => el = el.child(El::new("reason").text(&inner.text())),
            "continue" => el = el.child(El::new("continue").attr_opt("thread", inner.attr("thread"))),
            _ => {}
        }
    }
    el
}
