//! Connects the accounts to the client listeners and to the event loop.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use futures::future::BoxFuture;
use jid::{BareJid, FullJid};
use warren_accounts::{Accounts, CheckedPhones, Database, Exchange, Host, PhoneNews, Receipt, Threads, UnknownGroups};
use warren_gateway::{Login, Reachability, SaslStep};
use warren_model::clock_guard::Reading;
use warren_model::notification::{PageReached, PageReport};
use warren_model::people::{Names, People};
use warren_model::phone::Phones;
use warren_model::push::Push;
use warren_model::{Blocklists, Groups};
use warren_node::Input;
use warren_store::accounts::AccountStore;
use warren_store::files::FileStore;
use warren_store::{BulkSpace, StoreError};
use warren_web::PushSender;
use warren_xmpp::direct::{Delivery, Event, SessionAddress};
use warren_xmpp::{Kind, Stanza};

use crate::admin::api;
use crate::admin::health::Health;
use crate::c2s::{self, C2s, SaslExchange};
use crate::client_channel::{Hub, Port, Role, Sender};
use crate::control::Control;
use crate::store::StoreUrl;

/// Starts the accounts of a node, and lets the clients of `c2s` log in.
///
/// # Errors
/// If a thread cannot start.
pub(crate) fn start(
    store: &StoreUrl,
    hub: &Hub,
    c2s: &C2s,
    api: &api::Context,
    push: PushSender,
) -> anyhow::Result<(Accounts, Threads)> {
    let port = hub.attach(Role::Accounts).context("the event loop has stopped")?;
    let host = Arc::new(NodeHost {
        c2s: c2s.clone(),
        rooms: hub.sender(),
        control: api.control().clone(),
        health: api.health().clone(),
        push,
    });
    let database = MeasuredDatabase { url: store, space: api.health().store().bulk_space() };
    let (accounts, threads) = Accounts::start(&database, hub.settings(), host, |accounts| receive(accounts, port))?;
    c2s.set_accounts(Arc::new(accounts.clone()));
    Ok((accounts, threads))
}

/// Passes on the stanzas that rooms address to accounts.
async fn receive(accounts: Accounts, mut port: Port) {
    while let Some(batch) = port.recv().await {
        for delivery in batch.iter() {
            if let Delivery::Offline { stanza, .. } = delivery {
                match Stanza::parse(stanza) {
                    Ok(stanza) => accounts.receive(stanza),
                    Err(error) => tracing::warn!(%error, "cannot parse a stanza for an account"),
                }
            }
        }
    }
}

impl Database for StoreUrl {
    fn connect(&self) -> Result<AccountStore, StoreError> {
        self.accounts()
    }

    fn connect_files(&self) -> anyhow::Result<FileStore> {
        self.files()
    }

    fn is_shared(&self) -> bool {
        matches!(self, Self::Postgres(_))
    }
}

/// The database of a running node, which refuses uploads when it fills up.
struct MeasuredDatabase<'a> {
    url: &'a StoreUrl,
    space: BulkSpace,
}

impl Database for MeasuredDatabase<'_> {
    fn connect(&self) -> Result<AccountStore, StoreError> {
        self.url.connect()
    }

    fn connect_files(&self) -> anyhow::Result<FileStore> {
        Ok(self.url.connect_files()?.within(self.space.clone()))
    }

    fn is_shared(&self) -> bool {
        self.url.is_shared()
    }
}

struct NodeHost {
    c2s: C2s,
    rooms: Sender,
    control: Control,
    health: Arc<Health>,
    push: PushSender,
}

impl NodeHost {
    fn submit(&self, input: Input) -> BoxFuture<'_, ()> {
        Box::pin(async { self.control.run(|driver| driver.submit(input)).await.unwrap_or_default() })
    }
}

impl Host for NodeHost {
    fn send_to_session(&self, stanza: Bytes) {
        self.c2s.send(stanza);
    }

    fn send_to_room(&self, stanza: Bytes) {
        match Stanza::parse(&stanza) {
            Ok(stanza) => self.rooms.send(Event::Reply(stanza)),
            Err(error) => tracing::warn!(%error, "cannot send an account's response to a room"),
        }
    }

