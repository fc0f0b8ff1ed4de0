//! Tells users and administrators on which sites a message is stored: as notifications for the clients that request
//! them (`urn:warren:delivery:0`), and as the result of a command. [`crate::federation::status`] determines the status.

use std::sync::Arc;

use jid::Jid;
use warren_federation::status::{Report, is_valid_id, item_id};
use warren_xmpp::adhoc::{Step, command_element, next_step};
use warren_xmpp::form::{FieldExt, FieldType, Table, field, form, non_blank_value};
use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, Head, IqType, MessageType, StanzaWriter, ns};

use super::{Feature, Incoming, archive};
use crate::attachment;
use crate::command::{Error, Response};
use crate::federation::status::MAX_WATCHES_PER_CLIENT;
use crate::payload::Payload;
use crate::room::Room;
use crate::state::{DecodedRow, Outbox, RoomInfo};

const NS: &str = "urn:warren:delivery:0";

pub(super) const FEATURE: Feature = Feature { vars: &[NS], handle };
/// The node and the name of the ad-hoc command.
pub(super) const COMMAND: (&str, &str) = (NS, "Show where a message is stored");

const MAX_OFFERED_MESSAGES: usize = 10;
const MAX_LABEL_CHARS: usize = 60;
const NO_SUCH_MESSAGE: &str =
    "the room has no such message: give the stanza id of a user's message that it still shows";

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() {
        return false;
    }
    let content = &incoming.stanza.content;
    if incoming.is(IqType::Get)
        && let Some(request) = content.find("delivery", NS)
    {
        watch(room, incoming, &request);
    } else if incoming.is(IqType::Set)
        && let Some(command) = content.find("command", ns::COMMANDS)
        && command.attr("node").as_deref() == Some(NS)
    {
        if archive::admit_reader(room, incoming) {
            run_command(room, incoming, &command);
        }
    } else {
        return false;
    }
    true
}

fn watch(room: &mut Room, incoming: &Incoming<'_>, request: &ChildRef<'_>) {
    let head = &incoming.stanza.head;
    if incoming.sender.is_none() {
        return room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, "join the room first");
    }
    let ids: Option<Vec<_>> = request.children().iter().map(|item| item_id(&item)).collect();
    let Some(ids) = ids.filter(|ids| (1..=MAX_WATCHES_PER_CLIENT).contains(&ids.len())) else {
        let text = format!("name 1 to {MAX_WATCHES_PER_CLIENT} messages, each as an item with its stanza id");
        return room.outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, &text);
    };
    if room.outbox.is_behind(&incoming.from) {
        let text = "too many large responses requested: try again later";
        return room.outbox.refuse(head, ErrorType::Wait, Condition::ResourceConstraint, text);
    }
    room.outbox.send_result(head, None);
    room.federation().status().watch_delivery(&incoming.from, &ids);
}

/// Sends one stanza for each run of messages with the same status.
pub(crate) fn notify(info: &RoomInfo, outbox: &mut Outbox, client: &Jid, updates: &[(Box<str>, Report)]) {
    for run in updates.chunk_by(|a, b| a.1 == b.1) {
        let report = &run[0].1;
        let sites = report.sites.iter().map(|(domain, state)| {
            El::new("site")
                .attr("domain", domain)
                .attr("state", state.name())
                .attr_opt("file", state.file())
                .attr_opt("link", state.link())
                .attr_opt("wait", state.wait_seconds().map(|seconds| seconds.to_string()))
        });
        let status = El::ns("delivery", NS)
            .attr_opt("partial", report.is_partial.then_some("true"))
            .children(run.iter().map(|(id, _)| El::new("item").attr("id", id)))
            .children(sites);
        let bytes = StanzaWriter::new(MessageType::Headline).from(info.jid().as_str()).el(status).finish().to(client);
        outbox.charge_reply(client, bytes.len());
        outbox.send(client, bytes);
    }
}

/// The messages of this site's users in the join history, newest first.
fn local_messages(room: &Room) -> impl Iterator<Item = &Arc<DecodedRow>> {
    let history = room.log.history().iter().rev();
    history.filter(|logged| !logged.row.nick.is_empty() && logged.author_peer(room.info.jid()).is_none())
}

