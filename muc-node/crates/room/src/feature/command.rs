//! Executes the commands of the service's administrator. They have the same effects as the XEP-0045 requests of a room
//! owner, but they name no actor to the occupants and require no affiliation.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, Ban, Role};

use super::affiliation::{self, MAX_AFFILIATION_BYTES, entry_applies_to, is_domain_entry};
use super::{
    alert, archive, create, delivery, dismissal, erase, on_call, oversight, page_button, role, service, webhook,
};
use crate::command::{Error, Impact, OccupantSummary, Response, RoomCommand};
use crate::room::Room;
use crate::state::{Nick, Occupant, RoomInfo, RoomView, entry_bytes};

pub(crate) fn execute(room: &mut Room, command: &RoomCommand) -> Result<Response, Error> {
    let sessions_before = room.occupants.session_count();
    let response = match command {
        RoomCommand::Occupants => Response::Occupants(list_occupants(room.view())),
        RoomCommand::Alerts { offset } => Response::Alerts(alert::list_for_administrator(room, *offset)),
        RoomCommand::Acknowledge { user, scope } => Response::Done(page_button::acknowledge(room, user, scope)?),
        RoomCommand::OnCall => Response::OnCall(on_call::summary(room)),
        RoomCommand::HandOver(name) => {
            on_call::hand_over(room, name.as_deref())?;
            Response::OnCall(on_call::summary(room))
        }
        RoomCommand::Bans => Response::Bans(list_bans(room.view())),
        RoomCommand::Delivery(id) => delivery::inspect(room, id.as_deref())?,
        RoomCommand::Kick { user, reason } => Response::Done(kick_and_dismiss(room, user, reason.as_deref())?),
        RoomCommand::Ban(Ban { jid, reason }) => Response::Done(ban(room, jid, reason.as_deref())?),
        RoomCommand::Unban(user) => Response::Done(unban(room, user)?),
        RoomCommand::Destroy { reason } => Response::Done(destroy(room, reason.as_deref())?),
        RoomCommand::Announce(text) => {
            service::announce(room, text);
            Response::Done(Impact::on_room(room.occupants.any_local(), 0))
        }
        RoomCommand::FetchFile(id) => Response::Done(room.federation().files().fetch_file(*id)?),
        RoomCommand::MayRead(user) => Response::MayRead(admit_download(room, user)),
        RoomCommand::Audit(domain) => Response::Done(room.federation().repair().audit_now(domain)),
        RoomCommand::Erase(step) => erase::run(room, step)?,
        RoomCommand::BeginDeparture(user) => {
            Response::Done(Impact::on_room(room.federation().removal().begin_departure(user), 0))
        }
        RoomCommand::AbandonDeparture(user) => {
            room.federation().removal().abandon_departure(user);
            Response::Done(Impact::default())
        }
        RoomCommand::AddWebhook(name, webhook) => Response::Done(webhook::add(room, name, webhook)?),
        RoomCommand::RevokeWebhook(name) => Response::Done(webhook::revoke(room, name)?),
        RoomCommand::Post(post) => Response::Posted(webhook::post(room, post)?),
    };
    if room.occupants.session_count() < sessions_before && !room.lifecycle.is_closed() {
        create::destroy_if_abandoned(room);
    }
    Ok(response)
}

/// Applies the archive's rule. A session in the room has passed the checks of a join, such as the password.
fn admit_download(room: &mut Room, user: &BareJid) -> bool {
    let session = room.occupants.local_clients_of(user).next().cloned();
    if session.is_none() && room.topology().is_banned_remotely(user, room.outbox.now()) {
        return false;
    }
    let reader = session.unwrap_or_else(|| Jid::from(user.clone()));
    let may_read = archive::may_read(room.view(), &reader).is_ok();
    if may_read {
        oversight::note_reading(room, &reader);
    }
    may_read
}

fn list_occupants(view: RoomView<'_>) -> Vec<OccupantSummary> {
    let summary = |occupant: &Occupant| OccupantSummary {
        nick: occupant.nick.to_string(),
        sessions: occupant.sessions.iter().map(|session| session.jid.clone()).collect(),
        role: occupant.role,
        affiliation: view.affiliations.shown(occupant, view.info),
        via: occupant.peer().cloned(),
    };
    view.occupants.iter().map(summary).collect()
}

