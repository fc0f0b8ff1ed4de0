//! `muc#admin` requests, which list and change roles and affiliations (XEP-0045 8, 9 and 10.3–10.8). The items of one
//! request are applied atomically.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::{Affiliation, AffiliationRow, Role};
use warren_xmpp::form::exceeds_chars;
use warren_xmpp::rsm::page;
use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, IqType, ns};

use super::affiliation::{self, AFFILIATIONS_FULL, MAX_AFFILIATION_BYTES};
use super::settings::{ControlledBy, ROLES, Setting, format_roles, parse_roles};
use super::{Feature, Incoming, dismissal, register, remote_owner, role};
use crate::confusables::skeletons;
use crate::room::Room;
use crate::state::{Affiliations, Nick, Occupant, Occupants, Refusal, RoomInfo, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[ns::MUC_ADMIN, ns::RSM], handle };

pub(super) const SETTINGS: &[Setting] = &[Setting {
    var: "muc#roomconfig_getmemberlist",
    label: "Roles that may read the member list of a non-anonymous room",
    kind: ROLES,
    controlled_by: ControlledBy::Owners,
    get: |config| format_roles(config.owners.member_list.as_ref()),
    set: |config, value| {
        config.owners.member_list = parse_roles(value);
        Ok(())
    },
}];

/// The maximum number of role or affiliation changes in one request or form. Each change iterates over all occupants,
/// so a room with many occupants accepts fewer.
pub(super) fn max_changes(occupants: usize) -> usize {
    const MAX_OCCUPANT_VISITS: usize = 256 * 10_000;
    (MAX_OCCUPANT_VISITS / occupants.max(1)).clamp(256, 2000)
}

/// The maximum length of the reason that an admin gives for a change, such as a ban. The reason is stored with the
/// affiliation and shown in affiliation lists.
pub(crate) const MAX_REASON_CHARS: usize = 1024;

/// The change that one `<item/>` requests.
#[derive(Clone, Debug)]
pub(super) enum Change {
    /// Sets an occupant's role.
    Role { nick: Nick, role: Role, reason: Option<String> },
    /// Sets the affiliation of a user or a domain. `nick` also reserves that nick, or releases the reservation if it is
    /// empty.
    Affiliation { user: BareJid, value: Affiliation, reason: Option<String>, nick: Option<String> },
}

/// The user who requests a change, with their current privileges.
#[derive(Clone)]
pub(super) struct Actor {
    pub user: BareJid,
    pub affiliation: Affiliation,
    pub role: Role,
    /// `None` if the user is not an occupant.
    pub nick: Option<Nick>,
    /// The user is an owner or admin who acts from a copy of the room.
    pub is_remote: bool,
}

impl Actor {
    fn may_change(&self) -> Result<(), Refusal> {
        if self.role < Role::Moderator && self.affiliation < Affiliation::Admin { Err(FORBIDDEN) } else { Ok(()) }
    }
}

pub(super) const FORBIDDEN: Refusal =
    (ErrorType::Auth, Condition::Forbidden, "you do not have permission to do this: ask an admin or owner of the room");
pub(super) const NOT_ALLOWED: Refusal = (
    ErrorType::Cancel,
    Condition::NotAllowed,
    "this user's affiliation does not allow the change: ask an owner of the room",
);
const BAD_REQUEST: Refusal =
    (ErrorType::Modify, Condition::BadRequest, "each item needs a nick or a JID, and either a role or an affiliation");

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() {
        return false;
    }
    let head = &incoming.stanza.head;
    let outcome = if incoming.is_iq(IqType::Set, "query", ns::MUC_ADMIN) {
        apply_admin_items(room, incoming).map(|()| None)
    } else if incoming.is_iq(IqType::Get, "query", ns::MUC_ADMIN) {
        build_admin_list(room.view(), incoming).map(Some)
    } else {
        return false;
    };
    match outcome {
        Err((kind, condition, text)) => room.outbox.refuse(head, kind, condition, text),
        Ok(Some(list)) => room.outbox.send_result(head, Some(list)),
        // `apply_admin_items` has already sent the result, which must precede the presence broadcasts.
        Ok(None) => {}
    }
    true
}

