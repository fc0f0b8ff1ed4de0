//! Transient messages, such as typing notifications. They are delivered at most once and never logged.

use jid::BareJid;
use smallvec::SmallVec;
use warren_xmpp::broadcast::{Audience, Variants};
use warren_xmpp::{ChildRef, Content, Head, MessageType, StanzaWriter, Template, ns};

use crate::room::Room;

/// In a larger room, clients with presence on request receive no typing notifications or read markers.
const MAX_OCCUPANTS_FOR_TYPING: usize = 100;

/// Whether a message has only ephemeral content (XEP-0085, XEP-0184, XEP-0301, XEP-0333) or a no-store hint (XEP-0334).
pub fn is_transient_message(content: &Content) -> bool {
    let is_ephemeral = |child: ChildRef<'_>| match child.ns {
        ns::CHAT_STATES | ns::CHAT_MARKERS | ns::RECEIPTS | ns::RTT | ns::HINTS | ns::SID | ns::CARBONS => true,
        ns::CLIENT => child.name == "thread",
        _ => false,
    };
    let no_store = content.has("no-store", ns::HINTS) || content.has("no-permanent-store", ns::HINTS);
    // A retraction modifies the archive, so it is logged even with a no-store hint.
    (no_store && super::retract::target(content).is_none()) || content.iter().all(is_ephemeral)
}

/// Sends an occupant's message to the local occupants and the federated rooms without logging it. `from` is the
/// federated room that relayed the message, if the author is remote.
pub(crate) fn broadcast(room: &mut Room, nick: &str, head: &Head, content: &Content, from: Option<&BareJid>) {
    let Some(occupant) = room.occupants.get(nick) else { return };
    let text = StanzaWriter::new(MessageType::Groupchat)
        .from(room.info.occupant_jid(nick))
        .id(head.id.as_deref())
        .lang(head.lang.as_deref())
        .raw(content.bytes())
        .leaf("occupant-id", ns::OCCUPANT_ID, &[("id", &occupant.occupant_id)])
        .finish();
    let is_activity =
        (content.has_ns(ns::CHAT_STATES) || content.has_ns(ns::CHAT_MARKERS)) && !content.has("body", ns::CLIENT);
    let variants = if is_activity { activity_variants(room, text) } else { text.into() };
    crate::broadcast::on_paths(&room.info, &room.occupants, &mut room.outbox, (None, SmallVec::new()), None, variants);
    room.federation().sender().sequence().federate_transient_message(nick, head, content, from);
}

/// Addresses a typing notification or a read marker to the sessions that would show it.
fn activity_variants(room: &Room, text: Template) -> Variants {
    let members = &room.features.members;
    if room.occupants.len() > MAX_OCCUPANTS_FOR_TYPING {
        return Variants { audience: Audience::Others, ..text.into() };
    }
    if members.all_show_typing() {
        return text.into();
    }
    let sessions = room.occupants.local().flat_map(|occupant| &occupant.sessions);
    let shown = sessions.filter(|session| session.presence_on_request && members.shows_typing(&session.jid));
    let own = Some((shown.map(|session| session.id).collect(), text.clone()));
    Variants { audience: Audience::Presence, own, ..text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ephemeral_and_no_store_messages_are_transient() {
        for (content, transient) in [
            ("<body>x</body>", false),
            ("<body>x</body><active xmlns='http://jabber.org/protocol/chatstates'/>", false),
            ("<body>x</body><no-store xmlns='urn:xmpp:hints'/>", true),
            ("<body>x</body><no-permanent-store xmlns='urn:xmpp:hints'/>", true),
            (
                "<composing xmlns='http://jabber.org/protocol/chatstates'/><origin-id xmlns='urn:xmpp:sid:0' id='1'/>",
                true,
            ),
            ("<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/><store xmlns='urn:xmpp:hints'/>", true),
            ("<thread>1</thread><paused xmlns='http://jabber.org/protocol/chatstates'/>", true),
            ("<reactions xmlns='urn:xmpp:reactions:0' id='1'><reaction>x</reaction></reactions>", false),
            ("<retract xmlns='urn:xmpp:message-retract:1' id='1'/><store xmlns='urn:xmpp:hints'/>", false),
            ("<encrypted xmlns='eu.siacs.conversations.axolotl'/><store xmlns='urn:xmpp:hints'/>", false),
            ("<x xmlns='a later extension'/>", false),
        ] {
            assert_eq!(is_transient_message(&Content::parse(content.as_bytes()).unwrap()), transient, "{content}");
        }
    }
}
