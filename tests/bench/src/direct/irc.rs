//! Runs Debian's ngIRCd on loopback, with TLS and without flood penalties.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use warren_testkit::direct::{Connector, DOMAIN, Socket};
use warren_testkit::peers::child::Program;
use warren_testkit::peers::{Ca, Child, Port, RunDir};

const SERVER_TIMEOUT: Duration = Duration::from_secs(30);
const RPL_WELCOME: &str = "001";
const RPL_ENDOFNAMES: &str = "366";

pub struct Ngircd {
    child: Child,
    connector: Connector,
    _ports: [Port; 2],
    _dir: RunDir,
}

impl Ngircd {
    pub async fn start() -> Result<Self> {
        let (dir, plain, tls) = (RunDir::new()?, Port::reserve()?, Port::reserve()?);
        let ca = Ca::new(&dir.path().join("ca"))?;
        let pem = ca.issue_server_only(&[DOMAIN])?;
        let config = format!(
            "[Global]\nName = irc.{DOMAIN}\nInfo = benchmark\nListen = 127.0.0.1\nPorts = {plain}\nMotdPhrase = none\n\
             [Limits]\nMaxConnectionsIP = 0\nMaxPenaltyTime = 0\nPingTimeout = 3600\n\
             [Options]\nDNS = no\nIdent = no\nPAM = no\nIncludeDir =\n\
             [SSL]\nCertFile = {pem}\nKeyFile = {pem}\nPorts = {tls}\n",
            plain = plain.number(),
            tls = tls.number(),
            pem = pem.display(),
        );
        let file = dir.path().join("ngircd.conf");
        std::fs::write(&file, config)?;
        let args = vec!["--nodaemon".into(), "--config".into(), file.into()];
        let mut child = Child::start(Program { name: "ngircd", packages: "ngircd", args, env: vec![], logs: vec![] })?;
        let until = Instant::now() + SERVER_TIMEOUT;
        while TcpStream::connect(tls.addr()).await.is_err() {
            ensure!(child.is_alive() && Instant::now() < until, "ngIRCd has not started\n{}", child.report());
            sleep(Duration::from_millis(20)).await;
        }
        let connector = Connector::direct_tls(tls.addr(), DOMAIN, ca.pem())?;
        Ok(Self { child, connector, _ports: [plain, tls], _dir: dir })
    }

    pub fn pid(&self) -> Option<u32> {
        self.child.pid()
    }

    /// Registers a user and joins a channel.
    pub async fn join(&self, user: u32, room: u32) -> Result<Box<dyn Socket>> {
        let mut socket = BufReader::new(self.connector.socket().await?);
        request(&mut socket, &format!("NICK nick{user}\r\nUSER user{user} 0 * :user\r\n"), RPL_WELCOME).await?;
        request(&mut socket, &format!("JOIN #room{room}\r\n"), RPL_ENDOFNAMES).await?;
        Ok(socket.into_inner())
    }
}

/// Sends commands, and reads until the numeric reply `reply`.
async fn request(socket: &mut BufReader<Box<dyn Socket>>, commands: &str, reply: &str) -> Result<()> {
    socket.write_all(commands.as_bytes()).await?;
    socket.flush().await?;
    let mut line = String::new();
    while line.split(' ').nth(1) != Some(reply) {
        line.clear();
        let read = timeout(SERVER_TIMEOUT, socket.read_line(&mut line)).await;
        ensure!(read.with_context(|| format!("no reply to {commands:?}"))?? > 0, "ngIRCd has closed the connection");
    }
    Ok(())
}
