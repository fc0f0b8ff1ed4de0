//! Starts the compared servers, and connects users to their rooms.

use std::fmt;
use std::net::SocketAddr;

use anyhow::{Context, Result};
use tokio::task::spawn_blocking;
use warren_test_postgres::Durability;
use warren_testkit::direct::{Connector, DOMAIN, DirectConfig, DirectNode, PASSWORD, SERVICE, Socket};
use warren_testkit::peers::user::has_status;
use warren_testkit::peers::{Ca, Dns, Ejabberd, Prosody, RunDir};

use super::irc::Ngircd;

/// The number of accounts. Further users are further sessions of these accounts.
const ACCOUNTS: u32 = 500;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Product {
    Warren,
    Prosody,
    Ejabberd,
    Ngircd,
}

impl Product {
    pub const ALL: [Self; 4] = [Self::Warren, Self::Prosody, Self::Ejabberd, Self::Ngircd];

    /// The stanza or command that sends `text` to a room.
    pub fn message(self, room: u32, id: u32, text: &str) -> String {
        match self {
            Self::Ngircd => format!("PRIVMSG #room{room} :{text}\r\n"),
            _ => format!("<message to='{}' type='groupchat' id='m{id}'><body>{text}</body></message>", room_jid(room)),
        }
    }

    /// The number of deliveries of one message in a room of `size` users. IRC does not reflect it to its sender.
    pub fn recipients(self, size: u32) -> u32 {
        if self == Self::Ngircd { size - 1 } else { size }
    }
}

impl fmt::Display for Product {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Warren => "Warren",
            Self::Prosody => "Prosody",
            Self::Ejabberd => "ejabberd",
            Self::Ngircd => "ngIRCd",
        })
    }
}

/// A running server. It is killed when this value is dropped.
pub struct Server {
    pub product: Product,
    pub pid: u32,
    process: Process,
}

enum Process {
    Warren(Box<DirectNode>),
    Cluster { nodes: Vec<DirectNode>, _database: Box<warren_test_postgres::Server> },
    Xmpp { connector: Connector, _server: Box<dyn Send> },
    Irc(Box<Ngircd>),
}

impl Server {
    pub async fn start(product: Product) -> Result<Self> {
        let (pid, process) = match product {
            Product::Warren => return Ok(Self::of_node(start_node().await?)),
            Product::Prosody | Product::Ejabberd => start_xmpp_server(product).await?,
            Product::Ngircd => {
                let server = Ngircd::start().await?;
                (server.pid(), Process::Irc(Box::new(server)))
            }
        };
        Ok(Self { product, pid: pid.with_context(|| format!("{product} has exited"))?, process })
    }

    pub fn of_node(node: DirectNode) -> Self {
        let pid = node.pid();
        Self { product: Product::Warren, pid, process: Process::Warren(Box::new(node)) }
    }

    /// Starts a PostgreSQL server and `size` nodes, which get the users in round-robin order. `pid` is the first node's.
    pub async fn start_cluster(config: DirectConfig, size: usize) -> Result<Self> {
        let database = spawn_blocking(|| warren_test_postgres::Server::start(Durability::Disk)).await??;
        let url = database.database_url()?;
        let mut nodes = Vec::new();
        for number in 0..size {
            let config = DirectConfig { applies_manifests: number == 0, ..config.clone() };
            nodes.push(config.shared_store(&url, &format!("node-{number}"), "6s").start().await?);
        }
        let pid = nodes[0].pid();
        Ok(Self { product: Product::Warren, pid, process: Process::Cluster { nodes, _database: Box::new(database) } })
    }

    /// The node, if this server is Warren.
    pub fn node(&self) -> Option<&DirectNode> {
        if let Process::Warren(node) = &self.process { Some(node) } else { None }
    }

    /// Logs a user in, and joins or creates a room.
    pub async fn join(&self, user: u32, room: u32) -> Result<Box<dyn Socket>> {
        let connector = match &self.process {
            Process::Warren(node) => node.connector()?,
            Process::Cluster { nodes, .. } => nodes[user as usize % nodes.len()].connector()?,
            Process::Xmpp { connector, .. } => connector.clone(),
            Process::Irc(server) => return server.join(user, room).await,
        };
        let mut client = connector.connect().await?;
        client.authenticate(&account(user), PASSWORD).await?;
        client.bind(&user.to_string()).await?;
        let room = room_jid(room);
        if has_status(&client.join(&room, &format!("nick{user}")).await?, "201") {
            let form = "<x xmlns='jabber:x:data' type='submit'/>";
            let unlock = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
            client.iq("set", Some(&room), &unlock).await?;
        }
        Ok(client.into_socket())
    }
}

pub fn account(user: u32) -> String {
    format!("user{}", user % ACCOUNTS)
}

pub fn room_jid(room: u32) -> String {
    format!("room{room}@{SERVICE}")
}

pub async fn start_node() -> Result<DirectNode> {
    node_config().start().await
}

/// A node on SQLite. Only its rate and connection limits differ from the defaults.
pub fn node_config() -> DirectConfig {
    let rates = "limits: {messagesPerSecond: 100000, stanzasPerSecond: 100000, bytesPerSecond: 100000000, \
                 sentBytesPerSecond: 100000000}";
    let connections = "limits: {maxSessionsPerAccount: 100, inputBytesPerSecond: 10000000, \
                       maxUnauthenticated: 20000, maxUnauthenticatedPerAddress: 20000}";
    let config = DirectConfig { accounts: (0..ACCOUNTS).map(account).collect(), ..DirectConfig::default() };
    config.service(rates).clients(connections).clients("loginTimeout: 2m")
}

/// Starts Prosody or ejabberd with rooms that archive their messages.
async fn start_xmpp_server(product: Product) -> Result<(Option<u32>, Process)> {
    let (dir, dns) = (RunDir::new()?, Dns::start().await?);
    let ca = Ca::new(&dir.path().join("ca"))?;
    let certificate = ca.issue(&[DOMAIN, SERVICE])?;
    let jids = (0..ACCOUNTS).map(|user| format!("{}@{DOMAIN}", account(user)));
    let (pid, addr, server): (_, SocketAddr, Box<dyn Send>) = if product == Product::Prosody {
        let config = Prosody::config(dir.path(), dns.addr()).host(DOMAIN).muc(SERVICE).tls(&ca);
        let mut server = jids.fold(config, |config, jid| config.account(&jid, PASSWORD)).start().await?;
        (server.child().pid(), server.c2s(), Box::new(server))
    } else {
        let rooms =
            format!("{{host: {SERVICE}, max_users: 1000, default_room_options: {{max_users: 1000, mam: true}}}}");
        let config = Ejabberd::config(dir.path(), dns.addr()).host(DOMAIN).tls(&ca, vec![certificate]);
        let config = config.module("mod_muc", &rooms).module("mod_mam", "{}");
        let mut server = jids.fold(config, |config, jid| config.account(&jid, PASSWORD)).start().await?;
        (server.child().pid(), server.c2s(), Box::new(server))
    };
    let connector = Connector::starttls(addr, DOMAIN, ca.pem())?;
    Ok((pid, Process::Xmpp { connector, _server: Box::new((server, dns, dir)) }))
}
