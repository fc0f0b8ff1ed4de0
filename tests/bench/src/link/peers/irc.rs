//! Two linked ngIRCd servers. They compress their link with zlib by default.

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};
use warren_test_netns::ShapedLink;
use warren_testkit::peers::Child;
use warren_testkit::peers::child::Program;

use super::{Chat, Inbox, Network, Settings};
use crate::link::paired::{ACCOUNTS, HUB, SHIP};
use crate::link::users::CASTS;

const CLIENT_PORT: u16 = 6667;
const LINK_PORT: u16 = 6697;
const CHANNEL: &str = "#ops";
const START_TIMEOUT: Duration = Duration::from_mins(1);

pub(super) struct Irc {
    users: [Vec<User>; 2],
    _servers: Vec<Child>,
    network: Network,
}

struct User {
    output: mpsc::UnboundedSender<String>,
    inbox: Inbox,
}

impl Irc {
    pub async fn start(settings: Settings) -> Result<Self> {
        let network = Network::new()?;
        let mut servers = Vec::new();
        let mut users = [Vec::new(), Vec::new()];
        for site in [HUB, SHIP] {
            let mut server = start_server(&network, site, settings)?;
            let addr = SocketAddr::from((network.hosts[site].addr(), CLIENT_PORT));
            let deadline = Instant::now() + START_TIMEOUT;
            while TcpStream::connect(addr).await.is_err() {
                ensure!(server.is_alive() && Instant::now() < deadline, "ngIRCd has not started\n{}", server.report());
                sleep(Duration::from_millis(100)).await;
            }
            servers.push(server);
            for nick in &CASTS[site].nicks[..ACCOUNTS] {
                users[site].push(User::join(addr, nick).await?);
            }
        }
        // A message is lost unless the servers are linked.
        for site in [HUB, SHIP] {
            users[site][0].inbox.wait_for(CASTS[1 - site].nicks[ACCOUNTS - 1]).await?;
        }
        Ok(Self { users, _servers: servers, network })
    }
}

fn start_server(network: &Network, site: usize, settings: Settings) -> Result<Child> {
    let [name, peer] = [site, 1 - site].map(|site| CASTS[site].home);
    let pem = network.ca.issue(&[name])?;
    let dialling =
        if site == SHIP { format!("Host = {}\nPort = {LINK_PORT}\n", network.link.addr(HUB)) } else { String::new() };
    // With these timeouts, the TCP connection outlasts the outage.
    let limits =
        if settings == Settings::Tuned { "PingTimeout = 600\nPongTimeout = 600\nConnectRetry = 5\n" } else { "" };
    let config = format!(
        "[Global]\nName = {name}\nInfo = benchmark\nListen = 0.0.0.0\nPorts = {CLIENT_PORT}\nMotdPhrase = none\n\
         [Limits]\nMaxConnectionsIP = 0\nMaxNickLength = 20\nMaxPenaltyTime = 0\n{limits}\
         [Options]\nDNS = no\nIdent = no\nPAM = no\nIncludeDir =\n\
         [SSL]\nCertFile = {pem}\nKeyFile = {pem}\nPorts = {LINK_PORT}\n\
         [Server]\nName = {peer}\nMyPassword = link\nPeerPassword = link\nSSLConnect = yes\nSSLVerify = no\n{dialling}",
        pem = pem.display(),
    );
    let file = network.dir.path().join(format!("{name}.conf"));
    fs::write(&file, config)?;
    let args = vec!["--nodaemon".into(), "--config".into(), file.into()];
    let program = Program { name: "ngircd", packages: "ngircd", args, env: Vec::new(), logs: Vec::new() };
    Child::start(program.on(&network.hosts[site]))
}

impl User {
    async fn join(addr: SocketAddr, nick: &str) -> Result<Self> {
        let (output, queue) = mpsc::unbounded_channel();
        let (recorder, received) = watch::channel(String::new());
        tokio::spawn(run(TcpStream::connect(addr).await?, queue, recorder));
        let mut user = Self { output, inbox: Inbox(received) };
        user.output.send(format!("NICK {nick}\r\nUSER {nick} 0 * :{nick}\r\n"))?;
        user.inbox.wait_for(" 001 ").await?;
        user.output.send(format!("JOIN {CHANNEL}\r\n"))?;
        user.inbox.wait_for(" 366 ").await?;
        Ok(user)
    }
}

async fn run(
    socket: TcpStream,
    mut queue: mpsc::UnboundedReceiver<String>,
    recorder: watch::Sender<String>,
) -> Result<()> {
    let (reader, mut writer) = socket.into_split();
    let mut lines = BufReader::new(reader).lines();
    loop {
        tokio::select! {
            Some(text) = queue.recv() => writer.write_all(text.as_bytes()).await?,
            line = lines.next_line() => match line? {
                Some(line) if line.starts_with("PING ") => writer.write_all(format!("PONG {}\r\n", &line[5..]).as_bytes()).await?,
                Some(line) => recorder.send_modify(|all| all.push_str(&line)),
                None => return Ok(()),
            },
        }
    }
}

impl Chat for Irc {
    fn link(&self) -> &ShapedLink {
        &self.network.link
    }

    fn send(&mut self, site: usize, user: usize, text: &str) -> impl Future<Output = Result<String>> {
        let sent = self.users[site][user].output.send(format!("PRIVMSG {CHANNEL} :{text}\r\n"));
        std::future::ready(sent.map(|()| format!(":{text}")).map_err(Into::into))
    }

    async fn receive(&mut self, site: usize, key: &str) -> Result<()> {
        self.users[site][0].inbox.wait_for(key).await
    }
}
