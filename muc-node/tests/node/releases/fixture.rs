//! Loads test fixtures into a database. Each fixture under `tests/releases` is a dump of the stores that an earlier
//! release wrote.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use warren_store::{Options, Postgres, PostgresOptions, Reader, Sqlite};
use warren_test_postgres::Server;
use warren_testkit::acceptor::Acceptor;

use super::listeners::Listeners;
use crate::common::{CommandOutput, ComponentSite, NodeProcess, Serve, run};

/// The component secret in all recorded manifests.
const SECRET: &str = "s3cret-component";

/// Keeps the sessions, links and invitations of a fixture valid, however old the fixture is.
const RENEW: &str = include_str!("../../../../tests/releases/renew.sql");

/// The stores of two federated sites, as an earlier release left them. `tests/releases/README.md` describes the files.
pub struct Fixture {
    /// The fixture's directory below `tests/releases`, in the form `COMMIT/NAME`, such as `83d0614/sqlite-basic`.
    pub name: String,
    pub expected: Value,
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/releases")
}

/// The directories called `kind` of the selected releases, in the form `COMMIT/KIND`. At least one must exist.
pub fn directories(kind: &str, is_selected: impl Fn(&str) -> bool) -> Vec<String> {
    let releases = fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> =
        releases.filter(|release| is_selected(release)).map(|release| format!("{release}/{kind}")).collect();
    names.retain(|name| root().join(name).is_dir());
    assert!(!names.is_empty(), "no selected release has the fixture {kind}");
    names
}

/// Whether the stores of the fixture `name` have the last release's schema, which read-only commands open without a
/// migration. Its predecessor has the same one on SQLite.
pub fn has_last_schema(name: &str) -> bool {
    name.starts_with("1f3afb71/") || name.starts_with("0bb0108a/") && name.contains("sqlite")
}

/// Whether a release is 0ec4aad4 or a later one.
pub fn is_since_0ec4aad4(release: &str) -> bool {
    !["83d0614", "18bf57b", "e68484c4", "f0494a09"].contains(&release)
}

impl Fixture {
    pub fn named(name: &str) -> Self {
        let expected = fs::read_to_string(root().join(name).join("expect.json")).unwrap();
        Self { name: name.to_owned(), expected: serde_json::from_str(&expected).unwrap() }
    }

    /// The fixtures of the selected releases for `database`, which is `sqlite` or `postgres`.
    pub fn all(database: &str, is_selected: impl Fn(&str) -> bool) -> Vec<Self> {
        let subdirectories = |dir: &Path| -> Vec<String> {
            let entries = fs::read_dir(dir).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_dir());
            entries.map(|entry| entry.file_name().into_string().unwrap()).collect()
        };
        let mut all = Vec::new();
        for release in subdirectories(&root()).into_iter().filter(|release| is_selected(release)) {
            let mut names = subdirectories(&root().join(&release));
            names.retain(|name| name.starts_with(database));
            assert!(!names.is_empty(), "release {release} has no {database} fixture");
            all.extend(names.iter().map(|name| Self::named(&format!("{release}/{name}"))));
        }
        assert!(!all.is_empty(), "no selected release has fixtures");
        all
    }

    /// Whether release 83d0614 was the last to run on these stores. If so, the manifests must state that release's
    /// defaults.
    pub fn has_legacy_defaults(&self) -> bool {
        self.name.starts_with("83d0614/")
    }

    /// Each room's address, and its log entries as the earlier release printed them.
    pub fn logs(&self) -> impl Iterator<Item = (&str, &[Value])> {
        let logs = self.expected["log"].as_object().unwrap();
        logs.iter().map(|(room, log)| (room.as_str(), log.as_array().unwrap().as_slice()))
    }

    /// The ids of the notices in a room's recorded log.
    pub fn notices(&self, room: &str) -> Vec<&Value> {
        let log = self.expected["log"][room].as_array().unwrap();
        log.iter().filter(|entry| entry["kind"] == "notice").map(|entry| &entry["id"]).collect()
    }

    /// Loads one site into a new database.
    pub async fn restore(&self, site_name: &str) -> Restored {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let port = acceptor.addr().unwrap().port();
        let read = |extension| fs::read_to_string(root().join(&self.name).join(site_name).with_extension(extension));
        let site = ComponentSite::for_acceptor(&acceptor);
        let mut manifests = with_port(&read("yaml").unwrap(), " port: ", port);
        let mut dump = with_port(&read("sql").unwrap(), "\"port\":", port);
        let mut listeners = None;
        if site_name == "wonderland" && self.expected.get("direct").is_some() {
            let login = &self.expected["direct"]["company login"];
            let listeners = listeners.insert(Listeners::new(login["keys"].clone()).await);
            if let Some(recorded) = login["issuer"].as_str() {
                manifests = manifests.replace(recorded, &listeners.issuer);
                dump = dump.replace(recorded, &listeners.issuer);
            }
            if !self.name.contains("/sqlite") {
                dump.push_str("RESET search_path;\n");
            }
            dump.push_str(RENEW);
        }
        let recorded_manifests = manifests.clone();
        if self.has_legacy_defaults() {
            manifests = state_legacy_defaults(&manifests);
        }
        manifests = open_to_other_domains(&manifests);
        site.write_manifest("site.yaml", &manifests);
        let url = load_dump(&self.name, &dump, &site.store_path());
        Restored { acceptor, site, manifests, recorded_manifests, url, listeners }
    }
}

