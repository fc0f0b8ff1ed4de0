//! Limits the connections that have not authenticated yet.
//!
//! A new connection is always accepted, because refusing it would let idle connections lock users out. At the limit,
//! the host with the most connections loses its oldest one instead.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::oneshot;

/// One host's connections, by order of arrival. Dropping a sender evicts its connection.
type Connections = BTreeMap<u64, oneshot::Sender<()>>;

#[derive(Default)]
struct Table {
    hosts: HashMap<IpAddr, Connections>,
    /// Each host's number of connections and its oldest one. The last entry is the next to be evicted.
    ranking: BTreeSet<(usize, Reverse<u64>, IpAddr)>,
    next_id: u64,
    total: usize,
    gauge: Gauge,
}

impl Table {
    fn update(&mut self, host: IpAddr, change: impl FnOnce(&mut Connections)) {
        let rank = |connections: &Connections| Some((connections.len(), Reverse(*connections.keys().next()?), host));
        let mut connections = self.hosts.remove(&host).unwrap_or_default();
        if let Some(rank) = rank(&connections) {
            self.ranking.remove(&rank);
        }
        self.total -= connections.len();
        change(&mut connections);
        self.total += connections.len();
        self.gauge.set(i64::try_from(self.total).unwrap_or(i64::MAX));
        if let Some(rank) = rank(&connections) {
            self.ranking.insert(rank);
            self.hosts.insert(host, connections);
        }
    }
}

/// The node's unauthenticated connections.
#[derive(Clone)]
pub(super) struct PendingLogins(Arc<Mutex<Table>>);

impl PendingLogins {
    pub fn new(gauge: Gauge) -> Self {
        Self(Arc::new(Mutex::new(Table { gauge, ..Table::default() })))
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a connection until the ticket is dropped, and evicts others to stay within `max`.
    pub fn admit(&self, from: IpAddr, max: u32) -> Ticket {
        let mut table = self.table();
        while table.total >= max as usize
            && let Some(&(_, _, host)) = table.ranking.last()
        {
            table.update(host, |connections| drop(connections.pop_first()));
        }
        let (id, host, (sender, evicted)) = (table.next_id, host(from), oneshot::channel());
        table.next_id += 1;
        table.update(host, |connections| drop(connections.insert(id, sender)));
        Ticket { logins: self.clone(), host, id, evicted }
    }

    /// The number of connections from the host of `from`.
    pub fn count(&self, from: IpAddr) -> usize {
        self.table().hosts.get(&host(from)).map_or(0, BTreeMap::len)
    }
}

/// One connection's place among the [`PendingLogins`].
pub(super) struct Ticket {
    logins: PendingLogins,
    host: IpAddr,
    id: u64,
    evicted: oneshot::Receiver<()>,
}

impl Ticket {
    /// Waits until the connection has to close. Cancel-safe.
    pub async fn evicted(&mut self) {
        if !self.evicted.is_terminated() {
            let _ = (&mut self.evicted).await;
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.logins.table().update(self.host, |connections| drop(connections.remove(&self.id)));
    }
}

/// Groups IPv6 addresses by their /48 prefix, because a single client may control a whole network of that size.
fn host(addr: IpAddr) -> IpAddr {
    match addr.to_canonical() {
        IpAddr::V6(addr) => IpAddr::V6((u128::from(addr) >> 80 << 80).into()),
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_flooding_network_evicts_only_its_own_oldest_connections() {
        let gauge = Gauge::default();
        let logins = PendingLogins::new(gauge.clone());
        let mut quiet = logins.admit([192, 0, 2, 1].into(), 4);
        let mut flood: Vec<_> = (0..6).map(|n| logins.admit([0x2001, 0xdb8, 0, n, 0, 0, 0, 1].into(), 4)).collect();
        let evicted: Vec<_> = flood.iter_mut().map(|ticket| ticket.evicted().now_or_never().is_some()).collect();
        assert_eq!(evicted, [true, true, true, false, false, false]);
        assert_eq!((quiet.evicted().now_or_never(), gauge.get()), (None, 4));
        drop((quiet, flood));
        assert_eq!((gauge.get(), logins.table().hosts.len()), (0, 0));
    }
}
