//! Requests of moderators, admins and owners about others (XEP-0045 8, 9 and 10.3–10.8): one IQ with
//! one or more items, done as a whole or not at all.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::{Affiliation, AffiliationRow, Role};
use warren_xmpp::{Condition, Content, El, ErrorType, IqType, ns};

use super::affiliation::{LISTS_ARE_FULL, MAX_LISTS};
use super::settings::{By, ROLES, Setting, names, roles};
use super::{Feature, Incoming};
use crate::form::exceeds_chars;
use crate::look::looks;
use crate::out::Refusal;
use crate::room::Room;
use crate::rsm::page;
use crate::state::Nick;

pub(super) const FEATURE: Feature = Feature { vars: &[ns::MUC_ADMIN, ns::RSM], handle };

pub(super) const SETTINGS: &[Setting] = &[Setting {
    var: "muc#roomconfig_getmemberlist",
    label: "Who may read the list of members, where everybody sees addresses",
    kind: ROLES,
    by: By::Owners,
    get: |config| names(config.owners.member_list.as_ref()),
    set: |config, value| {
        config.owners.member_list = roles(value);
        Ok(())
    },
}];

/// The number of changes that one request or form may make. Each change visits every occupant, so a crowded room
/// accepts fewer.
pub(super) fn max_changes(occupants: usize) -> usize {
    const MAX_OCCUPANT_VISITS: usize = 256 * 10_000;
    (MAX_OCCUPANT_VISITS / occupants.max(1)).clamp(256, 2000)
}

/// The length of a reason. It is stored with an affiliation and shown in lists.
pub(crate) const MAX_REASON_CHARS: usize = 1024;

/// What one item asks for.
#[derive(Clone, Debug)]
pub(super) enum Change {
    /// A role for an occupant.
    Role { nick: Nick, role: Role, reason: Option<String> },
    /// An affiliation for a user or a domain. `nick`: the one that is his from now on; none if it is empty.
    Affiliation { user: BareJid, value: Affiliation, reason: Option<String>, nick: Option<String> },
}

/// Who asks.
pub(super) struct Asker {
    pub user: BareJid,
    pub affiliation: Affiliation,
    pub role: Role,
    /// `None`: not in the room.
    pub nick: Option<Nick>,
}

impl Asker {
    fn may_change(&self) -> Result<(), Refusal> {
        if self.role < Role::Moderator && self.affiliation < Affiliation::Admin { Err(FORBIDDEN) } else { Ok(()) }
    }
}

pub(super) const FORBIDDEN: Refusal = (
    ErrorType::Auth,
    Condition::Forbidden,
    "you do not have the right to do this here: ask an admin or owner of the room",
);
pub(super) const NOT_ALLOWED: Refusal =
    (ErrorType::Cancel, Condition::NotAllowed, "their affiliation protects them: ask an owner of the room");
const BAD_REQUEST: Refusal =
    (ErrorType::Modify, Condition::BadRequest, "an item names one nick or JID and one role or affiliation");

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() {
        return false;
    }
    let head = &incoming.stanza.head;
    let outcome = if incoming.is_iq(IqType::Set, "query", ns::MUC_ADMIN) {
        room.change_many(incoming).map(|()| None)
    } else if incoming.is_iq(IqType::Get, "query", ns::MUC_ADMIN) {
        room.list(incoming).map(Some)
    } else {
        return false;
    };
    match outcome {
        Err((kind, condition, text)) => room.refuse(head, kind, condition, text),
        Ok(Some(list)) => room.result(head, Some(list)),
        // The changes have answered: the result comes before what the others see.
        Ok(None) => {}
    }
    true
}

fn items(content: &Content) -> Content {
    content.find("query", ns::MUC_ADMIN).map(|query| query.children()).unwrap_or_default()
}

impl Room {
    pub(super) fn asker(&self, incoming: &Incoming<'_>) -> Asker {
        let user = incoming.from.to_bare();
        let occupant = incoming.sender.as_ref().and_then(|nick| self.occupants.get(nick));
        Asker {
            affiliation: self.affiliation(&user),
            role: occupant.map_or(Role::None, |occupant| occupant.role),
            nick: occupant.map(|occupant| occupant.nick.clone()),
            user,
        }
    }