fn list_bans(view: RoomView<'_>) -> Vec<Ban> {
    let outcasts = view.affiliations.iter().filter(|row| row.value == Affiliation::Outcast);
    outcasts.map(|row| Ban { jid: row.jid.clone(), reason: row.reason.clone() }).collect()
}

/// Like an admin's kick, this also ends the occupants' memberships of a private room, or says why one stays.
fn kick_and_dismiss(room: &mut Room, user: &BareJid, reason: Option<&str>) -> Result<Impact, Error> {
    let jid = room.info.jid().clone();
    let is_private = room.info.config().members_only && !is_conversation(&jid);
    let members: BTreeSet<_> =
        room.occupants.iter().map(Occupant::bare).filter(|it| is_private && entry_applies_to(user, it)).collect();
    // The check needs the occupants.
    let verdicts: Vec<_> = members.iter().map(|member| dismissal::check(room.view(), member)).collect();
    let mut impact = match kick(room, user, reason) {
        0 => return Err(Error::NotFound(format!("{user} is not in {jid}: `occupants` lists the addresses"))),
        sessions => Impact::on_room(true, sessions),
    };
    for (member, verdict) in members.iter().zip(verdicts) {
        let is_owner = room.affiliations.get(member).is_some_and(|row| row.value == Affiliation::Owner);
        let obstacle = match verdict {
            Err((_, _, cause)) => Some(cause),
            Ok(()) if room.info.shares().source().is_some() => {
                Some("this is a copy: kick the person on the room's site")
            }
            Ok(()) if is_owner && room.affiliations.count_owners() == 1 => Some("the room has no other owner"),
            Ok(()) => None,
        };
        if let Some(cause) = obstacle {
            impact.notes.push(format!("Warning: {member} can enter {jid} again ({cause})."));
        } else {
            affiliation::set_by_admin(room, member, Affiliation::None, reason, None);
            impact.notes.push(format!("{member} is no longer a member of {jid}."));
        }
    }
    Ok(impact)
}

/// Kicks the local and remote occupants that belong to a user or a domain. Returns the number of removed sessions.
pub(super) fn kick(room: &mut Room, user: &BareJid, reason: Option<&str>) -> usize {
    let targets = room.occupants.iter().filter(|occupant| entry_applies_to(user, &occupant.bare()));
    let targets: Vec<(Nick, usize)> =
        targets.map(|occupant| (occupant.nick.clone(), occupant.sessions.len())).collect();
    for (nick, _) in &targets {
        role::set(room, nick, Role::None, reason.map(Into::into), None);
    }
    targets.iter().map(|(_, sessions)| sessions).sum()
}

fn ban(room: &mut Room, user: &BareJid, reason: Option<&str>) -> Result<Impact, Error> {
    let current = room.affiliations.get(user).cloned();
    let is_current = current.as_ref().is_some_and(|row| {
        // Do not add a reason to a ban that the room's FederatedRoom manifest lists. The next reconciliation with the
        // manifest would remove the reason again.
        let is_declared = row.managed && (room.info.is_declared() || room.info.shares().source().is_some());
        row.value == Affiliation::Outcast && (is_declared || reason.is_none() || reason == row.reason.as_deref())
    });
    if is_current {
        return Ok(Impact::default());
    }
    check_manifest_allows_ban(&room.info, user)?;
    if room.affiliations.bytes(true) + entry_bytes(user, reason, None) > MAX_AFFILIATION_BYTES {
        return Err(Error::Invalid(format!(
            "the affiliation list of {} is full: remove some entries, or ban the user from all rooms",
            room.info.jid()
        )));
    }
    let sessions_before = room.occupants.session_count();
    affiliation::set(room, user, Affiliation::Outcast, reason, None, false);
    let mut impact = Impact::on_room(true, sessions_before - room.occupants.session_count());

    if let Some(lost) = current.map(|row| row.value).filter(|value| *value >= Affiliation::Member) {
        impact
            .notes
            .push(format!("The ban replaces the affiliation {}, which `unban` does not restore.", lost.as_str()));
        if lost == Affiliation::Owner && room.affiliations.count_owners() == 0 {
            impact.notes.push("The room has no owner now. A service administrator can appoint one.".to_owned());
        }
    }
    if is_domain_entry(user) {
        let members = room.affiliations.iter().filter(|row| row.value >= Affiliation::Member);
        let exempt = members.filter(|row| !is_domain_entry(&row.jid) && row.jid.domain() == user.domain()).count();
        if exempt > 0 {
            impact.notes.push(format!("Members, admins and owners from that domain are exempt: {exempt}."));
        }
    }
    Ok(impact)
}