/// The changelog's upgrade step for a store of release 83d0614.
fn state_legacy_defaults(manifests: &str) -> String {
    manifests
        .replace("  homeDomains:", "  archive: {enabled: false}\n  roomCreation: Nobody\n  homeDomains:")
        .replace("  vouch:", "  remoteModeration: Ignore\n  vouch:")
        .replace("sync: WhenOccupied, ", "")
        .replace("federation: {", "federation: {remoteMembers: TrustPeer, ")
}

/// The upgrade step for a site with its own accounts that also serves the users of other servers.
fn open_to_other_domains(manifests: &str) -> String {
    if manifests.contains("openTo") {
        return manifests.to_owned();
    }
    manifests
        .replace("\n  clients:\n", "\n  clients:\n    openTo: ['*']\n")
        .replace("\n  clients: {", "\n  clients: {openTo: ['*'], ")
}

/// Loads a dump of the fixture `name` into a new database, and returns its URL. A SQLite store is created at `path`.
pub fn load_dump(name: &str, dump: &str, path: &Path) -> String {
    if name.contains("sqlite") {
        let db = rusqlite::Connection::open(path).unwrap();
        // Disable foreign keys, because the dump lists its tables alphabetically, so child rows can precede their
        // parents.
        db.execute_batch(&format!("PRAGMA foreign_keys = OFF; {dump}")).unwrap();
        return format!("sqlite:{}", path.display());
    }
    let server = Server::shared();
    let url = server.database_url().unwrap();
    let (_, database) = url.split('?').next().unwrap().rsplit_once('/').unwrap();
    let file = path.with_extension("sql");
    fs::write(&file, dump).unwrap();
    server.sql(database, &format!("\\i {}", file.display())).unwrap();
    url
}

/// The entry of `log` at the position of `recorded`, or null if it is lost. Returns `None` for a join or a leave that has
/// expired, as those of a fixture do a week after its recording.
pub fn find_entry<'a>(log: &'a [Value], recorded: &Value) -> Option<&'a Value> {
    let found = log.iter().find(|entry| entry["seq"] == recorded["seq"]);
    let is_visit = recorded["kind"] == "join" || recorded["kind"] == "leave";
    let at: jiff::Timestamp = recorded["at"].as_str().unwrap().parse().unwrap();
    let is_old = jiff::Timestamp::now().duration_since(at).as_hours() >= 7 * 24;
    found.or((!is_visit || !is_old).then_some(&Value::Null))
}

/// Replaces the number after `key`, so that the node connects only to the test's own listener.
fn with_port(text: &str, key: &str, port: u16) -> String {
    let (before, after) = text.split_once(key).expect("the XMPP server's port");
    format!("{before}{key}{port}{}", after.trim_start_matches(|c: char| c.is_ascii_digit()))
}

/// One site's store and manifests, and the listener that its node connects to.
pub struct Restored {
    pub acceptor: Acceptor,
    pub site: ComponentSite,
    /// The manifests after the upgrade steps.
    pub manifests: String,
    /// The manifests as the release ran with them.
    pub recorded_manifests: String,
    pub url: String,
    /// `None` if the site serves no direct clients.
    pub listeners: Option<Listeners>,
}

impl Restored {
    /// The command line of a node that serves the stored configuration, without manifests.
    pub fn stored(&self) -> Serve {
        Serve::new(&self.url).member("node-0").args(self.listeners.iter().flat_map(Listeners::flags))
    }

    /// Starts this build with the release's manifests.
    pub fn serve(&self) -> NodeProcess {
        self.stored().path("manifests", self.site.manifests()).spawn()
    }

    /// Opens the store, which migrates it.
    pub fn migrate(&self) -> Box<dyn Reader> {
        match self.url.strip_prefix("sqlite:") {
            Some(path) => Box::new(Sqlite::open(path, Options::default()).unwrap()),
            None => Box::new(Postgres::open(&self.url, PostgresOptions::default()).unwrap()),
        }
    }

    /// Runs a command on the store and requires it to succeed.
    pub async fn command(&self, args: &[&str]) -> CommandOutput {
        let output = run(&[args, &["--store", &self.url]].concat(), self.site.dir.path()).await;
        assert_eq!(output.code, 0, "{args:?}: {}", output.err);
        output
    }

    pub async fn log(&self, room: &str) -> Vec<Value> {
        let output = self.command(&["log", room, "--format", "json"]).await;
        output.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}