fn items(content: &Content) -> Content {
    content.find("query", ns::MUC_ADMIN).map_or_default(|query| query.children())
}

/// Some libraries have one type for all MUC items, and always write it in the namespace `muc#user`.
fn is_item(child: &ChildRef<'_>) -> bool {
    child.name == "item" && matches!(child.ns, ns::MUC_ADMIN | ns::MUC_USER)
}

pub(super) fn resolve_actor(view: RoomView<'_>, incoming: &Incoming<'_>) -> Actor {
    let user = incoming.from.to_bare();
    let occupant = incoming.sender.as_ref().and_then(|nick| view.occupants.get(nick));
    Actor {
        affiliation: view.affiliation(&user),
        role: occupant.map_or(Role::None, |occupant| occupant.role),
        nick: occupant.map(|occupant| occupant.nick.clone()),
        is_remote: remote_owner::is_forwarded(incoming) || remote_owner::has_rank(view, &incoming.from),
        user,
    }
}

fn apply_admin_items(room: &mut Room, incoming: &Incoming<'_>) -> Result<(), Refusal> {
    let actor = resolve_actor(room.view(), incoming);
    actor.may_change()?;
    let mut changes = Vec::new();
    for item in items(&incoming.stanza.content).iter().filter(is_item) {
        changes.push(parse_admin_item(room.view(), &item)?);
    }
    if changes.is_empty() {
        return Err(BAD_REQUEST);
    }
    if changes.len() > max_changes(room.occupants.len()) {
        return Err((ErrorType::Modify, Condition::BadRequest, "too many items: send them in batches of 256"));
    }
    let mut named = BTreeSet::new();
    if changes.iter().any(|change| matches!(change, Change::Role { nick, .. } if !named.insert(nick))) {
        return Err((ErrorType::Modify, Condition::BadRequest, "two items set the role of the same occupant"));
    }
    let mut claimed_skeletons = BTreeSet::new();
    let nicks = changes.iter().filter_map(|change| match change {
        Change::Affiliation { nick: Some(nick), .. } if !nick.is_empty() => Some(nick),
        _ => None,
    });
    for nick in nicks {
        let nick_skeletons = BTreeSet::from(skeletons(nick));
        if !claimed_skeletons.is_disjoint(&nick_skeletons) {
            return Err((
                ErrorType::Cancel,
                Condition::Conflict,
                "two items reserve the same nick, or nicks that look alike",
            ));
        }
        claimed_skeletons.extend(nick_skeletons);
    }
    validate_changes(&room.info, &room.occupants, &mut room.affiliations, actor.clone(), &changes)?;
    for change in &changes {
        if let Change::Affiliation { user, value: Affiliation::None, .. } = change {
            dismissal::check(room.view(), user)?;
        }
    }
    // XEP-0045 8.2 notifies the affected occupant first, then the requester, then the other occupants. A client can
    // observe only the order of its own stanzas, so it is enough to send the requester's IQ result before the
    // presences.
    room.outbox.send_result(&incoming.stanza.head, None);
    for change in changes {
        match change {
            Change::Role { nick, role: Role::None, reason } => {
                dismissal::kick(room, &actor, &incoming.from, &nick, reason);
            }
            Change::Role { nick, role, reason } => role::set(room, &nick, role, reason, actor.nick.as_ref()),
            Change::Affiliation { user, value, reason, nick } => {
                affiliation::set_by_admin(room, &user, value, reason.as_deref(), actor.nick.as_ref());
                dismissal::explain_closed_link(room, &actor, &incoming.from, &user);
                if actor.is_remote && value == Affiliation::Outcast {
                    room.federation().sharing().queue_ban(&user, &actor.user);
                }
                if value >= Affiliation::Member {
                    room.federation().sharing().share_with_member(&incoming.from, &user);
                }
                if let Some(nick) = nick {
                    register::assign_reserved_nick(&room.info, &mut room.affiliations, &mut room.outbox, &user, &nick);
                }
            }
        }
    }
    Ok(())
}

