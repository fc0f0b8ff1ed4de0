//! Applies a new configuration, from a FederatedRoom resource or an owner's form, and notifies the occupants (XEP-0045
//! 10.2.1).

use std::sync::Arc;

use jid::BareJid;
use warren_model::{Affiliation, Anonymity, Generation, LogKind, RecordRow, RoomConfig, Row, UserCreated};

use super::{affiliation, anonymity, groups, leave, oversight};
use crate::payload::{Cause, ConfigChange, Leave, Payload};
use crate::render;
use crate::room::Room;
use crate::state::{Entry, RoomInfo};

/// Applies the configuration from the room's FederatedRoom resource. An empty `uid` means that the resource was deleted
/// and the room continues without it.
pub(crate) fn apply_declaration(room: &mut Room, uid: String, generation: Generation, config: &RoomConfig) {
    // A deletion passes the room's last configuration, so it records the namespace too.
    let namespace = config.namespace();
    if let Some(config) = room.info.accept_declaration(uid, generation, config) {
        room.federation().sharing().prepare_promotion(&config);
        let is_adoption =
            room.info.creation().is_some_and(|creation| creation.by.is_some()) && config.owners.user_created.is_none();
        let owners: Vec<_> = room.undeclared_owners().cloned().collect();
        change(room, config);
        if is_adoption && is_meant_for_others(&room.info, &owners) {
            end_undeclared_memberships(room);
        }
        if let Some(namespace) = namespace {
            room.outbox.persist(Row::Record(RecordRow { key: RecordRow::NAMESPACE.into(), body: namespace.into() }));
        }
    }
}

/// Whether the room is declared as a private one that names its people, and none of its former `owners`. Those may have
/// taken the address only to read what is written there later.
fn is_meant_for_others(info: &RoomInfo, owners: &[BareJid]) -> bool {
    let config = info.config();
    let members = || config.affiliations.iter().filter(|(_, value)| **value >= Affiliation::Member);
    let is_named = |owner: &BareJid| {
        members().any(|(entry, _)| affiliation::entry_applies_to(entry, owner))
            || groups::include(info, owner)
            || info.site().is_admin(owner)
    };
    let names_people = members().next().is_some() || !config.clients.groups.is_empty();
    config.members_only && names_people && !owners.iter().any(is_named)
}

/// Bans stay.
fn end_undeclared_memberships(room: &mut Room) {
    let undeclared = room.affiliations.iter().filter(|row| !row.managed && row.value >= Affiliation::Member);
    for user in undeclared.map(|row| row.jid.clone()).collect::<Vec<_>>() {
        affiliation::set(room, &user, Affiliation::None, None, None, false);
    }
}

/// Activates and stores a configuration, and applies its consequences to the occupants and to federation.
pub(crate) fn change(room: &mut Room, config: RoomConfig) {
    let is_new = room.info.is_new() || room.info.is_locked();
    let config = Arc::new(config);
    let old = room.info.replace_config(config.clone(), &room.log, &mut room.outbox);
    if old.anonymity != config.anonymity {
        anonymity::on_change(room);
    }
    let codes = if is_new { Vec::new() } else { change_status_codes(&old, &config) };

    let bookmark = bookmark_record(&config);
    if bookmark != bookmark_record(&old) {
        room.outbox.persist(bookmark.map_or_else(|| Row::RecordGone(RecordRow::BOOKMARK.into()), Row::Record));
    }
    room.log.trim_history(&room.info);
    room.features.dismissals.review(&room.info, &mut room.outbox);
    match &config.owners.user_created {
        None => reconcile_affiliations(room, &config),
        Some(UserCreated { by: Some(creator), on_demand: false, .. }) if room.affiliations.is_empty() => {
            affiliation::set(room, creator, Affiliation::Owner, None, None, false);
        }
        Some(_) => {}
    }
    groups::reconcile_all(room);
    if !codes.is_empty() {
        broadcast_change(room, codes);
    }
    if old.anonymity != config.anonymity {
        // Update each session's entry in the list of broadcast recipients, because the entry states whether the session
        // may see real JIDs.
        let nicks: Vec<_> = room.occupants.local().map(|occupant| occupant.nick.clone()).collect();
        let version = room.log.head();
        for nick in nicks {
            room.occupants.put_in_group(&nick, version, &room.info, &mut room.outbox);
        }
    }
    if config.members_only && !old.members_only {
        let non_members: Vec<_> = room
            .occupants
            .local()
            .filter(|occupant| room.affiliation(&occupant.bare()) < Affiliation::Member)
            .map(|occupant| occupant.nick.clone())
            .collect();
        for nick in non_members {
            leave::remove_occupant(room, &nick, &Leave { cause: Cause::MembersOnly, ..Leave::default() });
        }
    }
    super::strangers::enforce(room);
    if config.members_only && !old.members_only || config.password.is_some() && old.password.is_none() {
        for administrator in room.info.site().admins().cloned().collect::<Vec<_>>() {
            oversight::note_presence(room, &administrator);
        }
    }
    if !is_new {
        room.federation().sharing().note_settings_change(&old);
    }
    room.federation().on_config_change(&old);
}

