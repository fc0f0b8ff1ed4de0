//! Tests of the accounts on a real SQLite store. Several [`Node`]s can share the store, as the nodes of a cluster do.

mod data;
mod logins;
mod notifications;
mod phones;
mod positions;
mod references;

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use jid::FullJid;
use rsasl::prelude::{Mechname, SASLClient, SASLConfig};
use tempfile::TempDir;
use warren_gateway::{Login, SaslStep};
use warren_model::clock_guard::Reading;
use warren_model::{Group, Incarnation, Lane, OidcConfig, RoomId, Row, ScramCredentials, ServiceConfig};
use warren_store::conformance::rows;
use warren_store::{Backend, Options, Sqlite, Work};
use warren_xmpp::Stanza;
use warren_xmpp::error::SaslCondition;

use super::*;

const ISSUER: &str = "https://id.example.org";
const ROOM: &str = "ops@rooms.example.org";
const ROOM_ID: RoomId = RoomId(1);
const FROM: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const HOUR: Duration = Duration::from_hours(1);
const MECHANISMS: [&str; 3] = ["SCRAM-SHA-256", "SCRAM-SHA-1", "PLAIN"];

/// Records what the accounts do to the rest of the node.
#[derive(Default)]
struct Recorder {
    /// Stanzas and disconnections, as text.
    output: Mutex<Vec<String>>,
    groups: Mutex<Arc<Groups>>,
    request_delay: Mutex<Duration>,
    pushes: Mutex<Vec<Push>>,
    receipts: Mutex<Vec<(Push, Receipt)>>,
    reached: Mutex<Vec<(UnixMs, Vec<BareJid>)>>,
    reports: Mutex<Vec<PageReport>>,
    unknown_groups: Mutex<UnknownGroups>,
    checked_phones: Mutex<CheckedPhones>,
    /// What the equal sites have sent.
    received_phones: Mutex<Phones>,
    lacks_phones: AtomicBool,
}

impl Host for Recorder {
    fn send_to_session(&self, stanza: Bytes) {
        self.output.lock().unwrap().push(String::from_utf8(stanza.to_vec()).unwrap());
    }

    fn send_to_room(&self, stanza: Bytes) {
        self.output.lock().unwrap().push(format!("room: {}", String::from_utf8_lossy(&stanza)));
    }

    fn forward(&self, stanza: Stanza) {
        self.send_to_room(stanza.to_bytes());
    }

    fn count_dropped_notification(&self) {
        self.output.lock().unwrap().push("dropped a notification".to_owned());
    }

    fn push(&self, push: Push, receipt: Option<Receipt>) {
        self.receipts.lock().unwrap().extend(receipt.map(|receipt| (push.clone(), receipt)));
        self.pushes.lock().unwrap().push(push);
    }

    fn report_page_reached(&self, reached: PageReached) -> BoxFuture<'_, ()> {
        self.reached.lock().unwrap().push((reached.due, reached.users));
        Box::pin(async {})
    }

    fn report_page(&self, room: BareJid, report: PageReport) -> BoxFuture<'_, ()> {
        assert_eq!(room.as_str(), ROOM);
        self.reports.lock().unwrap().push(report);
        Box::pin(async {})
    }

    fn report_lost_topics(&self, _: BTreeSet<String>) {}

    fn report_unknown_groups(&self, groups: UnknownGroups) {
        *self.unknown_groups.lock().unwrap() = groups;
    }

    fn report_phones(&self, phones: CheckedPhones) {
        *self.checked_phones.lock().unwrap() = phones;
    }

    fn exchange_phones(&self, _: Phones, _: bool) -> BoxFuture<'_, PhoneNews> {
        let received = std::mem::take(&mut *self.received_phones.lock().unwrap());
        let is_current = !self.lacks_phones.load(Ordering::Relaxed);
        Box::pin(async move { PhoneNews { received, is_current } })
    }

    fn report_omitted_bookmarks(&self, _: Vec<BareJid>) {}

    fn report_request_delay(&self, delay: Duration) {
        *self.request_delay.lock().unwrap() = delay;
    }

    fn read_clock(&self) -> Reading {
        Reading::trusted(warren_os::clock::now())
    }

    fn disconnect(&self, account: &BareJid, credential: u64, reason: &str) {
        self.output.lock().unwrap().push(format!("disconnect {account} {credential}: {reason}"));
    }

    fn set_groups(&self, groups: Arc<Groups>) -> BoxFuture<'_, ()> {
        *self.groups.lock().unwrap() = groups;
        Box::pin(async {})
    }

    fn set_people(&self, _: Option<Names>) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn people(&self) -> BoxFuture<'_, Arc<People>> {
        Box::pin(async { Arc::default() })
    }

    fn set_blocklists(&self, _: Arc<Blocklists>) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

pub(crate) fn settings() -> ClientSettings {
    let clients = ClientsConfig {
        public_url: Some("https://chat.example.org".into()),
        oidc: Some(OidcConfig::new(ISSUER, "warren")),
        guests: Guests::Invited,
        limits: warren_model::ClientLimits { login_failures_per_minute: 1000, ..Default::default() },
        ..ClientsConfig::new("example.org")
    };
    let service = r#"{"domain": "rooms.example.org", "home_domains": ["example.org"], "component": null}"#;
    let service: ServiceConfig = serde_json::from_str(service).unwrap();
    ClientSettings { service, clients, rooms: warren_model::ClientRooms::default(), peers: [].into() }
}

