//! Data forms: field types according to the XSF registry, lenient parsing, and size limits.

use std::time::Duration;

use warren_model::{RoomConfig, UserCreated};
use warren_room::{NewRoom, Site};
use warren_xmpp::{Content, ns};

use crate::harness::{NOW, RoomHarness, declared};

const ROOM: &str = "court@rooms.lit";
const OWNER: &str = "queen@users.lit/q";

/// A room that its owner has joined. It is user-created, so the form can change every setting.
fn user_created_room() -> RoomHarness {
    let mut config = RoomConfig::default();
    config.owners.user_created = Some(UserCreated { by: "queen@users.lit".parse().ok(), ..UserCreated::default() });
    let new_room = NewRoom { uid: String::new(), ..declared(ROOM, config) };
    let mut harness = RoomHarness::create(new_room, Site::default(), NOW);
    harness.join(OWNER, "Queen");
    harness
}

/// Sends an IQ from the owner and returns the response. A minute passes first, to avoid rate limits.
fn iq(harness: &mut RoomHarness, type_: &str, payload: &str) -> String {
    harness.now.mono += Duration::from_mins(1);
    harness.send_iq(OWNER, type_, payload).sent().into_iter().find(|stanza| stanza.starts_with("<iq")).unwrap()
}

fn get(harness: &mut RoomHarness, namespace: &str) -> String {
    iq(harness, "get", &format!("<query xmlns='{namespace}'/>"))
}

fn configure(harness: &mut RoomHarness, fields: &str) -> String {
    iq(harness, "set", &format!("<query xmlns='{}'>{}</query>", ns::MUC_OWNER, submitted(fields)))
}

fn hat_command(harness: &mut RoomHarness, name: &str, form: &str) -> String {
    let command = format!("<command xmlns='{}' node='urn:xmpp:hats:commands:{name}'>{form}</command>", ns::COMMANDS);
    iq(harness, "set", &command)
}

fn submitted(fields: &str) -> String {
    format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>")
}

fn field(var: &str, value: &str) -> String {
    format!("<field var='{var}'><value>{value}</value></field>")
}

/// The children of the form in a response.
fn form_in(response: &str) -> Content {
    let first = |content: Content| content.iter().next().unwrap().children();
    first(first(Content::parse(response.as_bytes()).unwrap())).find("x", ns::DATA_FORMS).unwrap().children()
}

#[track_caller]
fn assert_result(response: &str) {
    assert!(response.contains(" type='result' id='1'"), "{response}");
}

/// The field types of XEP-0045 section 16.5, and of the extensions that Warren uses.
fn registered_type(var: &str) -> &'static str {
    match var.split_once('_').map_or(var, |(_, name)| name) {
        "TYPE" => "hidden",
        "allowinvites"
        | "changesubject"
        | "enablearchiving"
        | "membersonly"
        | "moderatedroom"
        | "passwordprotectedroom"
        | "persistentroom"
        | "publicroom"
        | "subjectmod"
        | "{urn:warren:fmuc:0}urgent-prefix"
        | "{urn:warren:fmuc:0}outage-notices" => "boolean",
        "allowpm" | "maxusers" | "whois" | "{urn:warren:muc:0}notify" | "{urn:warren:fmuc:0}urgent-senders" => {
            "list-single"
        }
        "getmemberlist" | "presencebroadcast" => "list-multi",
        "roomadmins" | "roomowners" => "jid-multi",
        "roomsecret" => "text-private",
        "muc#maxhistoryfetch"
        | "description"
        | "lang"
        | "occupants"
        | "roomdesc"
        | "roomname"
        | "roomnick"
        | "subject"
        | "{urn:warren:fmuc:0}joins"
        | ns::MESSAGE_ACTIVITY => "text-single",
        _ => panic!("look up the type of {var} in the XSF registry and add it here"),
    }
}

#[test]
fn every_field_has_its_registered_type() {
    let mut harness = user_created_room();
    assert_result(&configure(
        &mut harness,
        &(field("muc#roomconfig_roomname", "Court") + &field("muc#roomconfig_lang", "en")),
    ));
    for namespace in [ns::MUC_OWNER, ns::DISCO_INFO, ns::REGISTER] {
        let form = form_in(&get(&mut harness, namespace));
        assert!(form.len() > 2, "{form:?}");
        for field in form.iter().filter(|child| child.name == "field") {
            let Some(var) = field.attr("var") else { continue };
            let type_ = field.attr("type").unwrap();
            assert_eq!(type_, registered_type(&var), "{var}");
            assert!(type_.starts_with("list-") || !field.children().has("option", ns::DATA_FORMS), "{var}");
        }
    }
}

