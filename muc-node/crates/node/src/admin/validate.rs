//! Checks an administrator's command against the node's configuration, before any room or the store is involved.

use jid::BareJid;
use warren_control::Registry;
use warren_model::{Ban, ServiceBans};
use warren_room::Site;
use warren_xmpp::form::exceeds_chars;

use super::{Command, Error, Post, RoomCommand};

const MAX_REASON_CHARS: usize = 1024;
const MAX_ANNOUNCEMENT_CHARS: usize = 4096;

/// Returns the command in its canonical form, or the reason to refuse it.
pub(super) fn check(command: Command, registry: &Registry, site: &Site) -> Result<Command, Error> {
    match &command {
        Command::Room(room, command) => {
            if room.node().is_none() || *room.domain().as_str() != *site.domain {
                let domain = &site.domain;
                return Err(Error::NotFound(format!(
                    "there is no room {room}: room addresses have the form NAME@{domain}"
                )));
            }
            if let (RoomCommand::Destroy { .. }, Some(object)) = (command, registry.room(room)) {
                return Err(Error::declared(room, &object.name));
            }
            check_room_command(command, site)?;
        }
        Command::OccupiedRooms(command) => check_room_command(command, site)?,
        Command::BanFromService(ban) => {
            check_ban(ban, site)?;
            let ban = Ban { jid: without_wildcard(&ban.jid), reason: ban.reason.clone() };
            check_service_ban(&ban.jid, site)?;
            return Ok(Command::BanFromService(ban));
        }
        Command::UnbanFromService(jid) => return Ok(Command::UnbanFromService(without_wildcard(jid))),
        Command::DeleteStagedRoom(room, _) if *room.domain().as_str() == *site.domain => {
            return Err(Error::Invalid(format!("{room} is a room of this service, not a partly imported one")));
        }
        Command::DeleteStagedRoom(..)
        | Command::ServiceBans
        | Command::ReloadBans
        | Command::Recover(_)
        | Command::EndRecovery => {}
    }
    Ok(command)
}

fn check_room_command(command: &RoomCommand, site: &Site) -> Result<(), Error> {
    match command {
        RoomCommand::Ban(ban) => check_ban(ban, site),
        RoomCommand::Kick { reason, .. } | RoomCommand::Destroy { reason } => check_reason(reason.as_deref()),
        RoomCommand::Announce(text) if text.trim().is_empty() => {
            Err(Error::Invalid("the announcement is empty: give a text".to_owned()))
        }
        RoomCommand::Announce(text) => check_text("announcement", text, MAX_ANNOUNCEMENT_CHARS),
        RoomCommand::Post(post) => check_text("message", &post.text, Post::MAX_TEXT_CHARS),
        RoomCommand::Occupants
        | RoomCommand::Alerts { .. }
        | RoomCommand::Acknowledge { .. }
        | RoomCommand::OnCall
        | RoomCommand::HandOver(_)
        | RoomCommand::Bans
        | RoomCommand::Unban(_)
        | RoomCommand::Erase(_)
        | RoomCommand::BeginDeparture(_)
        | RoomCommand::AbandonDeparture(_)
        | RoomCommand::FetchFile(_)
        | RoomCommand::MayRead(_)
        | RoomCommand::Audit(_)
        | RoomCommand::AddWebhook(..)
        | RoomCommand::RevokeWebhook(_)
        | RoomCommand::Delivery(_) => Ok(()),
    }
}

fn check_ban(Ban { jid, reason }: &Ban, site: &Site) -> Result<(), Error> {
    if site.is_admin(jid) {
        return Err(Error::Invalid(format!(
            "{jid} is a service administrator, to whom no ban applies: remove the address from the MucService's \
             spec.admins, or the account from the administrators' group, first"
        )));
    }
    check_reason(reason.as_deref())
}

fn check_service_ban(jid: &BareJid, site: &Site) -> Result<(), Error> {
    let domain = jid.domain().as_str();
    let refusal = if *domain == *site.domain {
        format!("{jid} belongs to this service: ban a user's real address, which `occupants` lists")
    } else if site.peers.contains_key(domain) {
        format!("{jid} belongs to a peer's room service: set spec.suspended in its FederationPeer, or ban its users")
    } else if site.bans.as_slice().len() >= ServiceBans::MAX_ENTRIES && site.bans.get(jid).is_none() {
        format!(
            "the service has reached its limit of {} bans: lift some, or ban whole domains",
            ServiceBans::MAX_ENTRIES
        )
    } else {
        return Ok(());
    };
    Err(Error::Invalid(refusal))
}

fn check_reason(reason: Option<&str>) -> Result<(), Error> {
    check_text("reason", reason.unwrap_or_default(), MAX_REASON_CHARS)
}

fn check_text(what: &str, text: &str, max_chars: usize) -> Result<(), Error> {
    // An XMPP server closes the stream when it receives a character that XML 1.0 does not allow.
    let is_forbidden =
        |c: &char| matches!(c, '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}');
    if let Some(c) = text.chars().find(is_forbidden) {
        let code = u32::from(c);
        return Err(Error::Invalid(format!("the {what} contains U+{code:04X}, which XMPP cannot carry: remove it")));
    }
    if exceeds_chars(text, max_chars) {
        return Err(Error::Invalid(format!("the {what} has more than {max_chars} characters: shorten it")));
    }
    Ok(())
}

/// Converts `*@domain` to `domain`, which has the same meaning in a ban.
fn without_wildcard(jid: &BareJid) -> BareJid {
    BareJid::from_parts(jid.node().filter(|node| node.as_str() != "*"), jid.domain())
}