struct Site {
    path: PathBuf,
    settings: watch::Sender<Option<Arc<ClientSettings>>>,
    store: Mutex<Sqlite>,
    lane: Lane,
    _dir: TempDir,
}

impl Database for Site {
    fn connect(&self) -> Result<AccountStore, StoreError> {
        Ok(AccountStore::sqlite(&self.path, Options::default()))
    }

    fn connect_files(&self) -> anyhow::Result<FileStore> {
        Ok(FileStore::sqlite(&self.path, Options::default()))
    }

    fn is_shared(&self) -> bool {
        false
    }
}

impl Site {
    fn new() -> Self {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("warren.db");
        let mut store = Sqlite::open(&path, Options::default()).unwrap();
        let lane = store.take_over(Incarnation(1), rows::NOW).unwrap().lane;
        let settings = watch::Sender::new(Some(Arc::new(settings())));
        let site = Self { path, settings, store: Mutex::new(store), lane, _dir: dir };
        site.create_room(ROOM_ID.0, ROOM);
        site
    }

    /// Writes to the store as a room does.
    fn commit(&self, work: Work) {
        self.store.lock().unwrap().commit(self.lane, &[work]).unwrap();
    }

    fn create_room(&self, id: u64, address: &str) {
        self.commit(rows::work(id, vec![Row::Room(rows::room(id, address))]));
    }

    fn configure(&self, change: impl FnOnce(&mut ClientSettings)) {
        let mut settings = ClientSettings::clone(self.settings.borrow().as_ref().unwrap());
        change(&mut settings);
        self.settings.send_replace(Some(Arc::new(settings)));
    }

    fn node(&self) -> Node {
        self.node_with(Recorder::default())
    }

    fn node_with(&self, host: Recorder) -> Node {
        let host = Arc::new(host);
        let (accounts, threads) = Accounts::start(self, self.settings.subscribe(), host.clone(), |_| async {}).unwrap();
        Node { accounts, host, _threads: threads }
    }
}

struct Node {
    accounts: Accounts,
    host: Arc<Recorder>,
    _threads: Threads,
}

impl Node {
    /// Logs in with the client of the `rsasl` library, which also verifies the server's signature.
    async fn log_in(&self, mechanism: &str, user: &str, password: &str) -> Result<Login, SaslCondition> {
        let config = SASLConfig::with_credentials(None, user.to_owned(), password.to_owned()).unwrap();
        let mut client =
            SASLClient::new(config).start_suggested(&[Mechname::parse(mechanism.as_bytes()).unwrap()]).unwrap();
        let (mut exchange, mut challenge) = (self.accounts.exchange(mechanism, FROM), None);
        loop {
            let mut message = Vec::new();
            client.step(challenge.as_deref(), &mut message).unwrap();
            match exchange.respond_to(Some(&message)).await {
                SaslStep::Challenge(next) => challenge = Some(next),
                SaslStep::Failure { condition, .. } => return Err(condition),
                SaslStep::Success { login, data } => {
                    assert!(mechanism == "PLAIN" || client.step(Some(&data), &mut Vec::new()).unwrap().is_finished());
                    return Ok(login);
                }
            }
        }
    }

    /// Logs in and binds a session.
    async fn connect(&self, user: &str, password: &str, resource: &str) -> (FullJid, Login) {
        let login = self.log_in("SCRAM-SHA-256", user, password).await.unwrap();
        let session = login.account.with_resource_str(resource).unwrap();
        self.accounts.session_bound(&session, &login);
        (session, login)
    }

    async fn add(&self, name: &str, groups: &[&str]) {
        self.accounts.add(name, hash("secret"), groups.iter().map(ToString::to_string).collect()).await.unwrap();
    }

    fn receive(&self, xml: &str) {
        self.accounts.receive(Stanza::parse(xml.as_bytes()).unwrap());
    }

    /// Waits for output that contains `text`, and removes it.
    async fn expect(&self, text: &str) -> String {
        eventually(text, || {
            let mut output = self.host.output.lock().unwrap();
            let at = output.iter().position(|line| line.contains(text))?;
            Some(output.remove(at))
        })
        .await
    }

    /// The output that no call to [`Self::expect`] has removed, after all queued work has finished.
    async fn remaining_output(&self) -> Vec<String> {
        self.accounts.flush().await;
        self.host.output.lock().unwrap().clone()
    }

    fn members(&self, group: &Group) -> Vec<String> {
        self.host.groups.lock().unwrap().members(group).iter().map(name_of).collect()
    }

    async fn await_members(&self, group: &Group, expected: &[&str]) {
        eventually("the group's members", || (self.members(group) == expected).then_some(())).await;
    }
}

async fn eventually<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    for _ in 0..3000 {
        if let Some(value) = probe() {
            return value;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("timed out waiting for {what}");
}

fn hash(password: &str) -> ScramCredentials {
    warren_crds::password::hash(password, &random::<16>().unwrap()).unwrap()
}

fn sre() -> Group {
    Group::Named("sre".into())
}

#[test]
fn full_store_is_not_reported_as_unreachable() {
    let text = |why: &str| Error::from(StoreError::Failed(why.to_owned())).to_string();
    assert!(text("PostgreSQL: could not extend file (53100)").contains("store is full"));
    assert!(text("connection closed").contains("cannot reach its database"));
}