    fn forward(&self, stanza: Stanza) {
        let session = stanza.head.from.as_ref().and_then(|from| SessionAddress::parse(from.as_str().as_bytes()));
        // The session may have ended meanwhile. Its join must then be dropped, but not its last message.
        self.rooms.send(match session {
            Some(SessionAddress { connection, .. }) if stanza.head.kind() == Kind::Presence => {
                Event::Stanza { connection, stanza }
            }
            _ => Event::Reply(stanza),
        });
    }

    fn count_dropped_notification(&self) {
        self.push.count_dropped();
    }

    fn push(&self, push: Push, receipt: Option<Receipt>) {
        self.push.enqueue(push, receipt);
    }

    fn report_page_reached(&self, reached: PageReached) -> BoxFuture<'_, ()> {
        self.submit(Input::PageReached(reached))
    }

    fn report_page(&self, room: BareJid, report: PageReport) -> BoxFuture<'_, ()> {
        self.submit(Input::Paged(room, report))
    }

    fn read_clock(&self) -> Reading {
        self.health.clock().read()
    }

    fn disconnect(&self, account: &BareJid, credential: u64, reason: &str) {
        self.c2s.disconnect(account, Some(credential), reason);
    }

    fn report_omitted_bookmarks(&self, rooms: Vec<BareJid>) {
        self.health.observations().web().set_omitted_bookmarks(rooms);
    }

    fn report_lost_topics(&self, names: BTreeSet<String>) {
        self.health.observations().web().set_lost_topics(names);
    }

    fn report_unknown_groups(&self, groups: UnknownGroups) {
        self.health.observations().people().set_unknown_groups(groups);
    }

    fn report_phones(&self, phones: CheckedPhones) {
        self.health.observations().people().set_phones(phones);
    }

    fn exchange_phones(&self, phones: Phones, is_complete: bool) -> BoxFuture<'_, PhoneNews> {
        Box::pin(async move {
            let news = self.control.run(move |driver| {
                driver.submit(Input::StoredPhones { phones, is_complete });
                PhoneNews { received: driver.node().phones_to_store(), is_current: driver.node().has_current_phones() }
            });
            news.await.unwrap_or_default()
        })
    }

    fn report_request_delay(&self, delay: Duration) {
        self.health.observations().web().set_account_delay(delay);
    }

    fn set_groups(&self, groups: Arc<Groups>) -> BoxFuture<'_, ()> {
        // This fails only after the event loop has exited.
        Box::pin(async { self.control.set_groups(groups).await.unwrap_or_default() })
    }

    fn set_people(&self, names: Option<Names>) -> BoxFuture<'_, ()> {
        self.submit(Input::Accounts(names))
    }

    fn people(&self) -> BoxFuture<'_, Arc<People>> {
        Box::pin(async { self.control.run(|driver| driver.node().site().people.clone()).await.unwrap_or_default() })
    }

    fn set_blocklists(&self, lists: Arc<Blocklists>) -> BoxFuture<'_, ()> {
        self.c2s.set_blocklists(&lists);
        Box::pin(async { self.control.set_blocklists(lists).await.unwrap_or_default() })
    }
}

impl c2s::Accounts for Accounts {
    fn mechanisms(&self, secure: bool) -> Vec<&'static str> {
        Self::mechanisms(self, secure)
    }

    fn start(&self, mechanism: &str, from: IpAddr) -> Box<dyn SaslExchange> {
        Box::new(self.exchange(mechanism, from))
    }

    fn bound(&self, session: &FullJid, login: &Login) {
        self.session_bound(session, login);
    }

    fn set_reachability(&self, account: &BareJid, reachability: Reachability) {
        Self::set_reachability(self, account, reachability);
    }

    fn subscribed(&self, session: &FullJid, nodes: &[&str]) {
        self.send_last_published(session, nodes);
    }

    fn request(&self, stanza: Stanza) {
        Self::request(self, stanza);
    }

    fn undeliverable(&self, message: Stanza) {
        self.receive(message);
    }

    fn stamp_presence(&self, presence: &mut Stanza) {
        Self::stamp_presence(self, presence);
    }
}

impl SaslExchange for Exchange {
    fn step(&mut self, data: Option<Vec<u8>>) -> BoxFuture<'_, SaslStep> {
        Box::pin(async move { self.respond_to(data.as_deref()).await })
    }
}
