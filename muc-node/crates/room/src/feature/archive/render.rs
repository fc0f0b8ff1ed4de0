//! Renders archived messages.

use jid::Jid;
use warren_model::Role;
use warren_xmpp::{El, MessageType, StanzaWriter, Template, ns};

use crate::payload::{Mention, Message};
use crate::render::{DELAY_THRESHOLD, Item, delay};
use crate::state::{DecodedRow, RoomView};
use crate::{attachment, mention, notice};

/// Renders one archive result, with `annotation` after the message. `full` adds the author's real JID (XEP-0313 5.1.2).
pub(super) fn render_archive_result(
    view: RoomView<'_>,
    logged: &DecodedRow,
    message: &Message,
    reader: &Jid,
    queryid: Option<&str>,
    full: bool,
    annotation: Option<El>,
) -> Template {
    let id = view.info.id_of(&logged.row);
    let nick = view.occupants.nick_of(reader).map(|nick| &**nick);
    let mentions = mention::for_reader(view, &logged.row, message, &reader.to_bare(), nick);
    let result = El::ns("result", ns::MAM)
        .attr_opt("queryid", queryid)
        .attr("id", &id)
        .child(render_forwarded(view, &id, logged, message, &mentions, full))
        .children(annotation);
    StanzaWriter::new(MessageType::Unspecified).from(view.info.jid().as_str()).el(result).finish()
}

/// Wraps a logged message in `<forwarded/>` (XEP-0297). `full` adds the author's real JID.
pub(crate) fn render_forwarded(
    view: RoomView<'_>,
    id: &str,
    logged: &DecodedRow,
    message: &Message,
    mentions: &[Mention],
    full: bool,
) -> El {
    let row = &logged.row;
    let nick = notice::sender_nick(view.info, logged);
    let from = nick.map_or_else(|| view.info.jid().to_string(), |nick| view.info.occupant_jid(nick));
    let mut stanza = El::ns("message", ns::CLIENT)
        .attr("from", from)
        .attr("type", "groupchat")
        .attr_opt("id", message.id.as_deref())
        .attr_opt("xml:lang", message.lang.as_deref());
    if logged.archived_at().since(logged.written_at()) > DELAY_THRESHOLD {
        stanza = stanza.child(delay(view.info.jid().as_str(), logged.written_at()));
    }
    stanza = match &message.retracted {
        Some(tombstone) => stanza.raw(tombstone),
        None => stanza.raw(&attachment::for_clients(view, message)),
    };
    stanza = stanza.child(El::ns("stanza-id", ns::SID).attr("by", view.info.jid().as_str()).attr("id", id));
    stanza = stanza.children(mention::wire::for_clients(view, logged, message, mentions));
    let occupant_id = view.occupants.id_of_author(logged, view.info);
    if !occupant_id.is_empty() {
        stanza = stanza.child(El::ns("occupant-id", ns::OCCUPANT_ID).attr("id", occupant_id));
    }
    if full && let Some(account) = view.public_author(logged) {
        stanza = stanza.child(El::ns("author", ns::WARREN_FMUC).attr("jid", account));
    }
    if let Some(jid) = row.jid.as_ref().filter(|_| full) {
        let role = view.occupants.by_jid(jid).map_or(Role::None, |occupant| occupant.role);
        let item = Item { affiliation: view.affiliation(&jid.to_bare()), role, jid: Some(jid), ..Item::default() };
        stanza = stanza.child(El::ns("x", ns::MUC_USER).child(item.to_element(true)));
    }
    let received = El::ns("delay", ns::DELAY).attr("stamp", logged.archived_at().to_string());
    El::ns("forwarded", ns::FORWARD).child(received).child(stanza)
}
