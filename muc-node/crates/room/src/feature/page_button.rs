//! Acknowledges alerts for a person who has pressed the button of a page, and who need not be in the room.

use jid::{BareJid, Jid};
use warren_alerts::Scope;
use warren_model::LogKind;
use warren_xmpp::{Content, El, Head, MessageType, ns};

use super::message::Precomputed;
use super::{activity, alert, on_call, webhook};
use crate::command::{Error, Impact};
use crate::render::delay;
use crate::room::Room;
use crate::state::Nick;

/// The resource of an author who has no session in the room.
const RESOURCE: &str = "page";

/// Changes nothing unless `user` may read the room, and one of the space-separated `scopes` has an open alert that they
/// have not acknowledged.
pub(super) fn acknowledge(room: &mut Room, user: &BareJid, scopes: &str) -> Result<Impact, Error> {
    let scopes: Result<Vec<Scope>, _> = scopes.split(' ').map(str::parse).collect();
    let mut scopes = scopes.map_err(|_| Error::Invalid("the scope is not one of a page".to_owned()))?;
    let person = alert::person(&room.info, user).id;
    scopes.retain(|scope| room.features.alerts.set().awaits(*scope, person));
    let now = room.outbox.now();
    let session = room.occupants.local_clients_of(user).next().cloned();
    let may_read = session.is_some()
        || activity::may_read_while_absent(room.view(), user) && !room.topology().is_banned_remotely(user, now);
    if !may_read || scopes.is_empty() {
        return Ok(Impact::default());
    }
    if webhook::refuses_messages(room) {
        return Err(Error::Unavailable("the room's primary site is unreachable: try again later".to_owned()));
    }
    let mark = |scope: &Scope| El::ns("acknowledged", ns::WARREN_ALERTS).attr("scope", scope.to_string());
    let mut request: Content = scopes.iter().map(mark).collect();
    let nick = session.as_ref().and_then(|session| room.occupants.nick_of(session)).cloned();
    let nick = nick.unwrap_or_else(|| Nick::from(on_call::name_of(room.view(), user)));
    let author = if let Some(session) = session {
        session
    } else {
        // A peer takes the author of an undelayed message for an occupant.
        request = request.with(delay(room.info.jid().as_str(), now.wall));
        Jid::from(user.with_resource_str(RESOURCE).map_err(|error| Error::Invalid(error.to_string()))?)
    };
    let content = alert::stamp(room, &author, request, LogKind::Message);
    let content = content.map_err(|(_, _, cause)| Error::Invalid(cause.to_owned()))?;
    on_call::send(room, &Head::new(MessageType::Groupchat), content, &author, &nick, Precomputed::default());
    Ok(Impact::on_room(true, 0))
}
