//! Lists the alerts for a reader of the room, or for the administrator.

use std::collections::BTreeSet;

use warren_alerts::{Acknowledger, Id, Kind, Listing, Report, Row, Scope};
use warren_xmpp::ns::WARREN_ALERTS as NS;
use warren_xmpp::{Condition, Content, El, ErrorType, IqType};

use super::person;
use crate::body;
use crate::feature::{Feature, Incoming, archive, push};
use crate::payload::Payload;
use crate::room::Room;

pub(in crate::feature) const FEATURE: Feature = Feature { vars: &[NS], handle };

const DEFAULT_ROWS: usize = 50;
const MAX_ACKNOWLEDGERS: usize = 20;
const MAX_PAGED: usize = 20;
/// Keeps the result below the size limit of a stanza. A client then gets fewer rows than it has asked for.
const MAX_RESULT_BYTES: usize = 192 << 10;

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let request = incoming.stanza.content.find("alerts", NS);
    let Some(request) = request.filter(|_| incoming.nick.is_none() && incoming.is(IqType::Get)) else { return false };
    if !archive::admit_reader(room, incoming) {
        return true;
    }
    let head = &incoming.stanza.head;
    let number = |name, default| request.attr(name).map_or(Ok(default), |value| value.parse::<usize>());
    let scope = request.attr("scope").map(|scope| scope.parse::<Scope>()).transpose();
    let (Ok(offset), Ok(max), Ok(scope)) = (number("offset", 0), number("max", DEFAULT_ROWS), scope) else {
        let text = "offset and max must be numbers, and scope a value that the room has sent";
        room.outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, text);
        return true;
    };
    let reader = person(&room.info, &incoming.from.to_bare()).id;
    let Listing { counts, rows } = list(room, scope, offset, max, Some(reader));
    let all: Vec<_> = room.features.alerts.set.webhook_scopes().iter().map(Scope::to_string).collect();
    let mut bytes = 0;
    let rows = rows.iter().map(to_element).take_while(|row| {
        bytes += row.to_bytes().len();
        bytes <= MAX_RESULT_BYTES
    });
    let on_call = room.features.on_call.current(&room.info).map(|on_call| {
        El::new("on-call")
            .attr("nick", &on_call.name)
            .attr_opt("own", (on_call.person.id == reader).then_some("true"))
            .attr_opt("pageable", (!push::can_page_on_call(room)).then_some("false"))
    });
    let result = El::ns("alerts", NS)
        .attr("paging", counts.paging.to_string())
        .attr("acknowledged", counts.acknowledged.to_string())
        .attr("quiet", counts.quiet.to_string())
        .attr("ended", counts.ended.to_string())
        .attr_opt("all", (scope.is_none() && !all.is_empty()).then(|| all.join(" ")))
        .attr_opt("pageable", push::pageable(room).map(|people| people.to_string()))
        .children(on_call)
        .children(rows);
    room.outbox.send_result(head, Some(result));
    true
}

pub(in crate::feature) fn list_for_administrator(room: &Room, offset: usize) -> Listing {
    list(room, None, offset, Listing::MAX_ROWS, None)
}

fn list(room: &Room, scope: Option<Scope>, offset: usize, max: usize, reader: Option<Id>) -> Listing {
    let set = &room.features.alerts.set;
    let page = |ids: &mut dyn Iterator<Item = Id>| {
        ids.skip(offset).take(max.min(Listing::MAX_ROWS)).filter_map(|id| row(room, id, reader)).collect()
    };
    match scope.map(|scope| set.reported_by(scope)) {
        Some((counts, ids)) => Listing { counts, rows: page(&mut ids.into_iter()) },
        None => Listing { counts: set.counts(), rows: page(&mut set.open().map(|(id, _)| id)) },
    }
}

fn row(room: &Room, id: Id, reader: Option<Id>) -> Option<Row> {
    let alerts = &room.features.alerts;
    let set = &alerts.set;
    let alert = set.get(id)?;
    let details = &alert.details;
    let is_message = details.kind != Kind::Alert;
    let mut sites: BTreeSet<_> = set.firing_origins(id, alert).map(|origin| &origin.domain).collect();
    if sites.is_empty() {
        sites.extend(alert.origins.values().map(|origin| &origin.domain));
    }
    let own = reader.and_then(|reader| set.acknowledgement(alert, reader));
    let others = set.acknowledgements(alert).filter(|mark| Some(mark.person) != reader);
    let acknowledged_by = own.into_iter().chain(others).take(MAX_ACKNOWLEDGERS);
    let (paged, paged_count) = if alert.pages { push::paged_by(room, alert) } else { (BTreeSet::new(), 0) };
    Some(Row {
        id,
        state: set.state(id)?,
        pages: alert.pages,
        is_message,
        name: details.name.clone(),
        summary: if is_message { recent_text(room, id).unwrap_or_default() } else { details.summary.clone() },
        author: details.nick.clone(),
        start: details.start,
        heard: details.version.min(alert.arrival.at),
        message: alerts.message_id(id).map(Box::from),
        names_reader: details.named.iter().any(|named| Some(named.id) == reader),
        sites: if is_message { Vec::new() } else { sites.into_iter().cloned().collect() },
        paged: paged.into_iter().take(MAX_PAGED).map(String::from).collect(),
        paged_count,
        acknowledged_by: acknowledged_by
            .map(|mark| Acknowledger { nick: mark.nick.clone(), is_reader: Some(mark.person) == reader })
            .collect(),
        closed_by: set.closer(alert).map(|mark| mark.nick.clone()),
    })
}

/// The start of an urgent message, if a joining client would get that message.
fn recent_text(room: &Room, id: Id) -> Option<String> {
    let position = room.features.alerts.newest_version(id)?;
    let mut history = room.log.history().since(room.info.history_cutoff(room.outbox.now()));
    let Payload::Message(message) = &history.find(|logged| logged.row.seq == position)?.payload else { return None };
    let text = body::visible(&Content::from_canonical(&message.content)?)?;
    Some(text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(Report::MAX_SUMMARY_CHARS).collect())
}

fn to_element(row: &Row) -> El {
    let flag = |is_set: bool| is_set.then_some("true");
    let by = |by: &Acknowledger| El::new("by").attr("nick", &by.nick).attr_opt("own", flag(by.is_reader));
    El::new("alert")
        .attr("id", row.id.to_string())
        .attr("state", row.state.as_str())
        .attr_opt("page", flag(row.pages))
        .attr_opt("urgent", flag(row.is_message))
        .attr_opt("named", flag(row.names_reader))
        .attr_opt("name", (!row.is_message).then_some(&row.name))
        .attr("author", &row.author)
        .attr("start", row.start.to_string())
        .attr("heard", row.heard.to_string())
        .attr_opt("message", row.message.as_deref())
        .attr_opt("paged", (row.paged_count > 0).then(|| row.paged_count.to_string()))
        .children((!row.summary.is_empty()).then(|| El::new("summary").text(&row.summary)))
        .children(row.sites.iter().map(|site| El::new("site").text(site)))
        .children(row.paged.iter().map(|nick| El::new("paged").attr("nick", nick)))
        .children(row.acknowledged_by.iter().map(by))
        .children(row.closed_by.iter().map(|nick| El::new("closed").attr("nick", nick)))
}
