//! Affiliations: bans (XEP-0045 9.1), members (9.3, 9.4), admins and owners (10.3–10.8).

use std::collections::BTreeMap;

use jid::{BareJid, NodePart};
use warren_model::fault::injected;
use warren_model::{Affiliation, AffiliationRow, Role, Row};
use warren_xmpp::{Condition, ErrorType};

use super::admin::{Asker, FORBIDDEN, NOT_ALLOWED};
use crate::io::Effect;
use crate::look::looks;
use crate::out::Refusal;
use crate::payload::{Cause, Leave};
use crate::room::Room;
use crate::state::Nick;

/// Bytes of a room's lists, which it keeps in memory. This holds 10,000 members with reserved nicks in any script.
pub(super) const MAX_LISTS: usize = 4 << 20;

pub(super) const LISTS_ARE_FULL: Refusal = (
    ErrorType::Wait,
    Condition::ResourceConstraint,
    "the lists of this room are too long: take somebody off them first",
);

/// Bytes that an entry counts. A nick is kept in four ways, to be found.
pub(super) fn weight(user: &BareJid, reason: Option<&str>, nick: Option<&str>) -> usize {
    64 + user.as_str().len() + reason.map_or(0, str::len) + 4 * nick.map_or(0, str::len)
}

impl Room {
    /// Bytes of the entries of those with an affiliation, or of the others, who have only reserved a nick: these keep nobody off the
    /// lists.
    pub(super) fn lists_len(&self, affiliated: bool) -> usize {
        let rows = self.affiliations.values().filter(|row| (row.value != Affiliation::None) == affiliated);
        rows.map(|row| weight(&row.jid, row.reason.as_deref(), row.nick.as_deref())).sum()
    }

    /// Takes a user off the lists, and with him what he has reserved.
    pub(super) fn take_listed(&mut self, user: &BareJid) -> Option<AffiliationRow> {
        let row = self.affiliations.remove(user)?;
        for look in row.nick.as_deref().map(looks).into_iter().flatten() {
            if self.reserved.get(&look) == Some(user) {
                self.reserved.remove(&look);
            }
        }
        self.notifications.forget(&row);
        Some(row)
    }

    /// Puts him there.
    pub(super) fn put_listed(&mut self, row: AffiliationRow) {
        let looks = row.nick.as_deref().map(looks).into_iter().flatten();
        self.reserved.extend(looks.map(|look| (look, row.jid.clone())));
        self.notifications.extend([&row]);
        self.affiliations.insert(row.jid.clone(), row);
    }

    /// Replaces and stores an entry whose affiliation is unchanged.
    pub(super) fn update_listed(&mut self, row: AffiliationRow) {
        self.take_listed(&row.jid);
        self.put_listed(row.clone());
        self.persist(Row::Affiliation(row));
    }

    /// Whether `asker` may give that affiliation to that user.
    pub(super) fn may_set_affiliation(&self, asker: &Asker, user: &BareJid, value: Affiliation) -> Result<(), Refusal> {
        if asker.affiliation < Affiliation::Admin {
            return Err(FORBIDDEN);
        }
        if user.node().is_none() && value >= Affiliation::Admin {
            return Err((
                ErrorType::Cancel,
                Condition::NotAllowed,
                "a whole domain can be let in or kept out, not be in charge",
            ));
        }
        let current = self.affiliation(user);
        // The admins of the service are owners everywhere, and on no list.
        let is_last = self.listed(user) == Affiliation::Owner && value < Affiliation::Owner && self.owners() < 2;
        if asker.user == *user {
            if value == Affiliation::Outcast {
                return Err((ErrorType::Cancel, Condition::Conflict, "you cannot ban yourself"));
            }
            if is_last {
                return Err((ErrorType::Cancel, Condition::Conflict, "the last owner cannot resign"));
            }
        }
        // Admins deal with members and outcasts; owners with everybody.
        let high = current >= Affiliation::Admin || value >= Affiliation::Admin;
        if high && asker.affiliation < Affiliation::Owner {
            return Err(if current > asker.affiliation { NOT_ALLOWED } else { FORBIDDEN });
        }
        if is_last {
            return Err((ErrorType::Cancel, Condition::Conflict, "a room needs an owner"));
        }
        Ok(())
    }