/// The accounts read a declared room's bookmark from its FederatedRoom instead.
fn bookmark_record(config: &RoomConfig) -> Option<RecordRow> {
    config.owners.user_created.as_ref()?;
    let prefix = if config.owners.all_sites { "user:" } else { "" };
    let body = format!("{prefix}{} {}", config.bookmark()?.as_str(), config.title);
    Some(RecordRow { key: RecordRow::BOOKMARK.into(), body: body.into_bytes() })
}

/// Logs and broadcasts a configuration change with these status codes.
pub(super) fn broadcast_change(room: &mut Room, codes: Vec<u16>) {
    let text = render::render_config_notice(&room.info, &codes);
    let logged = room.append(Entry::new(LogKind::Config, Payload::Config(ConfigChange { codes })));
    room.broadcast(Some(logged.row.seq), text);
}

/// Reconciles the affiliation list with the one in the FederatedRoom resource. `policy: Additive` removes only entries
/// that an earlier version of the resource added. `Authoritative` removes every affiliation that the resource does not
/// list. The entries of groups are left to [`groups`].
fn reconcile_affiliations(room: &mut Room, config: &RoomConfig) {
    let dropped: Vec<_> = room
        .affiliations
        .iter()
        .filter(|row| !config.affiliations.contains_key(&row.jid) && !row.is_from_group())
        .filter(|row| row.managed || config.affiliations_authoritative && row.value != Affiliation::None)
        .map(|row| row.jid.clone())
        .collect();
    for (user, value) in &config.affiliations {
        let is_current = room.affiliations.get(user).is_some_and(|row| {
            if row.is_from_group() { *value != Affiliation::Outcast } else { row.value == *value && row.managed }
        });
        let is_dismissed = *value >= Affiliation::Member
            && !config.affiliations_authoritative
            && room.features.dismissals.contains(user);
        if !is_current && !is_dismissed {
            affiliation::set(room, user, *value, None, None, true);
        }
    }
    for user in dropped {
        affiliation::set(room, &user, Affiliation::None, None, None, false);
    }
}

fn change_status_codes(old: &RoomConfig, new: &RoomConfig) -> Vec<u16> {
    let mut codes = Vec::new();
    if old.anonymity != new.anonymity {
        codes.push(if new.anonymity == Anonymity::NonAnonymous { 172 } else { 173 });
    }
    if old.archive_disabled != new.archive_disabled {
        codes.push(if new.archive_disabled { 171 } else { 170 });
    }
    // Send status 104 only for settings that occupants can observe. Changes to affiliations, retention or federation do
    // not count.
    let visible = |c: &RoomConfig| {
        let mut owners = c.owners.clone();
        if let Some(creation) = &mut owners.user_created {
            creation.provisional = false;
        }
        owners.shown_roles = c.broadcast_roles().cloned();
        owners.hats.values_mut().for_each(|hat| hat.given_to.clear());
        let room = (c.title.clone(), c.description.clone(), owners, c.history);
        (room, c.members_only, c.moderated, c.participants_may_set_subject, c.max_occupants, c.password.is_some())
    };
    if visible(old) != visible(new) {
        codes.push(104);
    }
    codes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_codes_cover_only_visible_changes() {
        let plain = RoomConfig::default();
        for (changed, expected) in [
            (RoomConfig { archive_disabled: true, ..plain.clone() }, vec![171]),
            (RoomConfig { anonymity: Anonymity::NonAnonymous, title: "Tea".into(), ..plain.clone() }, vec![172, 104]),
            (RoomConfig { affiliations_authoritative: true, ..plain.clone() }, vec![]),
        ] {
            assert_eq!(change_status_codes(&plain, &changed), expected);
        }
        assert_eq!(change_status_codes(&RoomConfig { archive_disabled: true, ..plain.clone() }, &plain), [170]);
    }
}
