//! Service discovery for a room (XEP-0045 6.4, 6.5; XEP-0030).

use std::borrow::Cow;
use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, Anonymity};
use warren_xmpp::form::{DataForm, FieldType, field, is_true, result_form};
use warren_xmpp::{ChildRef, Condition, El, ErrorType, IqType, ns};
use xmpp_parsers::disco::{DiscoInfoResult, DiscoItemsResult, Identity};

use super::settings::{ControlledBy, Kind, Setting, flag};
use super::vcard::Vcard;
use super::{ALL, Feature, Incoming, activity, conversation};
use crate::federation::{FederationState, Topology, sharing};
use crate::payload::Payload;
use crate::room::Room;
use crate::state::{RoomLog, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[ns::DISCO_INFO, ns::DISCO_ITEMS], handle };

/// The settings that appear in the room list and in disco#info.
pub(super) const SETTINGS: &[Setting] = &[
    Setting {
        var: "muc#roomconfig_roomname",
        label: "Name",
        kind: Kind::Text(256),
        controlled_by: ControlledBy::Declaration,
        get: |config| config.title.clone(),
        set: |config, value| {
            value.clone_into(&mut config.title);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_roomdesc",
        label: "Description",
        kind: Kind::Text(4096),
        controlled_by: ControlledBy::Declaration,
        get: |config| config.description.clone(),
        set: |config, value| {
            sharing::without_statement(value).clone_into(&mut config.description);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_lang",
        label: "Language code, such as en",
        kind: Kind::Text(35),
        controlled_by: ControlledBy::Owners,
        get: |config| config.owners.language.clone(),
        set: |config, value| {
            value.clone_into(&mut config.owners.language);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_publicroom",
        label: "Show in the public room list",
        kind: Kind::Boolean,
        controlled_by: ControlledBy::Owners,
        get: |config| flag(!config.owners.hidden),
        set: |config, value| {
            config.owners.hidden = !is_true(value);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_persistentroom",
        label: "Persistent (keep the room when it is empty)",
        kind: Kind::Boolean,
        controlled_by: ControlledBy::Declaration,
        get: |config| flag(!config.owners.user_created.as_ref().is_some_and(|made| made.temporary)),
        set: |config, value| match &mut config.owners.user_created {
            Some(made) => {
                made.provisional = false;
                made.temporary = !is_true(value);
                Ok(())
            }
            None if is_true(value) => Ok(()),
            None => Err("a declared room is always persistent"),
        },
    },
];

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() {
        return false;
    }
    let head = &incoming.stanza.head;
    let info = incoming.is_iq(IqType::Get, "query", ns::DISCO_INFO);
    if !info && !incoming.is_iq(IqType::Get, "query", ns::DISCO_ITEMS) {
        return false;
    }
    let name = if info { ns::DISCO_INFO } else { ns::DISCO_ITEMS };
    let node = incoming.stanza.content.find("query", name).and_then(|query| disco_node(&query));
    if let Some(node) = node {
        // A query for the user's reserved nick (XEP-0045 7.12).
        if info && node == "x-roomuser-item" {
            let nick = room.affiliations.reserved_nick(&incoming.from.to_bare());
            let identities = nick.map(conference).into_iter().collect();
            let result =
                DiscoInfoResult { node: Some(node.into()), identities, features: [].into(), extensions: Vec::new() };
            room.outbox.send_result(head, Some(El::typed(result)));
        } else if info && node == ns::SHIM {
            // The supported headers (XEP-0131 3.2).
            let urgency = El::new("feature").attr("var", format!("{}#Urgency", ns::SHIM));
            room.outbox.send_result(head, Some(El::ns("query", ns::DISCO_INFO).attr("node", ns::SHIM).child(urgency)));
        } else {
            room.outbox.refuse(head, ErrorType::Cancel, Condition::ItemNotFound, "the room has no such node");
        }
    } else if info && is_private_to(room, incoming) {
        // Clients ask before they join, and some do not try to join after an error.
        let name = crate::display_name(room.info.jid(), "");
        let features = [ns::DISCO_INFO, ns::MUC, "muc_hidden", "muc_membersonly"];
        room.outbox.send_result(head, Some(conference_info(&name, features, None)));
    } else if info {
        let query = build_info(room.view(), &room.federation, &room.features.vcard, &incoming.from.to_bare());
        room.outbox.send_result(head, Some(query));
    } else {
        // The item list is always empty. Only occupants learn who is in the room, through presence.
        room.outbox.send_result(head, Some(El::typed(DiscoItemsResult { node: None, items: Vec::new(), rsm: None })));
    }
    true
}

/// Whether the room is members-only, and the sender is no member or is banned on another site. Such a sender learns
/// only that the room exists.
pub(super) fn is_private_to(room: &Room, incoming: &Incoming<'_>) -> bool {
    let user = incoming.from.to_bare();
    room.info.config().members_only
        && (room.view().affiliation(&user) < Affiliation::Member
            || room.topology().is_banned_remotely(&user, room.outbox.now()))
}

/// The `node` attribute of a service discovery query. An empty attribute counts as absent, as in Prosody and ejabberd.
pub fn disco_node<'a>(query: &ChildRef<'a>) -> Option<Cow<'a, str>> {
    query.attr("node").filter(|node| !node.is_empty())
}

fn conference(name: &str) -> Identity {
    Identity { category: "conference".to_owned(), type_: "text".to_owned(), lang: None, name: Some(name.to_owned()) }
}

/// The disco#info result of a room or of the service.
pub fn conference_info<'a>(name: &str, features: impl IntoIterator<Item = &'a str>, form: Option<DataForm>) -> El {
    // Clients ask at every login, and the library is slow to serialise the many features.
    let features: BTreeSet<_> = features.into_iter().collect();
    El::ns("query", ns::DISCO_INFO)
        .child(El::typed(conference(name)))
        .children(features.into_iter().map(|var| El::new("feature").attr("var", var)))
        .children(form.map(El::typed))
}

