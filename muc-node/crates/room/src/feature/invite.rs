//! Mediated invitations (XEP-0045 7.8.2), in the form that clients look for: from the room's bare JID, with the real JID of
//! who invites, the room once more as in XEP-0249, and a text for clients that know neither. An invitation into a
//! members-only room makes a member and so is an admin's to give.

use jid::{BareJid, Jid};
use warren_model::Affiliation;
use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, MessageType, StanzaWriter, ns};

use super::affiliation::{LISTS_ARE_FULL, MAX_LISTS, weight};
use super::settings::{By, Kind as Values, Setting, flag};
use super::{Feature, Incoming};
use crate::form::yes;
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

pub(super) const SETTINGS: &[Setting] = &[Setting {
    var: "muc#roomconfig_allowinvites",
    label: "Members may invite others, who become members",
    kind: Values::Yes,
    by: By::Owners,
    get: |config| flag(config.owners.members_may_invite),
    set: |config, value| {
        config.owners.members_may_invite = yes(value);
        Ok(())
    },
}];

/// Invitations of one message at most.
const MAX_INVITES: usize = 256;
/// Invitations that a decline is still taken for; older ones, and those of before a restart, are forgotten.
const REMEMBERED: usize = 256;

/// An invitation that was passed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Invited {
    by: Jid,
    who: BareJid,
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.stanza.head.type_.is_normal_message() || incoming.nick.is_some() {
        return false;
    }
    let Some(x) = incoming.stanza.content.find("x", ns::MUC_USER) else { return false };
    let children = x.children();
    if children.has("invite", ns::MUC_USER) {
        room.invite(incoming, &children);
    } else if let Some(decline) = children.find("decline", ns::MUC_USER) {
        room.decline(incoming, &decline);
    } else {
        return false;
    }
    true
}

impl Room {
    fn invite(&mut self, incoming: &Incoming<'_>, x: &Content) {
        let head = &incoming.stanza.head;
        let Some(by) = &incoming.sender else {
            return self.refuse(
                head,
                ErrorType::Modify,
                Condition::NotAcceptable,
                "only occupants may invite: join first",
            );
        };
        let least = if self.config.owners.members_may_invite { Affiliation::Member } else { Affiliation::Admin };
        if self.config.members_only && self.affiliation(&incoming.from.to_bare()) < least {
            let text = "only admins may invite into this members-only room";
            return self.refuse(head, ErrorType::Auth, Condition::Forbidden, text);
        }
        let invites: Vec<_> = x.iter().filter(|child| child.is("invite", ns::MUC_USER)).collect();
        let whom: Option<Vec<Jid>> =
            invites.iter().map(|invite| invite.attr("to").and_then(|to| Jid::new(&to).ok())).collect();
        if invites.len() > MAX_INVITES {
            let text = format!("a message may carry at most {MAX_INVITES} invitations");
            return self.refuse(head, ErrorType::Modify, Condition::PolicyViolation, &text);
        }
        let Some(whom) = whom else {
            return self.refuse(head, ErrorType::Modify, Condition::JidMalformed, "an invitation names one address");
        };
        let banned = |who: &Jid| self.affiliation(&who.to_bare()) == Affiliation::Outcast;
        // An invitation makes a member there, which would lift the ban. Elsewhere it would tell anybody who is banned.
        if self.config.members_only && whom.iter().any(banned) {
            let text = "who is invited is banned from this room: lift the ban first";
            return self.refuse(head, ErrorType::Cancel, Condition::NotAllowed, text);
        }
        let strangers = whom.iter().map(Jid::to_bare).filter(|who| self.affiliation(who) < Affiliation::Member);
        let more: usize = strangers.map(|who| weight(&who, None, None)).sum();
        if self.config.members_only && more > 0 && self.lists_len(true) + more > MAX_LISTS {
            let (kind, condition, text) = LISTS_ARE_FULL;
            return self.refuse(head, kind, condition, text);
        }
        let by = by.clone();
        // Whom he invites must be able to enter.
        self.unlock();
        for (invite, who) in invites.iter().zip(whom) {
            if self.config.members_only && self.affiliation(&who.to_bare()) < Affiliation::Member {
                self.set_affiliation(&who.to_bare(), Affiliation::Member, None, Some(&by), false);
            }
            self.send_invitation(invite, &incoming.from, &who);
            self.invited.push_back(Invited { by: incoming.from.clone(), who: who.to_bare() });
            if self.invited.len() > REMEMBERED {
                self.invited.pop_front();
            }
        }
    }

    fn send_invitation(&mut self, invite: &ChildRef<'_>, by: &Jid, who: &Jid) {
        let password = self.config.password.as_deref();
        let children = invite.children();
        let reason = children.iter().find(|child| child.name == "reason").map(|child| child.text());
        let reason = reason.filter(|reason| !reason.is_empty());
        let thread = children.iter().find(|child| child.name == "continue").map(|child| child.attr("thread"));
        let mediated = El::ns("x", ns::MUC_USER)
            .child(words(invite, "invite", by.as_str()))
            .children(password.map(|password| El::new("password").text(password)));
        let direct = El::ns("x", ns::CONFERENCE)
            .attr("jid", self.jid.as_str())
            .attr_opt("password", password)
            .attr_opt("reason", reason.as_deref())
            .attr_opt("continue", thread.as_ref().map(|_| "true"))
            .attr_opt("thread", thread.flatten());
        let mut text = format!("{} invites you to the room {}", by.to_bare(), self.jid);
        if let Some(reason) = reason {
            text = format!("{text}: {reason}");
        }
        let message = StanzaWriter::new(MessageType::Unspecified)
            .from(self.jid.as_str())
            .el(mediated)
            .el(direct)
            .el(El::new("body").text(&text));
        self.send(who, message.finish().to(who));
    }

    /// Goes back through the room, to the client that has invited if it is still here. One that nobody asked for is dropped:
    /// strangers must not reach people this way.
    fn decline(&mut self, incoming: &Incoming<'_>, decline: &ChildRef<'_>) {
        let Some(to) = decline.attr("to").and_then(|to| Jid::new(&to).ok()) else { return };
        let who = incoming.from.to_bare();
        // Some clients name the inviter by his nick.
        let nick = to.resource().filter(|_| to.to_bare() == self.jid);
        let by = match nick.map(|nick| self.occupants.get(nick.as_str())) {
            Some(Some(inviter)) => inviter.bare(),
            Some(None) => return,
            None => to.to_bare(),
        };
        let invited = |invited: &Invited| invited.who == who && invited.by.to_bare() == by;
        let Some(at) = self.invited.iter().position(invited) else { return };
        let Some(Invited { by: client, .. }) = self.invited.remove(at) else { return };
        let inviter = if self.occupants.nick_of(&client).is_some() { client } else { by.into() };
        let x = El::ns("x", ns::MUC_USER).child(words(decline, "decline", who.as_str()));
        let message = StanzaWriter::new(MessageType::Unspecified).from(self.jid.as_str()).el(x);
        self.send(&inviter, message.finish().to(&inviter));
    }
}

/// The element with `from`, and the reason and thread that came with it.
fn words(child: &ChildRef<'_>, name: &str, from: &str) -> El {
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
