//! Names the alerts of a page in a few scopes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use warren_alerts::{Id, Scope, Set, State};
use warren_model::notification::PagedAttempt;

use super::paging::Paging;

/// A user without voice may send no larger acknowledgement. The alerts that these scopes miss keep paging.
const MAX_BUTTON_SCOPES: usize = 8;
/// The other sites ring a shared phone for the alerts that these scopes miss.
pub(super) const MAX_LOGGED_SCOPES: usize = 16;

/// What the page's button acknowledges.
pub(super) fn button(page: &[&Paging<'_>], set: &Set) -> String {
    let ids: BTreeSet<_> = page.iter().map(|it| it.attempt.id).collect();
    let is_allowed = |id: Id| ids.contains(&id) || !matches!(set.state(id), Some(State::Paging | State::Quiet));
    // Like a reaction, the button of a storm also acknowledges the warnings in its messages.
    let is_allowed_in_message = |id: Id| ids.contains(&id) || set.state(id) != Some(State::Paging);
    let is_exact = |scope: Scope, is_webhook: bool| {
        set.members(scope).all(|(id, _)| if is_webhook { is_allowed(id) } else { is_allowed_in_message(id) })
    };
    let scopes = if ids.len() <= MAX_BUTTON_SCOPES {
        ids.iter().copied().map(Scope::from).collect()
    } else {
        cover(ids.clone(), set, MAX_BUTTON_SCOPES, is_exact)
    };
    join(&scopes)
}

/// What the log says about the page, first pages first.
pub(super) fn attempts(page: &[&Paging<'_>], set: &Set) -> Vec<PagedAttempt> {
    let points: BTreeMap<_, _> = page.iter().map(|it| (it.attempt.id, (it.attempt.number, it.round))).collect();
    let mut classes = BTreeMap::<_, BTreeSet<_>>::new();
    for (id, point) in &points {
        classes.entry(*point).or_default().insert(*id);
    }
    let mut spare = MAX_LOGGED_SCOPES;
    let describe = |((number, round), ids)| {
        let is_allowed = |id: Id| match points.get(&id) {
            Some(other) => other.0 >= number && other.1 == round,
            None => !is_open_and_critical(set, id),
        };
        let scopes = cover(ids, set, spare, |scope, _| set.members(scope).all(|(id, _)| is_allowed(id)));
        spare -= scopes.len();
        (!scopes.is_empty()).then(|| PagedAttempt { scope: join(&scopes), number, round })
    };
    classes.into_iter().filter_map(describe).collect()
}

pub(super) fn is_open_and_critical(set: &Set, id: Id) -> bool {
    set.state(id).is_some_and(State::is_open) && set.get(id).is_some_and(|alert| alert.pages)
}

/// Greedy set cover. `is_exact` gets a scope and whether it is a whole webhook's.
fn cover(mut ids: BTreeSet<Id>, set: &Set, max: usize, is_exact: impl Fn(Scope, bool) -> bool) -> Vec<Scope> {
    let mut scopes = Vec::new();
    while scopes.len() < max
        && let Some(id) = ids.pop_first()
        && let Some(alert) = set.get(id)
    {
        let widen = |narrowest: Scope| {
            let versions = ids.iter().filter_map(|other| set.get(*other)?.scopes.get(&narrowest.id).copied());
            let (count, until) = versions.fold((0, narrowest.until), |(count, until), it| (count + 1, it.max(until)));
            (count, Scope { until, ..narrowest })
        };
        let mut candidates: Vec<(usize, _)> = alert.scopes().map(widen).filter(|(count, _)| *count > 0).collect();
        candidates.sort_unstable_by_key(|(count, scope)| (Reverse(*count), *scope));
        let is_webhook = |scope: Scope| alert.origins.values().any(|origin| origin.source == scope.id);
        let widest = candidates.into_iter().map(|(_, scope)| scope).find(|it| is_exact(*it, is_webhook(*it)));
        let scope = widest.unwrap_or(id.into());
        for (member, _) in set.members(scope) {
            ids.remove(&member);
        }
        scopes.push(scope);
    }
    scopes
}

fn join(scopes: &[Scope]) -> String {
    scopes.iter().map(Scope::to_string).collect::<Vec<_>>().join(" ")
}