fn build_info(view: RoomView<'_>, federation: &FederationState, vcard: &Vcard, requester: &BareJid) -> El {
    let config = view.info.config();
    let one_of = |flag: bool, yes: &'static str, no: &'static str| if flag { yes } else { no };
    let title = conversation::name_for(view, requester).unwrap_or(&config.title);
    let name = &*crate::display_name(view.info.jid(), title);
    let own = ALL.iter().flat_map(|feature| feature.vars.iter().copied());
    let state = [
        one_of(config.owners.hidden, "muc_hidden", "muc_public"),
        one_of(
            config.owners.user_created.as_ref().is_some_and(|made| made.temporary),
            "muc_temporary",
            "muc_persistent",
        ),
        one_of(config.members_only, "muc_membersonly", "muc_open"),
        one_of(config.moderated, "muc_moderated", "muc_unmoderated"),
        one_of(config.password.is_some(), "muc_passwordprotected", "muc_unsecured"),
    ];
    let is_direct_user = view.info.site().direct_domain.as_deref() == Some(requester.domain().as_str());
    let anonymity = match config.anonymity {
        // Clients encrypt by default in a members-only, non-anonymous room, and would wait for ever for the members'
        // OMEMO keys, which accounts do not store.
        _ if is_conversation(view.info.jid()) => None,
        Anonymity::NonAnonymous if config.members_only && is_direct_user => None,
        Anonymity::NonAnonymous => Some("muc_nonanonymous"),
        Anonymity::SemiAnonymous => Some("muc_semianonymous"),
    };
    let archive = [ns::MAM, ns::MAM_EXTENDED, ns::FULLTEXT, ns::WARREN_STATE, ns::WARREN_UNREAD];
    let archive = archive.into_iter().filter(|_| !config.archive_disabled);
    let shared = sharing::shared_rooms_field(view.info, federation);
    let features = own.chain(state).chain(anonymity).chain(archive).chain(shared.is_some().then_some(ns::FMUC));
    let text = |var: &str, value: &str| field(var, FieldType::TextSingle, [value]);
    let flag = |var: &str, value: bool| field(var, FieldType::Boolean, [flag(value)]);
    let listed =
        if view.info.conceals_hidden_occupants() { view.occupants.visible_len() } else { view.occupants.len() };
    let unlisted = Topology::new(view.info, federation, view.occupants).unlisted_occupants();
    let mut fields = vec![
        text("muc#roominfo_description", &sharing::description_with_sites(view, federation, requester)),
        text("muc#roominfo_occupants", &(listed + unlisted).to_string()),
        text("muc#maxhistoryfetch", &config.history.max_messages.to_string()),
        flag("muc#roominfo_changesubject", config.participants_may_set_subject),
        flag("muc#roominfo_subjectmod", config.participants_may_set_subject),
    ];
    // Clients use these fields to decide which actions to offer.
    let private = (super::private::SETTINGS[0].get)(config);
    fields.push(flag("muc#roomconfig_allowinvites", !config.members_only || config.members_may_invite()));
    fields.push(field("muc#roomconfig_allowpm", FieldType::ListSingle, [private]));
    let urgent = config.urgent_policy();
    if !urgent.is_default() {
        fields.push(field(super::urgent::SENDERS_FIELD, FieldType::ListSingle, [urgent.senders.as_str()]));
    }
    if !title.is_empty() {
        fields.push(text("muc#roomconfig_roomname", title));
    }
    if !vcard.hashes().is_empty() {
        fields.push(field("muc#roominfo_avatarhash", FieldType::TextMulti, vcard.hashes()));
    }
    if !config.owners.language.is_empty() {
        fields.push(text("muc#roominfo_lang", &config.owners.language));
    }
    // Reveal the subject only if any user could read it by joining.
    if let Some(subject) = plain_subject_text(view.log)
        .filter(|_| !config.members_only && config.password.is_none() && !view.info.is_on_demand())
    {
        fields.push(text("muc#roominfo_subject", &subject));
    }
    fields.extend(activity::activity_field(view.info, view.log, view.now).into_iter().chain(shared));
    conference_info(name, features, Some(result_form(ns::MUC_ROOMINFO, fields)))
}

fn plain_subject_text(log: &RoomLog) -> Option<String> {
    let Payload::Message(message) = &log.subject()?.payload else { return None };
    let content = warren_xmpp::Content::parse(&message.content).ok()?;
    Some(content.find("subject", ns::CLIENT)?.text())
}
