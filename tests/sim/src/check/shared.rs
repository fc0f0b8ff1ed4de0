//! Checks the three rules between sites in the rooms of a swarm run:
//!
//! 1. Nothing is deleted without a decision.
//! 2. Every gap is filled.
//! 3. Nobody is shown a message that the source accepted after ending their access.

use std::collections::BTreeSet;
use std::ops::Range;

use super::Findings;
use crate::ceilings::Excuse;
use crate::history::History;
use crate::history::shared::{Access, AccessChange, SharedLog, SharedRoom, SharedToken};
use crate::names::{Micros, SEC};
use crate::swarm::RoomKind;
use crate::tree::Tree;

#[cfg(test)]
mod tests;

pub(super) fn check(history: &History, findings: &mut Findings) {
    let has_lost_store = history.sites.iter().any(|site| site.tail_lost);
    for room in &history.shared {
        let checker = Checker { room, tree: &history.tree, has_lost_store };
        checker.check_deletions(findings);
        checker.check_showings(findings);
        // A run that has ended early has not let the sites catch up.
        if history.errors.is_empty() {
            checker.check_copies(findings);
            checker.check_gaps(findings);
        }
    }
}

#[derive(Clone, Copy)]
struct Checker<'a> {
    room: &'a SharedRoom,
    tree: &'a Tree,
    has_lost_store: bool,
}

