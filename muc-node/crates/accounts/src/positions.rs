//! Stores read positions (XEP-0490) by group commit, and follows those that other nodes have stored.
//!
//! Clients publish a position every few seconds. One task per node runs *rounds*, each of one transaction. A round stores
//! the waiting requests, and reads the positions that have changed elsewhere for the accounts that are connected here. A
//! request gets its response after the commit, but the account's other jobs do not wait for that.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use warren_gateway::account::{self, AccountData, Change, Collection};
use warren_model::ClientSettings;
use warren_model::gcra::{Gcra, Rate};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{ItemRow, PositionTransaction, Snapshot};
use warren_xmpp::Stanza;

use super::data::{load_sizes, max_data_bytes};
use super::sync::POLL_INTERVAL;
use super::{Accounts, Error, Result, address, name_of};

/// A quiet node stores each request at once. On a busy one, they wait for up to a third of a second.
const ROUND_RATE: Rate = Rate::per_second(3).with_burst(Duration::from_secs(20));
const MAX_REQUESTS_PER_ROUND: usize = 1024;
const MAX_REFRESHES_PER_ROUND: usize = 512;
const MAX_WAITING_REQUESTS: usize = 32_768;

struct Request {
    account: BareJid,
    chat: Jid,
    iq: Stanza,
    queued_at: Duration,
}

/// The requests that have no response yet.
#[derive(Default)]
pub(super) struct Pending(watch::Sender<Requests>);

#[derive(Default)]
struct Requests {
    /// Oldest first. The requests of a running round stay here until it ends.
    queue: VecDeque<Arc<Request>>,
    count_by_account: HashMap<BareJid, usize>,
}

impl Pending {
    pub async fn await_account(&self, account: &BareJid) {
        drop(self.0.subscribe().wait_for(|requests| !requests.count_by_account.contains_key(account)).await);
    }

    pub async fn await_all(&self) {
        drop(self.0.subscribe().wait_for(|requests| requests.queue.is_empty()).await);
    }

    /// When the oldest request arrived.
    pub fn oldest(&self) -> Option<Duration> {
        self.0.borrow().queue.front().map(|request| request.queued_at)
    }

    fn remove_oldest(&self, count: usize) {
        self.0.send_modify(|Requests { queue, count_by_account }| {
            for request in queue.drain(..count) {
                match count_by_account.get_mut(&request.account) {
                    Some(count @ 2..) => *count -= 1,
                    _ => drop(count_by_account.remove(&request.account)),
                }
            }
        });
    }
}

impl Accounts {
    pub(super) fn submit_position(&self, account: &BareJid, chat: Jid, iq: Stanza) {
        if self.0.positions.0.borrow().queue.len() >= MAX_WAITING_REQUESTS {
            return self.refuse(&iq, &Error::overloaded());
        }
        self.0.positions.0.send_if_modified(|requests| {
            *requests.count_by_account.entry(account.clone()).or_default() += 1;
            requests.queue.push_back(Arc::new(Request {
                account: account.clone(),
                chat,
                iq,
                queued_at: clock::boot(),
            }));
            // Only `serve` waits for a request, and only for the first.
            requests.queue.len() == 1
        });
    }
}

/// How far this node has followed the batches of all nodes.
#[derive(Clone, Copy, Default)]
struct Cursor {
    last_read: Option<u64>,
    /// The batch of this node's previous round, whose notifications have been sent.
    own: Option<u64>,
}

/// The result of a round.
#[derive(Default)]
struct Round {
    cursor: Cursor,
    /// All positions of the accounts that were outdated, as they were before `written`.
    refreshed: Vec<(BareJid, AccountData)>,
    written: Vec<Written>,
    /// The requests for accounts that no longer exist.
    orphans: Vec<Arc<Request>>,
}

/// The requests of one account, and their effect on the positions that they name.
struct Written {
    account: BareJid,
    responses: Vec<(Arc<Request>, Option<Bytes>)>,
    before: AccountData,
    after: AccountData,
    /// The newest payload for each chat.
    changes: BTreeMap<String, Option<Vec<u8>>>,
}

pub(super) async fn serve(accounts: Accounts) {
    let mut pending = accounts.0.positions.0.subscribe();
    let mut limiter = Gcra::default();
    let mut cursor = Cursor::default();
    loop {
        drop(timeout(POLL_INTERVAL, pending.wait_for(|requests| !requests.queue.is_empty())).await);
        let waiting = pending.borrow().queue.len();
        if waiting == 0 && !accounts.may_have_outdated_positions() {
            continue;
        }
        if (1..MAX_REQUESTS_PER_ROUND).contains(&waiting) {
            sleep(limiter.ready_at(ROUND_RATE).saturating_sub(clock::boot())).await;
            limiter.charge(1, ROUND_RATE, clock::boot());
        }
        let requests: Vec<_> = pending.borrow().queue.iter().take(MAX_REQUESTS_PER_ROUND).cloned().collect();
        match accounts.run_round(cursor, requests.clone()).await {
            Ok(round) => {
                cursor = round.cursor;
                accounts.finish_round(round);
            }
            Err(error) => {
                // The commit may have taken effect, and the round may have taken outdated accounts.
                accounts.online().outdate_all_positions();
                for request in &requests {
                    accounts.refuse(&request.iq, &error);
                }
            }
        }
        accounts.0.positions.remove_oldest(requests.len());
    }
}