    fn change_many(&mut self, incoming: &Incoming<'_>) -> Result<(), Refusal> {
        let asker = self.asker(incoming);
        asker.may_change()?;
        let mut changes = Vec::new();
        for item in items(&incoming.stanza.content).iter().filter(|child| child.is("item", ns::MUC_ADMIN)) {
            changes.push(self.read_item(&item)?);
        }
        if changes.is_empty() {
            return Err(BAD_REQUEST);
        }
        if changes.len() > max_changes(self.occupants.len()) {
            return Err((ErrorType::Modify, Condition::BadRequest, "too many items: send them in batches of 256"));
        }
        let mut named = BTreeSet::new();
        if changes.iter().any(|change| matches!(change, Change::Role { nick, .. } if !named.insert(nick))) {
            return Err((ErrorType::Modify, Condition::BadRequest, "two of these give one occupant a role"));
        }
        let mut given = BTreeSet::new();
        let nicks = changes.iter().filter_map(|change| match change {
            Change::Affiliation { nick: Some(nick), .. } if !nick.is_empty() => Some(nick),
            _ => None,
        });
        for nick in nicks {
            let looks = BTreeSet::from(looks(nick));
            if !given.is_disjoint(&looks) {
                return Err((ErrorType::Cancel, Condition::Conflict, "two of these cannot have one nick"));
            }
            given.extend(looks);
        }
        self.check_all(self.asker(incoming), &changes)?;
        // XEP-0045 8.2: the one it is about first, then the result, then the others. Each of them sees
        // its own order; the asker must see the result before the presence.
        self.result(&incoming.stanza.head, None);
        for change in changes {
            match change {
                Change::Role { nick, role, reason } => self.set_role(&nick, role, reason, asker.nick.as_ref()),
                Change::Affiliation { user, value, reason, nick } => {
                    self.set_affiliation(&user, value, reason.as_deref(), asker.nick.as_ref(), false);
                    if let Some(nick) = nick {
                        self.reserve_for(&user, &nick);
                    }
                }
            }
        }
        Ok(())
    }

    /// Checks each change against what the room would be after those before it. The room stays as it is.
    pub(super) fn check_all(&mut self, mut asker: Asker, changes: &[Change]) -> Result<(), Refusal> {
        let (mut before, len) = (Vec::new(), self.lists_len(true));
        let checked = changes.iter().try_for_each(|change| {
            asker.may_change()?;
            match change {
                Change::Role { nick, role, .. } => {
                    self.may_set_role(&asker, nick, *role)?;
                    if asker.nick.as_ref() == Some(nick) {
                        asker.role = *role;
                    }
                }
                Change::Affiliation { user, value, reason, nick } => {
                    self.may_set_affiliation(&asker, user, *value)?;
                    let old = self.affiliations.remove(user);
                    let kept = old.as_ref().filter(|_| *value >= Affiliation::Member).and_then(|row| row.nick.clone());
                    before.push((user, old));
                    if *value != Affiliation::None {
                        let nick = nick.as_deref().map(Into::into).or(kept);
                        let row = AffiliationRow {
                            reason: reason.clone(),
                            nick,
                            ..AffiliationRow::new(user.clone(), *value)
                        };
                        self.affiliations.insert(user.clone(), row);
                    }
                    let affiliation = self.affiliation(&asker.user);
                    if affiliation != asker.affiliation {
                        asker.role = self.role_after(asker.role, asker.affiliation, affiliation);
                        asker.affiliation = affiliation;
                    }
                }
            }
            Ok(())
        });
        let is_too_long = self.lists_len(true) > MAX_LISTS.max(len);
        for (user, row) in before.into_iter().rev() {
            self.affiliations.remove(user);
            self.affiliations.extend(row.map(|row| (user.clone(), row)));
        }
        checked.and(if is_too_long { Err(LISTS_ARE_FULL) } else { Ok(()) })
    }

