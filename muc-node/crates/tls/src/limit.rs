//! Limits the number of concurrent connections.
//!
//! A new connection is always accepted, because refusing it would let idle connections lock other clients out. At the
//! limit, the host with the most connections loses its oldest one instead.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

const DEFAULT_MAX_CONNECTIONS: usize = 128;
/// The reserve is available only while no host has more connections than this, so a few hosts cannot fill it.
const MAX_PER_HOST_WITH_RESERVE: usize = 16;

/// One host's connections, by order of arrival. Dropping a sender evicts its connection.
type Connections = BTreeMap<u64, oneshot::Sender<()>>;

#[derive(Default)]
struct Table {
    max_connections: usize,
    reserve: usize,
    hosts: HashMap<IpAddr, Connections>,
    /// Each host's number of connections and its oldest one. The last entry is the next to be evicted.
    ranking: BTreeSet<(usize, Reverse<u64>, IpAddr)>,
    next_id: u64,
    total: usize,
    observer: Option<Box<dyn Fn(usize) + Send>>,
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
        if let Some(rank) = rank(&connections) {
            self.ranking.insert(rank);
            self.hosts.insert(host, connections);
        }
        if let Some(observer) = &self.observer {
            observer(self.total);
        }
    }
}

/// A bounded set of connections.
pub struct ConnectionLimit(Arc<Mutex<Table>>);

impl Default for ConnectionLimit {
    fn default() -> Self {
        Self::new(DEFAULT_MAX_CONNECTIONS)
    }
}

impl ConnectionLimit {
    /// Creates a limit of `max_connections` concurrent connections.
    pub fn new(max_connections: usize) -> Self {
        Self(Arc::new(Mutex::new(Table { max_connections, ..Table::default() })))
    }

    /// Admits `reserve` further connections if they come from many hosts, as they do after a restart.
    #[must_use]
    pub fn with_reserve(self, reserve: usize) -> Self {
        lock(&self.0).reserve = reserve;
        self
    }

    /// Calls `observer` with the number of connections whenever it changes.
    #[must_use]
    pub fn observed_by(self, observer: impl Fn(usize) + Send + 'static) -> Self {
        lock(&self.0).observer = Some(Box::new(observer));
        self
    }

    /// Changes the limit. Connections beyond it are evicted when the next one is admitted.
    pub fn set_max(&self, max_connections: usize) {
        lock(&self.0).max_connections = max_connections;
    }

    /// Counts a connection until the ticket is dropped, and evicts others to stay within the limit.
    pub fn admit(&self, from: IpAddr) -> Ticket {
        let mut table = lock(&self.0);
        while table.total >= table.max_connections
            && let Some(&(count, _, host)) = table.ranking.last()
            && (count > MAX_PER_HOST_WITH_RESERVE || table.total >= table.max_connections + table.reserve)
        {
            table.update(host, |connections| drop(connections.pop_first()));
        }
        let id = table.next_id;
        table.next_id += 1;
        let (sender, evicted) = oneshot::channel();
        table.update(host(from), |connections| drop(connections.insert(id, sender)));
        Ticket { table: self.0.clone(), host: host(from), id, evicted }
    }

    /// Admits a connection, and spawns its task, which is cancelled at eviction. The method then yields to the runtime,
    /// so that the new task can run before a later connection evicts it. Must be called within a Tokio runtime.
    pub async fn serve(&mut self, from: IpAddr, connection: impl Future<Output = ()> + Send + 'static) {
        let mut ticket = self.admit(from);
        // Without the box, the task would have room for two copies of the future.
        let connection = Box::pin(connection);
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = ticket.evicted() => {}
                () = connection => {}
            }
        });
        tokio::task::yield_now().await;
    }

    /// The number of connections from the host of `from`.
    pub fn count(&self, from: IpAddr) -> usize {
        lock(&self.0).hosts.get(&host(from)).map_or(0, BTreeMap::len)
    }
}

/// One connection's place in a [`ConnectionLimit`].
pub struct Ticket {
    table: Arc<Mutex<Table>>,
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
        lock(&self.table).update(self.host, |connections| drop(connections.remove(&self.id)));
    }
}

fn lock(table: &Mutex<Table>) -> MutexGuard<'_, Table> {
    table.lock().unwrap_or_else(PoisonError::into_inner)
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
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt;

    use super::*;

    #[test]
    fn flooding_network_evicts_only_its_own_oldest_connections() {
        let total = Arc::new(AtomicUsize::new(0));
        let observed = total.clone();
        let limit = ConnectionLimit::new(4).observed_by(move |count| observed.store(count, Ordering::Relaxed));
        let mut quiet = limit.admit([192, 0, 2, 1].into());
        let mut flood: Vec<_> = (0..6).map(|n| limit.admit([0x2001, 0xdb8, 0, n, 0, 0, 0, 1].into())).collect();
        let evicted: Vec<_> = flood.iter_mut().map(|ticket| ticket.evicted().now_or_never().is_some()).collect();
        assert_eq!(evicted, [true, true, true, false, false, false]);
        assert_eq!((quiet.evicted().now_or_never(), total.load(Ordering::Relaxed)), (None, 4));
        drop((quiet, flood));
        assert_eq!((total.load(Ordering::Relaxed), lock(&limit.0).hosts.len()), (0, 0));
    }

    #[test]
    fn reserve_admits_many_hosts_but_not_a_few() {
        for (hosts, expected) in [(2, 40), (100, 70)] {
            let limit = ConnectionLimit::new(40).with_reserve(30);
            let _tickets: Vec<_> = (0..100_u8).map(|n| limit.admit([192, 0, 2, n % hosts].into())).collect();
            assert_eq!(lock(&limit.0).total, expected);
        }
    }

    #[tokio::test]
    async fn eviction_cancels_the_task_and_a_finished_task_frees_its_place() {
        let mut limit = ConnectionLimit::new(10);
        let from = IpAddr::from([192, 0, 2, 1]);
        let running = Arc::new(());
        for _ in 0..100 {
            let held = running.clone();
            limit.serve(from, std::future::pending().map(move |()| drop(held))).await;
        }
        limit.serve(from, async {}).await;
        tokio::task::yield_now().await;
        assert_eq!((Arc::strong_count(&running) - 1, limit.count(from)), (9, 9));
    }
}
