//! Messages that nobody looks for later: shown once to whoever can be reached, and in no log, history or archive.

use jid::BareJid;
use warren_xmpp::{ChildRef, Content, Head, MessageType, StanzaWriter, ns};

use crate::room::Room;

/// Whether a message has only what matters at the moment (XEP-0085, XEP-0184, XEP-0301, XEP-0333), or asks not to be kept
/// (XEP-0334).
pub(crate) fn is_passing(content: &Content) -> bool {
    let says_nothing = |child: ChildRef<'_>| match child.ns {
        ns::CHAT_STATES | ns::CHAT_MARKERS | ns::RECEIPTS | ns::RTT | ns::HINTS | ns::SID | ns::CARBONS => true,
        ns::CLIENT => child.name == "thread",
        _ => false,
    };
    let unwanted = content.has("no-store", ns::HINTS) || content.has("no-permanent-store", ns::HINTS);
    // What takes a message back changes what is kept.
    (unwanted && !content.has("retract", ns::RETRACT)) || content.iter().all(says_nothing)
}

impl Room {
    /// Shows what an occupant says without keeping it. `from`: the peer that has brought it.
    pub(crate) fn show_once(&mut self, nick: &str, head: &Head, content: &Content, from: Option<&BareJid>) {
        let Some(occupant) = self.occupants.get(nick) else { return };
        let text = StanzaWriter::new(MessageType::Groupchat)
            .from(self.occupant_jid(nick))
            .id(head.id.as_deref())
            .lang(head.lang.as_deref())
            .raw(content.bytes())
            .leaf("occupant-id", ns::OCCUPANT_ID, &[("id", &occupant.occupant_id)])
            .finish();
        self.broadcast(None, text);
        self.fmuc_show_once(nick, head, content, from);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_people_want_to_find_again_is_kept() {
        for (content, passing) in [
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
            assert_eq!(is_passing(&Content::parse(content.as_bytes()).unwrap()), passing, "{content}");
        }
    }
}
