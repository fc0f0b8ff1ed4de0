//! Enforces the daily budgets of both sites on one connection, and tells the peer about this site's.

use warren_compact::Budget;
use warren_model::DailyUsage;

use crate::link::s2s::traffic::Traffic;
use crate::link::s2s::usage::DailyCount;

#[derive(Debug)]
pub(super) struct Budgets {
    traffic: Traffic,
    /// The budget in this site's FederationPeer.
    pub own: Option<u64>,
    /// The peer's budget, and this node's total of IP bytes at which it is spent. The peer announces each new day, so the
    /// two clocks need not agree.
    peer: Option<(u64, u64)>,
    /// The budget that the peer knows, its day, and whether it was spent.
    announced: Option<(u64, u64, bool)>,
}

impl Budgets {
    pub fn new(traffic: Traffic) -> Self {
        traffic.with_today(DailyCount::reload);
        Self { traffic, own: None, peer: None, announced: None }
    }

    fn today(&self) -> DailyCount {
        self.traffic.with_today(|count| *count)
    }

    pub fn set_peer(&mut self, budget: Option<Budget>) {
        let total = self.traffic.totals().ip_bytes;
        self.peer = budget.map(|budget| (budget.bytes, total.saturating_add(budget.remaining_bytes)));
    }

    pub fn usage(&self) -> DailyUsage {
        let bytes = self.today().bytes();
        let is_own_spent = self.own.is_some_and(|budget| bytes >= budget);
        let is_peers_spent = self.peer.is_some_and(|(_, limit)| self.traffic.totals().ip_bytes >= limit);
        let budget_bytes = self.own.into_iter().chain(self.peer.map(|(budget, _)| budget)).min();
        DailyUsage { bytes, budget_bytes, is_spent: is_own_spent || is_peers_spent }
    }

    /// Whether this site has a budget, and does not know yet how much of it is left.
    pub fn is_loading(&self) -> bool {
        self.own.is_some() && !self.today().is_loaded()
    }

    fn to_announce(&self) -> Option<(u64, u64, bool)> {
        let today = self.today();
        self.own.filter(|_| today.is_loaded()).map(|budget| (budget, today.day(), today.bytes() >= budget))
    }

    pub fn has_news(&self) -> bool {
        self.to_announce() != self.announced
    }

    /// Returns this site's budget for a frame to the peer.
    pub fn announce(&mut self) -> Option<Budget> {
        self.announced = self.to_announce();
        self.announced.map(|(bytes, ..)| Budget { bytes, remaining_bytes: bytes.saturating_sub(self.today().bytes()) })
    }
}