/// Validates each change against the state that the preceding changes would produce. The affiliation list is
/// modified temporarily and restored before returning.
pub(super) fn validate_changes(
    info: &RoomInfo,
    occupants: &Occupants,
    affiliations: &mut Affiliations,
    mut actor: Actor,
    changes: &[Change],
) -> Result<(), Refusal> {
    let max_bytes = MAX_AFFILIATION_BYTES.max(affiliations.bytes(true));
    let mut list = affiliations.trial();
    for change in changes {
        actor.may_change()?;
        if actor.is_remote {
            remote_owner::may_change(info, occupants, &list, &actor, change)?;
        }
        match change {
            Change::Role { nick, role, .. } => {
                role::may_set_role(info, occupants, &list, &actor, nick, *role)?;
                if actor.nick.as_ref() == Some(nick) {
                    actor.role = *role;
                }
            }
            Change::Affiliation { user, value, reason, nick } => {
                affiliation::may_set_affiliation(info, &list, &actor, user, *value)?;
                let retained_nick =
                    list.get(user).filter(|_| *value >= Affiliation::Member).and_then(|row| row.nick.clone());
                let row = (*value != Affiliation::None).then(|| AffiliationRow {
                    reason: reason.clone(),
                    nick: nick.as_deref().map(Into::into).or(retained_nick),
                    ..AffiliationRow::new(user.clone(), *value)
                });
                list.set(user, row);
                let affiliation = list.effective(&actor.user, info);
                if affiliation != actor.affiliation {
                    actor.role = info.role_after_affiliation_change(actor.role, actor.affiliation, affiliation);
                    actor.affiliation = affiliation;
                }
            }
        }
    }
    if list.bytes(true) > max_bytes { Err(AFFILIATIONS_FULL) } else { Ok(()) }
}

fn parse_admin_item(view: RoomView<'_>, item: &ChildRef<'_>) -> Result<Change, Refusal> {
    let reason = item.children().iter().find(|child| child.name == "reason").map(|child| child.text());
    let reason = reason.filter(|text| !text.is_empty());
    if reason.as_ref().is_some_and(|text| exceeds_chars(text, MAX_REASON_CHARS)) {
        return Err((ErrorType::Modify, Condition::PolicyViolation, "a reason may have at most 1,024 characters"));
    }
    let nick: Option<Nick> = item.attr("nick").map(|nick| nick.as_ref().into());
    match (item.attr("role"), item.attr("affiliation")) {
        (Some(role), None) => {
            let role = Role::parse(&role).ok_or(BAD_REQUEST)?;
            let nick = match (nick, item.attr("jid")) {
                (Some(nick), _) => nick,
                (None, Some(jid)) => {
                    let jid = jid::Jid::new(&jid).map_err(|_| BAD_REQUEST)?;
                    let found = view.occupants.by_jid(&jid).map(|occupant| occupant.nick.clone());
                    found.ok_or((ErrorType::Cancel, Condition::ItemNotFound, "no occupant has this JID"))?
                }
                (None, None) => return Err(BAD_REQUEST),
            };
            Ok(Change::Role { nick, role, reason })
        }
        (None, Some(value)) => {
            let value = Affiliation::parse(&value).ok_or(BAD_REQUEST)?;
            let user = match (item.attr("jid"), &nick) {
                (Some(jid), _) => jid::Jid::new(&jid)
                    .map_err(|_| (ErrorType::Modify, Condition::JidMalformed, "the item's JID is invalid"))?
                    .into_bare(),
                (None, Some(nick)) => view.occupants.get(nick).map(Occupant::bare).ok_or((
                    ErrorType::Cancel,
                    Condition::ItemNotFound,
                    "no occupant has this nick",
                ))?,
                (None, None) => return Err(BAD_REQUEST),
            };
            // If the item also has a JID, `nick` is the nick to reserve for the member (XEP-0045 9.5).
            let may_reserve = item.attr("jid").is_some() && user.node().is_some() && value >= Affiliation::Member;
            let nick = match nick.as_deref().filter(|_| may_reserve) {
                None => None,
                Some("") => Some(String::new()),
                Some(nick) => Some(register::validate_nick_reservation(view, &user, nick)?),
            };
            Ok(Change::Affiliation { user, value, reason, nick })
        }
        _ => Err(BAD_REQUEST),
    }
}