    fn owners(&self) -> usize {
        self.affiliations.values().filter(|row| row.value == Affiliation::Owner).count()
    }

    /// The role of an occupant whose affiliation changes.
    pub(super) fn role_after(&self, role: Role, old: Affiliation, new: Affiliation) -> Role {
        match (role, self.first_role(new)) {
            (_, Role::Moderator) => Role::Moderator,
            // A moderator by affiliation is one no longer.
            (Role::Moderator, first) if old >= Affiliation::Admin => first,
            (Role::Visitor, first) => first,
            (role, _) => role,
        }
    }

    /// Gives an affiliation and draws the consequences for those who are here.
    pub(crate) fn set_affiliation(
        &mut self,
        user: &BareJid,
        value: Affiliation,
        reason: Option<&str>,
        actor: Option<&Nick>,
        managed: bool,
    ) {
        let before: Vec<(Nick, Affiliation)> = self
            .occupants
            .local()
            .filter(|occupant| concerns(user, &occupant.bare()))
            .map(|occupant| (occupant.nick.clone(), self.affiliation(&occupant.bare())))
            .collect();
        self.affiliation_changes(user, value);
        // Nicks are kept only while the user stays a member (9.1), and a ban that is repeated keeps its scope.
        let previous = self.take_listed(user).filter(|row| value >= Affiliation::Member || row.value == value);
        if value == Affiliation::None {
            self.persist(Row::AffiliationGone(user.clone()));
        } else {
            let previous = previous.unwrap_or_else(|| AffiliationRow::new(user.clone(), value));
            let row = AffiliationRow { value, reason: reason.map(Into::into), managed, ..previous };
            self.put_listed(row.clone());
            if value != Affiliation::Outcast || !injected(self.breakage.ban_not_stored) {
                self.persist(Row::Affiliation(row));
            }
        }
        self.fx.push(Effect::Rights);
        if value == Affiliation::Outcast && names_a_domain(user) {
            self.free_nicks_of(user);
        }
        let actor: Option<Box<str>> = actor.map(|nick| Box::from(&**nick));
        let from_afar: Vec<Nick> = self
            .occupants
            .iter()
            .filter(|occupant| !occupant.is_local() && concerns(user, &occupant.bare()))
            .map(|occupant| occupant.nick.clone())
            .collect();
        for nick in from_afar {
            let (cause, reason) = (Cause::Affiliation, reason.map(Into::into));
            self.review_from_afar(&nick, &Leave { cause, reason, actor: actor.clone(), ..Leave::default() });
        }
        for (nick, old) in before {
            let Some(occupant) = self.occupants.get(&nick) else { continue };
            let new = self.affiliation(&occupant.bare());
            if new == old {
                continue;
            }
            let cause = match new {
                Affiliation::Outcast => Some(Cause::Banned),
                Affiliation::None if self.config.members_only => Some(Cause::Affiliation),
                _ => None,
            };
            if let Some(cause) = cause {
                let why = Leave { cause, reason: reason.map(Into::into), actor: actor.clone(), ..Leave::default() };
                self.remove_occupant(&nick, &why);
                continue;
            }
            let role = self.role_after(occupant.role, old, new);
            self.show_role(&nick, role, reason.map(Into::into), actor.clone());
        }
    }
}

/// The ban of `*@domain` that applies to `user`. It bans the whole domain, as people who know IRC masks expect.
pub(crate) fn wildcard_ban<'a>(
    list: &'a BTreeMap<BareJid, AffiliationRow>,
    user: &BareJid,
) -> Option<&'a AffiliationRow> {
    // `*` sorts before letters and digits, so most lists are ruled out without building a JID.
    list.keys().next().filter(|first| first.as_str() < "+")?;
    let wildcard = NodePart::new("*").ok()?.with_domain(user.domain());
    list.get(&wildcard).filter(|row| row.value == Affiliation::Outcast)
}

fn names_a_domain(entry: &BareJid) -> bool {
    entry.node().is_none_or(|node| node.as_str() == "*")
}

/// Whether an entry for `entry`, which is a user, a domain or `*@domain`, may apply to `user`.
fn concerns(entry: &BareJid, user: &BareJid) -> bool {
    entry == user || (names_a_domain(entry) && entry.domain() == user.domain())
}
