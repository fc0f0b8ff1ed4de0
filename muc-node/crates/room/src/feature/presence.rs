//! What an occupant says of itself (XEP-0045 7.7), and probes (17.3).

use warren_xmpp::{StanzaType, ns};

use super::{Feature, Incoming, cleaned_presence};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    use warren_xmpp::PresenceType::{Available, Probe, Subscribe, Subscribed, Unsubscribe, Unsubscribed};

    let StanzaType::Presence(type_) = incoming.stanza.head.type_ else { return false };
    match (type_, &incoming.sender) {
        (Available, Some(nick)) if !incoming.stanza.content.has("x", ns::MUC) => {
            room.says_of_itself(nick, &incoming.from, cleaned_presence(&incoming.stanza.content));
            true
        }
        // Subscriptions and probes of strangers: rooms have no roster, and who is not here learns nothing.
        (Subscribe | Subscribed | Unsubscribe | Unsubscribed, _) | (Probe, None) => true,
        (Probe, Some(_)) => {
            room.answer_probe(incoming);
            true
        }
        _ => false,
    }
}

impl Room {
    fn answer_probe(&mut self, incoming: &Incoming<'_>) {
        let (Some(asked), Some(sender)) = (&incoming.nick, &incoming.sender) else { return };
        let (Some(occupant), Some(asker)) = (self.occupants.get(asked), self.occupants.get(sender)) else { return };
        if occupant.hidden && asked != sender {
            return;
        }
        let text = self.presence_text(&self.current_presence(occupant), self.sees_real(asker.role), &[], None);
        let bytes = text.to(&incoming.from);
        self.send(&incoming.from, bytes);
    }
}
