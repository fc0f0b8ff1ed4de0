//! Decides whether `@all` in a local sender's message mentions every reader. It needs the right to send urgent messages.

use jid::Jid;
use warren_model::conversation::is_conversation;
use warren_xmpp::Content;

use super::urgent::{self, MAX_URGENT_PER_MINUTE};
use super::webhook;
use crate::mention::{self, MAX_MENTIONS};
use crate::notice::{self, NoticeKind};
use crate::payload::Mention;
use crate::room::Room;

/// Adds `@all` to the `mentions` of a new message, or sends the reason for a refusal to the sender.
pub(super) fn apply_policy(room: &mut Room, sender: &Jid, content: &Content, mentions: &mut Vec<Mention>) {
    if is_conversation(room.info.jid()) {
        return;
    }
    let Some(all) = mention::find_all(room.view(), sender, content, mentions) else { return };
    let role = room.occupants.by_jid(sender).map(|occupant| occupant.role);
    let rule = match role {
        _ if room.info.is_replica() => Some("this room is a replica"),
        Some(role) => urgent::violated_rule(room, sender, role),
        None if webhook::may_post_urgently(&room.info, sender) => None,
        None => return,
    };
    let is_counted = all.repeated || urgent::is_urgent(content);
    let reason = if let Some(rule) = rule {
        rule.to_owned()
    } else if is_counted || room.features.mention_all_rates.admit(&sender.to_bare(), room.outbox.now().mono) {
        mentions.retain(|mention| mention.range != all.range);
        mentions.truncate(MAX_MENTIONS - 1);
        return mentions.push(all);
    } else {
        format!("you can use it {MAX_URGENT_PER_MINUTE} times a minute")
    };
    if role.is_some() {
        let text = format!("Your message was sent, but @all has not notified anyone, because {reason}.");
        room.outbox.send(sender, notice::transient(&room.info, NoticeKind::NotAll, None, &text).to(sender));
    }
}
