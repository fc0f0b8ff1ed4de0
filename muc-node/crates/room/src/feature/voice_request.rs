//! Asking for voice, and granting it by form (XEP-0045 7.13, 8.6).

use warren_model::Role;
use warren_xmpp::broadcast::{Audience, Variants};
use warren_xmpp::{Condition, Content, El, ErrorType, MessageType, StanzaWriter, ns};

use super::{Feature, Incoming};
use crate::form::{field, form, option, value, yes};
use crate::room::Room;
use crate::state::Nick;

pub(super) const FEATURE: Feature = Feature { vars: &[ns::MUC_REQUEST], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.stanza.head.type_.is_normal_message() || incoming.nick.is_some() {
        return false;
    }
    let Some(form) = incoming.stanza.content.find("x", ns::DATA_FORMS) else { return false };
    let fields = form.children();
    if value(&fields, "FORM_TYPE").as_deref() != Some(ns::MUC_REQUEST) {
        return false;
    }
    let head = &incoming.stanza.head;
    let Some(sender) = &incoming.sender else {
        room.refuse(head, ErrorType::Modify, Condition::NotAcceptable, "only occupants may ask for voice: join first");
        return true;
    };
    if value(&fields, "muc#request_allow").is_some() {
        room.voice_decided(incoming, sender, &fields);
    } else {
        room.voice_wanted(incoming, sender, &fields);
    }
    true
}

impl Room {
    fn voice_wanted(&mut self, incoming: &Incoming<'_>, nick: &Nick, fields: &Content) {
        let head = &incoming.stanza.head;
        if value(fields, "muc#role").as_deref() != Some("participant") {
            return self.refuse(
                head,
                ErrorType::Modify,
                Condition::BadRequest,
                "only the role participant can be asked for",
            );
        }
        if self.occupants.get(nick).is_none_or(|occupant| occupant.role != Role::Visitor) {
            // It has voice already: nothing to ask anybody for.
            return;
        }
        let role = field("muc#role", "list-single", ["participant"]).attr("label", "Requested role");
        let form = form("form", ns::MUC_REQUEST)
            .child(El::new("title").text("Voice request"))
            .child(role.child(option("Participant", "participant")))
            .child(field("muc#jid", "jid-single", [incoming.from.as_str()]).attr("label", "User"))
            .child(field("muc#roomnick", "text-single", [nick]).attr("label", "Nick"))
            .child(field("muc#request_allow", "boolean", ["false"]).attr("label", "Grant voice to this person?"));
        let text = StanzaWriter::new(MessageType::Unspecified).from(self.jid.as_str()).el(form).finish();
        self.broadcast(None, Variants { who: Audience::Moderators, ..text.into() });
    }

    fn voice_decided(&mut self, incoming: &Incoming<'_>, moderator: &Nick, fields: &Content) {
        if self.occupants.get(moderator).is_none_or(|occupant| occupant.role < Role::Moderator) {
            return self.refuse(
                &incoming.stanza.head,
                ErrorType::Auth,
                Condition::Forbidden,
                "only moderators grant voice",
            );
        }
        let allowed = value(fields, "muc#request_allow").is_some_and(|allowed| yes(&allowed));
        let nick = value(fields, "muc#roomnick").unwrap_or_default();
        // Whoever has taken the nick meanwhile did not ask.
        let asked = self.occupants.get(&nick).filter(|occupant| {
            occupant.is_local()
                && occupant.role == Role::Visitor
                && value(fields, "muc#jid").is_some_and(|jid| occupant.sessions.iter().any(|s| s.jid.as_str() == jid))
        });
        if let Some(asked) = asked.map(|occupant| occupant.nick.clone()).filter(|_| allowed) {
            self.show_role(&asked, Role::Participant, None, Some(Box::from(&**moderator)));
        }
    }
}