impl Checker<'_> {
    /// Whether a member is on `site` or behind it, as seen from the source.
    fn is_behind(self, member: usize, site: usize) -> bool {
        self.tree.route(self.room.plan.source, self.room.plan.members[member].site).contains(&site)
    }

    /// Whether the source wants `site` to have the room at the time `at`.
    fn is_shared_with(self, site: usize, at: Micros) -> bool {
        self.is_shared_after(site, &self.room.access[..self.room.access.partition_point(|change| change.at <= at)])
    }

    fn is_shared_after(self, site: usize, changes: &[AccessChange]) -> bool {
        let is_member =
            |member| changes.iter().rfind(|it| it.member == member).is_some_and(|it| it.access == Access::Granted);
        site == self.room.plan.source
            || self.room.plan.standby_hub == Some(site)
            || matches!(self.room.plan.kind, RoomKind::Standby { .. } | RoomKind::Open | RoomKind::Conversation)
            || (0..self.room.plan.members.len()).any(|member| self.is_behind(member, site) && is_member(member))
    }

    /// The periods from a change of the kind `cause` that left `site` without a member, until it has one again.
    fn vacancies(self, site: usize, cause: Access) -> impl Iterator<Item = Range<Micros>> {
        // The changes of one group commit have the same time, so only their positions order them.
        self.room.access.iter().enumerate().filter_map(move |(index, start)| {
            let (applied, later) = self.room.access.split_at(index + 1);
            if start.access != cause || !self.is_behind(start.member, site) || self.is_shared_after(site, applied) {
                return None;
            }
            let end = later.iter().find(|it| it.access == Access::Granted && self.is_behind(it.member, site));
            Some(start.at..end.map_or(Micros::MAX, |end| end.at))
        })
    }

    /// When the source accepted a message that can reach `site` only through the source.
    fn relayed_at(self, token: SharedToken, site: usize) -> Option<Micros> {
        let origin = self.room.origin(token);
        let source = self.room.plan.source;
        let has_bypassed = self.room.detoured.contains(&token) || !self.tree.route(origin, site).contains(&source);
        if origin != source && has_bypassed {
            return None;
        }
        self.room.accepted.get(&token).copied()
    }

    /// A site may delete its copy after the source has removed the last member behind it. That decision is outdated once
    /// the copy has a message from after the next invitation.
    fn check_deletions(self, findings: &mut Findings) {
        for deletion in &self.room.deletions {
            let newest = deletion.tokens.iter().filter_map(|token| self.relayed_at(*token, deletion.site)).max();
            let is_current =
                |vacancy: Range<Micros>| vacancy.start <= deletion.at && newest.is_none_or(|at| at <= vacancy.end);
            if self.vacancies(deletion.site, Access::Ended).any(is_current) {
                continue;
            }
            let cause = match self.vacancies(deletion.site, Access::Ended).filter(|it| it.end < deletion.at).last() {
                Some(Range { start, end }) => {
                    format!("the removal at {} s was reversed at {} s", start / SEC, end / SEC)
                }
                None => "nobody had removed its last member".to_owned(),
            };
            let details = format!(
                "site {} deleted {} messages of {} at {} s, although {cause}",
                deletion.site,
                deletion.tokens.len(),
                self.room.plan.name(),
                deletion.at / SEC
            );
            findings.add("deleted without a decision", details);
        }
    }

    fn check_showings(self, findings: &mut Findings) {
        let mut reported = BTreeSet::new();
        for showing in &self.room.showings {
            let site = self.room.plan.members[showing.member].site;
            if let Some(AccessChange { access: Access::Ended, at: ended_at, .. }) =
                self.room.access_at(showing.member, showing.at)
                && let Some(accepted_at) = self.relayed_at(showing.token, site)
                && accepted_at > ended_at
                && reported.insert((showing.member, ended_at))
            {
                let details = format!(
                    "{} was removed at {} s, and at {} s received s{}, which the source accepted at {} s",
                    self.room.plan.account(showing.member),
                    ended_at / SEC,
                    showing.at / SEC,
                    showing.token,
                    accepted_at / SEC
                );
                findings.add("shown after the end of access", details);
            }
        }
    }

    /// Checks which sites have the room in the end, and that none has a message twice.
    fn check_copies(self, findings: &mut Findings) {
        let name = self.room.plan.name();
        let sites = self.room.plan.sites(self.tree);
        for site in self.tree.sites() {
            let is_wanted = sites.contains(&site) && self.is_shared_with(site, Micros::MAX);
            // A site that has lost a withdrawal with its store cannot repeat it.
            let may_remain = self.has_lost_store && sites.contains(&site);
            match self.room.logs.get(&site) {
                None if is_wanted && !self.room.is_source_lost => {
                    findings.add("copy missing", format!("site {site} leads to a member of {name}"));
                }
                Some(_) if !is_wanted && !may_remain => {
                    findings.add("copy without a member", format!("site {site} has {name}"));
                }
                _ => {}
            }
        }
        for (site, log) in &self.room.logs {
            let mut seen = BTreeSet::new();
            if let Some((token, _)) = log.messages.iter().find(|(token, _)| !seen.insert(token)) {
                findings.add("message replicated twice", format!("s{token} of {name} on site {site}"));
            }
        }
    }

    /// The time since which `site` has taken part without interruption. It has only the join history from before.
    fn connected_since(self, site: usize, log: &SharedLog) -> Option<Micros> {
        let vacancies = self.vacancies(site, Access::Ended).chain(self.vacancies(site, Access::Forgotten));
        let shared_since = vacancies.map(|vacancy| vacancy.end).max().unwrap_or_default();
        if site == self.room.plan.source {
            return log.messages.first().map(|(_, at)| *at);
        }
        let is_current = |token| self.relayed_at(token, site).is_some_and(|accepted_at| accepted_at > shared_since);
        log.messages.iter().find(|(token, _)| is_current(*token) && !log.early.contains(token)).map(|(_, at)| *at)
    }

    /// The messages that must reach every connected site, each with the time at which it was written. The source may
    /// refuse those of a user whose access has changed since. A relay may refuse those of a removed user until it
    /// receives the new invitation, but that user must then get a notice or be removed from the room.
    fn due_messages(self) -> impl Iterator<Item = (SharedToken, Micros)> {
        let room = self.room;
        room.authors.iter().enumerate().filter_map(move |(token, author)| {
            // A message is due as long as any site has it, even if its author's site has lost it.
            let written_at = room.logs.values().filter_map(|log| log.stored_at(token)).min()?;
            let is_accepted = room.logs.get(&room.plan.source)?.stored_at(token).is_some();
            let last_change = room.access_at(*author, Micros::MAX);
            let is_member = last_change.is_none_or(|it| it.access == Access::Granted && it.at < written_at);
            let was_removed = room.access.iter().any(|it| it.member == *author && it.access != Access::Granted);
            let is_refused = was_removed && room.refused_at.get(author).is_some_and(|at| *at >= written_at);
            (is_accepted || is_member && !is_refused).then_some((token, written_at))
        })
    }

    fn check_gaps(self, findings: &mut Findings) {
        // A new room at the source's address does not inherit the copies.
        if self.room.is_source_lost {
            return findings.excuses.record(Excuse::SourceLost);
        }
        let name = self.room.plan.name();
        let due: Vec<_> = self.due_messages().collect();
        for (site, log) in &self.room.logs {
            // No retention applies, so every gap can be filled.
            if !self.is_shared_with(*site, Micros::MAX) {
                continue;
            }
            let Some(since) = self.connected_since(*site, log) else {
                findings.add("copy never connected", format!("site {site} has no current message of {name}"));
                continue;
            };
            let missing: Vec<_> =
                due.iter().filter(|(token, at)| *at > since && log.stored_at(*token).is_none()).collect();
            if let Some((token, at)) = missing.first() {
                let details = format!(
                    "site {site} lacks {} messages of {name}, first s{token}, written on site {} at {} s",
                    missing.len(),
                    self.room.origin(*token),
                    at / SEC
                );
                findings.add("gap not filled", details);
            }
        }
    }
}