fn label(logged: &DecodedRow) -> Option<String> {
    let Payload::Message(message) = &logged.payload else { return None };
    let content = Content::parse(&message.content).ok()?;
    let body = attachment::with_names(content.find("body", ns::CLIENT)?.text(), &content, &message.files);
    Some(body.chars().take(MAX_LABEL_CHARS).collect())
}

fn run_command(room: &mut Room, incoming: &Incoming<'_>, command: &ChildRef<'_>) {
    let head = &incoming.stanza.head;
    let user = incoming.from.to_bare();
    let recent: Vec<_> = local_messages(room)
        .filter(|logged| logged.row.jid.as_ref().is_some_and(|author| author.to_bare() == user))
        .filter_map(|logged| Some((room.info.id_of(&logged.row), label(logged)?)))
        .take(MAX_OFFERED_MESSAGES)
        .collect();
    let newest = recent.first().map(|(id, _)| &**id);
    let choice = match newest {
        Some(_) => field("id", FieldType::ListSingle, newest).label("Message"),
        None => field("id", FieldType::TextSingle, newest).label("Id of the message"),
    };
    let choice = recent.iter().fold(choice, |choice, (id, label)| choice.option(label, id));
    let chosen = match next_step(command, form(NS, [choice])) {
        Step::Reply(reply) => return room.outbox.send_result(head, Some(reply)),
        Step::Submitted(fields) => non_blank_value(&fields, "id"),
    };
    let Some(id) = chosen.as_deref().map(str::trim).or(newest).filter(|id| is_valid_id(id)) else {
        return room.outbox.refuse(head, ErrorType::Cancel, Condition::ItemNotFound, NO_SUCH_MESSAGE);
    };
    if !room.federation().status().queue_delivery_command(head, id) {
        complete_command(&mut room.outbox, head, None);
    }
}

/// Responds to the ad-hoc command. `report` is `None` if the room could not look the message up in time.
pub(crate) fn complete_command(outbox: &mut Outbox, request: &Head, report: Option<&Report>) {
    let Some(report) = report else {
        return outbox.refuse(request, ErrorType::Wait, Condition::ResourceConstraint, "the room is busy: try again");
    };
    if !report.local.is_stored() {
        return outbox.refuse(request, ErrorType::Cancel, Condition::ItemNotFound, NO_SUCH_MESSAGE);
    }
    let columns = [
        ("site", "Site"),
        ("state", "State"),
        ("link", "Link"),
        ("wait", "Estimated wait in seconds"),
        ("file", "File"),
    ];
    let without_file = report.sites.values().filter(|state| state.file().is_some()).count();
    let width = if without_file > 0 { columns.len() } else { columns.len() - 1 };
    let mut table = Table::new(&columns[..width]);
    for (site, state) in &report.sites {
        let wait = state.wait_seconds().map_or_default(|seconds| seconds.to_string());
        let cells: [&str; 5] =
            [site, state.name(), state.link().unwrap_or_default(), &wait, state.file().unwrap_or_default()];
        table = table.row(&cells);
    }
    let stored = report.sites.values().filter(|state| state.is_stored()).count();
    let files =
        if without_file > 0 { format!(" The file is not stored on {without_file} of them.") } else { String::new() };
    let summary = format!("Stored on {} of {} sites, including this one.{files}", stored + 1, report.sites.len() + 1);
    let note = if report.is_partial {
        El::new("note").attr("type", "warn").text(&format!("{summary} Further sites may not have reported yet."))
    } else {
        El::new("note").attr("type", "info").text(&summary)
    };
    outbox.send_result(request, Some(command_element(NS, "completed").child(note).child(table.finish())));
}

/// Executes the administrator's command.
pub(super) fn inspect(room: &mut Room, id: Option<&str>) -> Result<Response, Error> {
    let newest = || local_messages(room).next().map(|logged| room.info.id_of(&logged.row));
    let Some(id) = id.map(Box::from).or_else(newest) else {
        let room = room.info.jid();
        return Err(Error::NotFound(format!("{room} has no recent message from this site: give an id from `log`")));
    };
    if !is_valid_id(&id) {
        return Err(Error::Invalid("the message id is malformed: `log` lists the ids".to_owned()));
    }
    let report = room.federation().status().poll_delivery(&id);
    if report.as_ref().is_some_and(|report| !report.local.is_stored()) {
        let room = room.info.jid();
        return Err(Error::NotFound(format!("{room} shows no user's message with the id {id}: `log` lists the ids")));
    }
    Ok(Response::Delivery { id: id.into(), report })
}