/// Whether a user with this affiliation and role may list the users whose affiliation is `requested`.
pub(super) fn may_list_affiliation(
    info: &RoomInfo,
    affiliation: Affiliation,
    role: Role,
    requested: Affiliation,
) -> bool {
    // In a non-anonymous room, members may read the member list. If the room is also members-only, they may read the
    // admin and owner lists. OMEMO clients (XEP-0384) need these lists to determine whom to encrypt for.
    let is_member = affiliation >= Affiliation::Member;
    let readers = info.config().owners.member_list.as_ref();
    let open_to_members = info.config().anonymity == warren_model::Anonymity::NonAnonymous
        && readers.is_none_or(|roles| roles.contains(&role))
        && (requested == Affiliation::Member && (role > Role::None || is_member)
            || requested > Affiliation::Member && is_member && info.config().members_only);
    affiliation >= Affiliation::Admin || open_to_members
}

/// Builds one page of the list of users who have the requested affiliation (XEP-0045 9.2, 9.5, 10.5, 10.8) or role
/// (8.5, 9.8).
fn build_admin_list(view: RoomView<'_>, incoming: &Incoming<'_>) -> Result<El, Refusal> {
    let actor = resolve_actor(view, incoming);
    let query = items(&incoming.stanza.content);
    let item = query.iter().find(is_item).ok_or(BAD_REQUEST)?;
    let list = El::ns("query", ns::MUC_ADMIN);
    match (item.attr("affiliation"), item.attr("role")) {
        (Some(requested), None) => {
            let requested = Affiliation::parse(&requested).filter(|a| *a != Affiliation::None).ok_or(BAD_REQUEST)?;
            if !may_list_affiliation(view.info, actor.affiliation, actor.role, requested) {
                return Err(FORBIDDEN);
            }
            let rows = view.affiliations.iter().filter(|row| row.value == requested);
            Ok(page(list, &incoming.stanza.head, &query, rows.map(|row| (row.jid.as_str(), row)), |jid, row| {
                let reason = row.reason.as_ref().map(|reason| El::new("reason").text(reason));
                let item = El::new("item").attr("affiliation", requested.as_str()).attr("jid", jid);
                item.attr_opt("nick", row.nick.as_deref()).children(reason)
            }))
        }
        (None, Some(requested)) => {
            let requested = Role::parse(&requested).filter(|role| *role != Role::None).ok_or(BAD_REQUEST)?;
            if actor.role < Role::Moderator && actor.affiliation < Affiliation::Admin {
                return Err(FORBIDDEN);
            }
            let occupants = view.occupants.iter().filter(|occupant| occupant.role == requested);
            Ok(page(
                list,
                &incoming.stanza.head,
                &query,
                occupants.map(|occupant| (&*occupant.nick, occupant)),
                |nick, occupant| {
                    El::new("item")
                        .attr("nick", nick)
                        .attr("role", requested.as_str())
                        .attr("affiliation", view.affiliations.shown(occupant, view.info).as_str())
                        .attr("jid", occupant.sessions[0].jid.as_str())
                },
            ))
        }
        _ => Err(BAD_REQUEST),
    }
}
