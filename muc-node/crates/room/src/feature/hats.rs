//! Hats (XEP-0317): titles such as "Host" that clients display beside a nick. Room admins create, assign and remove
//! them with ad-hoc commands (XEP-0050).

use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::{Affiliation, Hat, RoomConfig};
use warren_xmpp::adhoc::{Step, command_element, disco_response, next_step};
use warren_xmpp::form::{DataForm, Field, FieldExt, FieldType, Table, exceeds_chars, form, value};
use warren_xmpp::{Condition, Content, El, ErrorType, IqType, ns};

use super::admin::FORBIDDEN;
use super::notify_preference::{self, preference_row};
use super::{Feature, Incoming, config};
use crate::room::Room;
use crate::state::{Refusal, RoomInfo};

pub(super) const FEATURE: Feature = Feature { vars: &[ns::HATS, ns::COMMANDS], handle };

const CREATE: &str = "urn:xmpp:hats:commands:create";
const DESTROY: &str = "urn:xmpp:hats:commands:destroy";
const ASSIGN: &str = "urn:xmpp:hats:commands:assign";
const UNASSIGN: &str = "urn:xmpp:hats:commands:unassign";
const LIST: &str = "urn:xmpp:hats:commands:list";
const LIST_ASSIGNED: &str = "urn:xmpp:hats:commands:list-assigned";

const COMMANDS: [(&str, &str); 6] = [
    (CREATE, "Create or update a hat"),
    (ASSIGN, "Assign a hat to a user"),
    (UNASSIGN, "Remove a hat from a user"),
    (DESTROY, "Delete a hat"),
    (LIST, "List the hats"),
    (LIST_ASSIGNED, "List the hat assignments"),
];

/// The `FORM_TYPE` of the commands' forms. The next four constants are the field names in those forms.
const FORM: &str = "urn:xmpp:hats:commands";
const URI: &str = "hats#uri";
const TITLE: &str = "hats#title";
const HUE: &str = "hats#hue";
const USER: &str = "hats#jid";

const MAX_HATS_PER_ROOM: usize = 32;
const MAX_ASSIGNMENTS_PER_ROOM: usize = 1000;
const MAX_HATS_PER_USER: usize = 8;
const MAX_TITLE_CHARS: usize = 256;
/// The maximum length of a hat's URI. It exceeds [`MAX_TITLE_CHARS`], because a hat's default URI contains its title.
const MAX_URI_CHARS: usize = 512;

type Hats = BTreeMap<Box<str>, Hat>;

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is_request() {
        return false;
    }
    let head = &incoming.stanza.head;
    let is_admin = room.affiliation(&incoming.from.to_bare()) >= Affiliation::Admin;
    if incoming.is(IqType::Get) {
        // This response lists all of the room's commands, including those of other features.
        let mut commands = if is_admin { COMMANDS.to_vec() } else { Vec::new() };
        commands
            .extend(preference_row(&room.affiliations, &incoming.from.to_bare()).map(|_| notify_preference::COMMAND));
        commands.extend(room.federation.peers().next().map(|_| super::delivery::COMMAND));
        let Some(response) = disco_response(incoming.stanza, &commands) else { return false };
        room.outbox.send_result(head, Some(response));
        return true;
    }
    let Some(command) = incoming.stanza.content.find("command", ns::COMMANDS) else { return false };
    let node = command.attr("node").unwrap_or_default();
    if !is_admin {
        let (kind, condition, text) = FORBIDDEN;
        room.outbox.refuse(head, kind, condition, text);
        return true;
    }
    let hats = &room.info.config().owners.hats;
    let listed = match &*node {
        LIST => Some(hats_table(hats, false)),
        LIST_ASSIGNED => Some(hats_table(hats, true)),
        _ => None,
    };
    if let Some(list) = listed {
        room.outbox.send_result(head, Some(command_element(&node, "completed").child(list)));
        return true;
    }
    let Some(blank) = blank_form(&node, hats) else {
        room.outbox.refuse(head, ErrorType::Cancel, Condition::ItemNotFound, "there is no such command");
        return true;
    };
    match next_step(&command, blank) {
        Step::Reply(answer) => room.outbox.send_result(head, Some(answer)),
        Step::Submitted(fields) => {
            let mut config = RoomConfig::clone(room.info.config());
            match apply_command(&mut config.owners.hats, &node, &fields) {
                Ok(users) => {
                    room.outbox.send_result(head, Some(command_element(&node, "completed")));
                    if config != *room.info.config() {
                        config::change(room, config);
                        rebroadcast_presences(room, &users);
                    }
                }
                Err((kind, condition, text)) => room.outbox.refuse(head, kind, condition, text),
            }
        }
    }
    true
}

/// The empty form of a command, or `None` if the command is unknown or has no form.
fn blank_form(node: &str, hats: &Hats) -> Option<DataForm> {
    let text = |var, label: &str| Field::new(var, FieldType::TextSingle).label(label);
    let hat = || {
        let choice = Field::new(URI, FieldType::ListSingle).label("Hat").required();
        hats.iter().fold(choice, |choice, (uri, hat)| choice.option(&hat.title, uri))
    };
    let fields = match node {
        CREATE => vec![
            text(TITLE, "Title, such as Host").required(),
            text(HUE, "Colour: a number from 0 to 360"),
            text(URI, "URI (optional)"),
        ],
        ASSIGN | UNASSIGN => {
            vec![Field::new(USER, FieldType::JidSingle).label("Address of the user").required(), hat()]
        }
        DESTROY => vec![hat()],
        _ => return None,
    };
    Some(form(FORM, fields))
}