impl Accounts {
    fn may_have_outdated_positions(&self) -> bool {
        let online = self.online();
        online.has_outdated_positions() || self.0.is_clustered && online.accounts().next().is_some()
    }

    async fn run_round(&self, cursor: Cursor, requests: Vec<Arc<Request>>) -> Result<Round> {
        let settings = self.current_settings()?;
        let accounts = self.clone();
        let is_poll = requests.is_empty();
        let round = self.0.position_writer.run(move |store| {
            if is_poll {
                return store.read(|db| accounts.refresh(db, cursor, &settings));
            }
            store.write_positions(|tx| {
                let mut round = accounts.refresh(tx, cursor, &settings)?;
                store_requests(tx, requests, &settings, &mut round)?;
                Ok(round)
            })
        });
        // `sync` logs an outage of the store once, so a poll need not.
        round.await?.map_err(|error| if is_poll { Error::Unavailable(error.to_string()) } else { error.into() })
    }

    fn refresh(&self, db: &mut Snapshot<'_>, cursor: Cursor, settings: &ClientSettings) -> Result<Round, StoreError> {
        let batches = db.position_batches(cursor.last_read)?;
        let mut online = self.online();
        match batches.accounts {
            Some(by_batch) => {
                let names = by_batch.into_iter().filter(|(id, _)| Some(*id) != cursor.own).flat_map(|(_, names)| names);
                names
                    .filter_map(|name| address(&name, &settings.clients).ok())
                    .for_each(|it| online.outdate_positions(it));
            }
            None => online.outdate_all_positions(),
        }
        let outdated = online.take_outdated_positions(MAX_REFRESHES_PER_ROUND);
        drop(online);

        let names: Vec<_> = outdated.iter().map(name_of).collect();
        let mut by_name = HashMap::<String, AccountData>::new();
        for ItemRow { account, id, payload, .. } in db.items_of_each(&names, Collection::Displayed.name())? {
            by_name.entry(account).or_default().apply(position(id, Some(payload)));
        }
        let data = names.iter().map(|name| by_name.remove(name).unwrap_or_default());
        let cursor = Cursor { last_read: Some(batches.last), own: None };
        Ok(Round { cursor, refreshed: outdated.into_iter().zip(data).collect(), ..Round::default() })
    }

    fn finish_round(&self, round: Round) {
        let host = &*self.0.host;
        for (account, data) in &round.refreshed {
            self.online().update_positions(account, host, |known| known.replace_all(data, account));
        }
        for Written { account, responses, before, after, .. } in round.written {
            self.online().update_positions(&account, host, |known| known.replace(&before, &after, &account));
            for (request, response) in responses {
                self.respond(&request.iq, response);
            }
        }
        for request in round.orphans {
            self.refuse(&request.iq, &Error::NotFound("the account was deleted".to_owned()));
        }
    }
}

fn store_requests(
    tx: &mut PositionTransaction<'_>,
    requests: Vec<Arc<Request>>,
    settings: &ClientSettings,
    round: &mut Round,
) -> Result<(), StoreError> {
    let collection = Collection::Displayed.name();
    let mut by_name = BTreeMap::<String, Vec<Arc<Request>>>::new();
    for request in requests {
        by_name.entry(name_of(&request.account)).or_default().push(request);
    }
    let keys = by_name.iter().flat_map(|(name, all)| all.iter().map(|request| (name.as_str(), request.chat.as_str())));
    let mut stored = tx.lock(collection, &keys.collect())?;

    let mut rows = Vec::new();
    let mut changed = BTreeSet::new();
    for (name, requests) in by_name {
        let Some(items) = stored.remove(&name) else {
            round.orphans.extend(requests);
            continue;
        };
        let mut before = AccountData::default();
        for (chat, payload) in items {
            before.apply(position(chat, payload));
        }
        let limit = max_data_bytes(&name, settings);
        let mut written = apply(before.clone(), &requests, limit);
        // The other items matter only to the limits, and to whether the node exists.
        if before.bytes() == 0 || written.after.bytes() > before.bytes() {
            load_sizes(tx, &name, &mut before)?;
            written = apply(before, &requests, limit);
        }
        for (id, payload) in written.changes.clone() {
            match payload {
                Some(payload) => {
                    rows.push(ItemRow { account: name.clone(), collection: collection.into(), id, payload });
                }
                None => tx.delete(&name, collection, &id)?,
            }
        }
        changed.extend((!written.changes.is_empty()).then_some(name));
        round.written.push(written);
    }
    tx.put(&rows)?;
    round.cursor.own = tx.announce(&changed)?;
    Ok(())
}

/// Handles the requests of one account in order. There must be at least one.
fn apply(before: AccountData, requests: &[Arc<Request>], limit: usize) -> Written {
    let mut after = before.clone();
    let mut responses = Vec::new();
    let mut changes = BTreeMap::new();
    for request in requests {
        let outcome = account::handle(&after, &request.iq, limit);
        responses.push((request.clone(), outcome.reply));
        for change in outcome.changes {
            changes.insert(change.id.clone(), change.payload.clone());
            after.apply(change);
        }
    }
    Written { account: requests[0].account.clone(), responses, before, after, changes }
}

fn position(chat: String, payload: Option<Vec<u8>>) -> Change {
    Change { collection: Collection::Displayed, id: chat, payload }
}