#[test]
fn a_boolean_or_choice_without_a_value_keeps_its_setting() {
    let mut harness = user_created_room();
    assert_result(&configure(&mut harness, &field("muc#roomconfig_membersonly", "true")));
    let before = get(&mut harness, ns::MUC_OWNER);
    let blank = "<field var='muc#roomconfig_membersonly'/><field var='muc#roomconfig_whois'><value/></field>\
                 <field var='muc#roomconfig_maxusers'/><field var='muc#maxhistoryfetch'><value/></field>";
    assert_result(&configure(&mut harness, blank));
    assert_eq!(get(&mut harness, ns::MUC_OWNER), before);
}

#[test]
fn harmless_variations_of_a_configuration_are_accepted() {
    let mut harness = user_created_room();
    for (var, value, stored) in [
        ("muc#maxhistoryfetch", " 7\n", "7"),
        ("muc#roomconfig_whois", " anyone ", "anyone"),
        ("muc#roomconfig_presencebroadcast", "none</value><value>moderator", "moderator"),
        ("muc#roomconfig_roomdesc", "one</value><value>two", "one two"),
        ("muc#roomconfig_roomadmins", "king@users.lit/throne", "king@users.lit"),
    ] {
        assert_result(&configure(&mut harness, &field(var, value)));
        let form = form_in(&get(&mut harness, ns::MUC_OWNER));
        let children = form.iter().find(|field| field.attr("var").as_deref() == Some(var)).unwrap().children();
        let values: Vec<_> = children.iter().filter(|child| child.name == "value").map(|value| value.text()).collect();
        assert_eq!(values, [stored]);
    }
    assert!(configure(&mut harness, &field("muc#maxhistoryfetch", "many")).contains("<not-acceptable "));
}

#[test]
fn text_limits_count_characters() {
    let mut harness = user_created_room();
    for (var, max) in [("roomname", 256), ("roomdesc", 4096), ("roomsecret", 256)] {
        let var = format!("muc#roomconfig_{var}");
        assert_result(&configure(&mut harness, &field(&var, &"茶".repeat(max))));
        let refused = configure(&mut harness, &field(&var, &"x".repeat(max + 1)));
        assert!(refused.contains(&format!("at most {max} characters")), "{refused}");
    }
    let ban = |chars| {
        let item = format!("<item affiliation='outcast' jid='a@b.lit'><reason>{}</reason></item>", "茶".repeat(chars));
        format!("<query xmlns='{}'>{item}</query>", ns::MUC_ADMIN)
    };
    assert_result(&iq(&mut harness, "set", &ban(1024)));
    assert!(iq(&mut harness, "set", &ban(1025)).contains("<policy-violation "));
    let title = "茶".repeat(256);
    assert_result(&hat_command(&mut harness, "create", &submitted(&field("hats#title", &title))));
    assert_result(&hat_command(
        &mut harness,
        "destroy",
        &submitted(&field("hats#uri", &format!("urn:warren:hat:{title}"))),
    ));
}

#[test]
fn a_table_has_no_top_level_field_and_complete_rows() {
    let mut harness = user_created_room();
    assert_result(&hat_command(&mut harness, "create", &submitted(&field("hats#title", "Host"))));
    let table = form_in(&hat_command(&mut harness, "list", ""));
    let shape: Vec<_> = table.iter().map(|child| (child.name, child.children().len())).collect();
    assert_eq!(shape, [("reported", 3), ("item", 3)]);
}

#[test]
fn a_long_member_list_is_set_and_read_in_one_request() {
    let mut harness = user_created_room();
    let members = |count| {
        let items: Vec<_> = (0..count).map(|n| format!("<item affiliation='member' jid='m{n}@users.lit'/>")).collect();
        format!("<query xmlns='{}'>{}</query>", ns::MUC_ADMIN, items.concat())
    };
    assert!(iq(&mut harness, "set", &members(2001)).contains("too many"));
    assert_result(&iq(&mut harness, "set", &members(1800)));
    let list =
        iq(&mut harness, "get", &format!("<query xmlns='{}'><item affiliation='member'/></query>", ns::MUC_ADMIN));
    assert!(list.len() > 64 << 10);
    assert_eq!((list.matches("<item ").count(), list.contains(ns::RSM)), (1800, false));
}

#[test]
fn an_avatar_of_150_kb_is_stored_and_can_be_removed() {
    let mut harness = user_created_room();
    let vcard = |photo: &str| format!("<vCard xmlns='vcard-temp'>{photo}</vCard>");
    let avatar = vcard(&format!("<PHOTO><TYPE>image/png</TYPE><BINVAL>{}</BINVAL></PHOTO>", "YWJj".repeat(50_000)));
    for removal in ["<PHOTO/>", "<PHOTO><TYPE/><BINVAL/></PHOTO>"] {
        assert_result(&iq(&mut harness, "set", &avatar));
        assert!(iq(&mut harness, "get", &vcard("")).contains(&avatar));
        assert!(get(&mut harness, ns::DISCO_INFO).contains("avatarhash"));
        assert_result(&iq(&mut harness, "set", &vcard(removal)));
        assert!(!get(&mut harness, ns::DISCO_INFO).contains("avatarhash"));
    }
}
