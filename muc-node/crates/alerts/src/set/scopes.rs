//! Finds the alerts that a scope covers.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use warren_model::UnixMs;

use super::Set;
use crate::{Counts, Id, Scope};

impl Set {
    /// The alerts in `scope`, each with the version at which it has joined.
    pub fn members(&self, scope: Scope) -> impl DoubleEndedIterator<Item = (Id, UnixMs)> {
        self.members.range((Scope::from(scope.id), Id::MIN)..=(scope, Id::MAX)).map(|(joined, id)| (*id, joined.until))
    }

    /// The alerts of the message with this scope, in the order of [`Self::open`]. A group's message omits those that had
    /// ended before it.
    pub fn reported_by(&self, scope: Scope) -> (Counts, Vec<Id>) {
        let had_ended = |id: &Id| {
            let origins = self.alerts.get(id).into_iter().flat_map(|alert| alert.origins.keys());
            origins.filter_map(|series| self.series.get(series)).all(|series| match series.alert() {
                Some(firing) if firing == *id => false,
                Some(later) => {
                    self.alerts.get(&later).and_then(|it| it.scopes.get(&scope.id)).is_some_and(|at| *at <= scope.until)
                }
                None => series.version < scope.until,
            })
        };
        let ids = self.members(scope).map(|(id, _)| id).filter(|id| scope.until == UnixMs(0) || !had_ended(id));
        let mut places: Vec<_> =
            ids.filter_map(|id| self.places.get(&id).map(|it| (it.state, Reverse(it.start), id))).collect();
        places.sort_unstable();
        let mut counts = Counts::default();
        for (state, ..) in &places {
            *counts.of(*state) += 1;
        }
        (counts, places.into_iter().map(|(.., id)| id).collect())
    }

    /// One scope for each webhook with open alerts, which has all of them.
    pub fn webhook_scopes(&self) -> BTreeSet<Scope> {
        let scope = |id: Id| Some(Scope { id, until: *self.versions.get(&id)? });
        self.loads.webhooks().filter_map(scope).collect()
    }

    /// Narrows a scope that a client has named, so that it covers no future alert. `None` if it covers none at all.
    pub fn clamp(&self, scope: Scope) -> Option<Scope> {
        self.members(scope).next_back().map(|(_, until)| Scope { until, ..scope })
    }
}
