//! Builds the content of a push notification.

use jid::Jid;
use warren_alerts::{Details, Kind, title};
use warren_model::conversation::is_conversation;
use warren_model::files::FileId;
use warren_model::notification::{MAX_TEXT_CHARS, Notification};
use warren_model::people::clean_name;
use warren_xmpp::{Content, ns};

use crate::feature::private::PrivateMessage;
use crate::payload::Payload;
use crate::state::{DecodedRow, RoomView};
use crate::{attachment, body};

/// Returns `None` if the message has no author or no text, or has been removed or has expired.
pub(super) fn logged_message(view: RoomView<'_>, logged: &DecodedRow) -> Option<Notification> {
    let Payload::Message(message) = &logged.payload else { return None };
    let row = &logged.row;
    let age = view.info.site().expiry_time(view.now.wall).since(row.at);
    if message.retracted.is_some() || view.info.config().retention.max_age.is_some_and(|max| age > max) {
        return None;
    }
    let text = summary(&Content::from_canonical(&message.content)?, &message.files)?;
    let notification = unlogged(view, row.jid.as_ref()?, &row.nick, text, view.info.is_anonymous(logged));
    Some(Notification { id: Some(view.info.id_of(row)), ..notification })
}

pub(super) fn private_message(view: RoomView<'_>, message: PrivateMessage<'_>) -> Option<Notification> {
    let text = summary(message.content, &[])?;
    let notification = unlogged(view, message.author, message.author_nick, text, !view.info.is_non_anonymous());
    Some(Notification { is_private: true, ..notification })
}

/// An alert, or an urgent message whose text has been deleted.
pub(super) fn alert(view: RoomView<'_>, details: &Details) -> Notification {
    let is_alert = details.kind == Kind::Alert;
    let text = title(&details.name, &details.summary);
    let notification =
        unlogged(view, &details.author.jid, &details.nick, text, !is_alert && !view.info.is_non_anonymous());
    Notification { is_alert, ..notification }
}

fn unlogged(view: RoomView<'_>, author: &Jid, nick: &str, text: String, is_anonymous: bool) -> Notification {
    let info = view.info;
    let is_private = is_conversation(info.jid());
    let room_name = match info.config().title.as_str() {
        _ if is_private => "",
        "" => info.jid().node().map_or("", |localpart| localpart.as_str()),
        title => title,
    };
    let sender = Some(author.to_bare());
    let domain = author.domain().as_str();
    let author = if !is_anonymous && !info.site().home_domains.contains(domain) {
        format!("{} · {}", clean_name(nick), clean_name(info.site().people.site_name(domain)))
    } else {
        clean_name(nick)
    };
    Notification {
        room: info.jid().clone(),
        room_name: clean_name(room_name),
        id: None,
        author,
        sender,
        is_anonymous,
        text,
        is_private,
        is_urgent: false,
        is_alert: false,
        names_recipient: false,
        attempt: 1,
        count: 1,
        alert: None,
    }
}

/// A file appears by its name, because its link would grant access.
fn summary(content: &Content, files: &[FileId]) -> Option<String> {
    let mut text = body::visible(content)?;
    if !content.has("unstyled", ns::STYLING) {
        text = body::without_markers(&text);
    }
    if !content.has("spoiler", ns::SPOILER) {
        text = attachment::with_names(text, content, files);
    }
    Some(text.trim().chars().take(MAX_TEXT_CHARS).collect())
}