/// Refuses a ban that the room would lift the next time that it reconciles its affiliations with the manifest.
fn check_manifest_allows_ban(info: &RoomInfo, user: &BareJid) -> Result<(), Error> {
    let conflict = match info.config().affiliations.get(user) {
        _ if !info.is_declared() => return Ok(()),
        Some(listed) => format!("lists {user} as {}", listed.as_str()),
        None if info.config().affiliations_authoritative => "has the affiliation policy Authoritative".to_owned(),
        None => return Ok(()),
    };
    Err(Error::Invalid(format!(
        "FederatedRoom {} {conflict}, and would lift the ban: list {user} as Outcast in its spec.affiliations.entries, \
         or ban the address from all rooms, which no manifest overrides",
        info.resource_name()
    )))
}

fn unban(room: &mut Room, user: &BareJid) -> Result<Impact, Error> {
    // A domain can be banned both as `domain` and as `*@domain`.
    let matches = |entry: &BareJid| entry == user || is_domain_entry(user) && entry_applies_to(entry, user);
    let entries: Vec<BareJid> = list_bans(room.view()).into_iter().map(|ban| ban.jid).filter(matches).collect();
    if let Some(source) = room.info.shares().source()
        && entries.iter().any(|entry| room.affiliations.get(entry).is_some_and(|row| row.managed))
    {
        return Err(Error::Invalid(format!("the ban of {user} comes from {source}: lift it on that site")));
    }
    let is_listed = |entry: &&BareJid| room.info.is_declared() && room.info.config().affiliations.contains_key(*entry);
    if let Some(entry) = entries.iter().find(is_listed) {
        return Err(Error::Invalid(format!(
            "FederatedRoom {} declares the ban of {entry}: remove it from spec.affiliations.entries",
            room.info.resource_name()
        )));
    }
    for entry in &entries {
        affiliation::set(room, entry, Affiliation::None, None, None, false);
    }
    let was_banned_remotely = room.topology().is_banned_remotely(user, room.outbox.now());
    let mut impact = Impact::on_room(!entries.is_empty() || was_banned_remotely, 0);
    if was_banned_remotely {
        room.federation().sender().removal().on_ban_lifted(user, false);
        impact.notes.push("The ban came from another site, which repeats it unless it was lifted there.".to_owned());
    }
    if let Some(row) = room.affiliations.entry_for(user).filter(|row| row.value == Affiliation::Outcast) {
        impact.notes.push(format!("The room's ban of {} still applies.", row.jid));
    }
    if let Some(ban) = room.info.site().bans.covering(user) {
        impact.notes.push(format!("The ban of {} from all rooms still applies.", ban.jid));
    }
    Ok(impact)
}

fn destroy(room: &mut Room, reason: Option<&str>) -> Result<Impact, Error> {
    if room.info.has_declaration() {
        return Err(Error::declared(room.info.jid(), format_args!("FederatedRoom {}", room.info.resource_name())));
    }
    let sessions = room.occupants.session_count();
    let mut impact = Impact::on_room(true, sessions);
    if is_conversation(room.info.jid()) && room.info.config().federation.is_some() {
        let note = "The other sites of this conversation keep its messages and files. Run `destroy` on each of them.";
        impact.notes.push(note.to_owned());
    }
    service::destroy(room, reason);
    Ok(impact)
}