/// Applies a submitted form. Returns the users whose presence must be broadcast again.
fn apply_command(hats: &mut Hats, node: &str, fields: &Content) -> Result<BTreeSet<BareJid>, Refusal> {
    let text = |var| value(fields, var).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
    let bad = |text| (ErrorType::Modify, Condition::BadRequest, text);
    let is_too_long = |var, max| text(var).is_some_and(|text| exceeds_chars(&text, max));
    if is_too_long(TITLE, MAX_TITLE_CHARS) || is_too_long(URI, MAX_URI_CHARS) {
        return Err((
            ErrorType::Modify,
            Condition::NotAcceptable,
            "a title may have at most 256 characters, a URI 512",
        ));
    }
    if node == CREATE {
        let title = text(TITLE).ok_or(bad("enter a title"))?;
        let hue = text(HUE).map(|hue| hue.parse::<f32>().ok().filter(|hue| (0.0..=360.0).contains(hue)));
        let hue = match hue {
            Some(None) => return Err(bad("the colour must be a number from 0 to 360")),
            Some(Some(hue)) => Some(format!("{hue}")),
            None => None,
        };
        let uri = text(URI).unwrap_or_else(|| format!("urn:warren:hat:{}", title.replace(char::is_whitespace, "-")));
        if hats.len() >= MAX_HATS_PER_ROOM && !hats.contains_key(&*uri) {
            return Err((ErrorType::Wait, Condition::ResourceConstraint, "a room may have at most 32 hats"));
        }
        let hat = hats.entry(uri.into()).or_default();
        (hat.title, hat.hue) = (title, hue);
        return Ok(hat.given_to.clone());
    }
    let assignments: usize = hats.values().map(|hat| hat.given_to.len()).sum();
    let uri = text(URI).ok_or(bad("choose a hat"))?;
    let hat = hats.get_mut(&*uri).ok_or((ErrorType::Cancel, Condition::ItemNotFound, "the room has no such hat"))?;
    if node == DESTROY {
        return Ok(hats.remove(&*uri).map_or_default(|hat| hat.given_to));
    }
    let user =
        text(USER).and_then(|user| Jid::new(&user).ok()).map(Jid::into_bare).filter(|user| user.node().is_some());
    let user = user.ok_or((ErrorType::Modify, Condition::JidMalformed, "enter a valid user address"))?;
    if node == UNASSIGN {
        hat.given_to.remove(&user);
    } else if assignments >= MAX_ASSIGNMENTS_PER_ROOM {
        return Err((ErrorType::Wait, Condition::ResourceConstraint, "a room may have at most 1,000 hat assignments"));
    } else {
        hat.given_to.insert(user.clone());
        if hats.values().filter(|hat| hat.given_to.contains(&user)).count() > MAX_HATS_PER_USER {
            return Err((ErrorType::Wait, Condition::ResourceConstraint, "a user may have at most 8 hats"));
        }
    }
    Ok([user].into())
}

/// A table of all hats or, if `assignments` is set, of all hat assignments.
fn hats_table(hats: &Hats, assignments: bool) -> El {
    let columns = [(URI, "URI"), (TITLE, "Title"), (HUE, "Colour"), (USER, "User")];
    let mut table = Table::new(if assignments { &columns } else { &columns[..3] });
    for (uri, hat) in hats {
        let users = if assignments { hat.given_to.iter().map(|user| user.as_str()).collect() } else { vec![""] };
        for user in users {
            table = table.row(&[uri, &hat.title, hat.hue.as_deref().unwrap_or_default(), user]);
        }
    }
    table.finish()
}

/// The `<hats/>` element for a user's presence, or `None` if the user has no hats.
pub(crate) fn hats_of(info: &RoomInfo, user: &Jid) -> Option<El> {
    let hats = &info.config().owners.hats;
    if hats.is_empty() {
        return None;
    }
    let user = user.to_bare();
    let assigned = hats.iter().filter(|(_, hat)| hat.given_to.contains(&user)).map(|(uri, hat)| {
        El::new("hat").attr("uri", &**uri).attr("title", &hat.title).attr_opt("hue", hat.hue.as_deref())
    });
    let mut assigned = assigned.peekable();
    assigned.peek().is_some().then(|| El::ns("hats", ns::HATS).children(assigned))
}

/// Broadcasts the current presence of each occupant that belongs to one of these users.
fn rebroadcast_presences(room: &mut Room, users: &BTreeSet<BareJid>) {
    let changed = room.occupants.iter().filter(|occupant| users.contains(&occupant.bare()));
    let changed: Vec<_> = changed.map(|occupant| occupant.nick.clone()).collect();
    for nick in changed {
        room.occupants.persist_presence_change(&nick, &room.log, &mut room.outbox);
        let Some(occupant) = room.occupants.get(&nick) else { continue };
        let own = if occupant.is_local() { occupant.session_ids() } else { SmallVec::new() };
        let variants = room.view().presence_variants(&room.view().current_presence(occupant), own);
        room.broadcast(None, variants);
    }
}