    fn read_item(&self, item: &warren_xmpp::ChildRef<'_>) -> Result<Change, Refusal> {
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
                        let found = self.occupants.by_jid(&jid).map(|occupant| occupant.nick.clone());
                        found.ok_or((ErrorType::Cancel, Condition::ItemNotFound, "nobody of this address is here"))?
                    }
                    (None, None) => return Err(BAD_REQUEST),
                };
                Ok(Change::Role { nick, role, reason })
            }
            (None, Some(value)) => {
                let value = Affiliation::parse(&value).ok_or(BAD_REQUEST)?;
                let user = match (item.attr("jid"), &nick) {
                    (Some(jid), _) => jid::Jid::new(&jid)
                        .map_err(|_| (ErrorType::Modify, Condition::JidMalformed, "this is not an address"))?
                        .into_bare(),
                    (None, Some(nick)) => self.occupants.get(nick).map(crate::state::Occupant::bare).ok_or((
                        ErrorType::Cancel,
                        Condition::ItemNotFound,
                        "nobody of this nick is here",
                    ))?,
                    (None, None) => return Err(BAD_REQUEST),
                };
                // Beside an address it is the nick that a member is to have (9.5).
                let named = item.attr("jid").is_some() && user.node().is_some() && value >= Affiliation::Member;
                let nick = match nick.as_deref().filter(|_| named) {
                    None => None,
                    Some("") => Some(String::new()),
                    Some(nick) => Some(self.free_nick(&user, nick)?),
                };
                Ok(Change::Affiliation { user, value, reason, nick })
            }
            _ => Err(BAD_REQUEST),
        }
    }

    /// Whether somebody may read who has that affiliation.
    pub(super) fn may_list(&self, affiliation: Affiliation, role: Role, wanted: Affiliation) -> bool {
        // Clients encrypt for everybody who may read (XEP-0384), and ask these lists who that is.
        let is_member = affiliation >= Affiliation::Member;
        let readers = self.config.owners.member_list.as_ref();
        let open_to_members = self.config.anonymity == warren_model::Anonymity::NonAnonymous
            && readers.is_none_or(|roles| roles.contains(&role))
            && (wanted == Affiliation::Member && (role > Role::None || is_member)
                || wanted > Affiliation::Member && is_member && self.config.members_only);
        affiliation >= Affiliation::Admin || open_to_members
    }

    /// Lists by affiliation (9.2, 9.5, 10.5, 10.8) or by role (8.5, 9.8), in pages.
    fn list(&self, incoming: &Incoming<'_>) -> Result<El, Refusal> {
        let asker = self.asker(incoming);
        let query = items(&incoming.stanza.content);
        let item = query.iter().find(|child| child.is("item", ns::MUC_ADMIN)).ok_or(BAD_REQUEST)?;
        let list = El::ns("query", ns::MUC_ADMIN);
        match (item.attr("affiliation"), item.attr("role")) {
            (Some(wanted), None) => {
                let wanted = Affiliation::parse(&wanted).filter(|a| *a != Affiliation::None).ok_or(BAD_REQUEST)?;
                if !self.may_list(asker.affiliation, asker.role, wanted) {
                    return Err(FORBIDDEN);
                }
                let rows = self.affiliations.values().filter(|row| row.value == wanted);
                Ok(page(list, &incoming.stanza.head, &query, rows.map(|row| (row.jid.as_str(), row)), |jid, row| {
                    let reason = row.reason.as_ref().map(|reason| El::new("reason").text(reason));
                    let item = El::new("item").attr("affiliation", wanted.as_str()).attr("jid", jid);
                    item.attr_opt("nick", row.nick.as_deref()).children(reason)
                }))
            }
            (None, Some(wanted)) => {
                let wanted = Role::parse(&wanted).filter(|role| *role != Role::None).ok_or(BAD_REQUEST)?;
                if asker.role < Role::Moderator && asker.affiliation < Affiliation::Admin {
                    return Err(FORBIDDEN);
                }
                let occupants = self.occupants.iter().filter(|occupant| occupant.role == wanted);
                Ok(page(
                    list,
                    &incoming.stanza.head,
                    &query,
                    occupants.map(|occupant| (&*occupant.nick, occupant)),
                    |nick, occupant| {
                        El::new("item")
                            .attr("nick", nick)
                            .attr("role", wanted.as_str())
                            .attr("affiliation", self.shown_affiliation(occupant).as_str())
                            .attr("jid", occupant.sessions[0].jid.as_str())
                    },
                ))
            }
            _ => Err(BAD_REQUEST),
        }
    }
}
