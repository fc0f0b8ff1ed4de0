//! One site of `muc-node dev`: its addresses, its manifests and its arguments for `serve`.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use clap::{Args, Command, FromArgMatches};
use data_encoding::HEXLOWER;
use rcgen::{CertificateParams, KeyPair, PublicKeyData};
use sha2::{Digest, Sha256};
use warren_web::DemoAccount;

use super::DevArgs;
use super::link::Link;
use crate::cmd::serve::ServeArgs;

/// The localpart of the room that every user enters.
pub(super) const ROOM: &str = "lobby";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
pub(super) const PASSWORD: &str = "warren-demo";
const FIRST_ACCOUNTS: &[DemoAccount] = &[
    DemoAccount { name: "alice", password: PASSWORD, is_admin: true },
    DemoAccount { name: "carol", password: PASSWORD, is_admin: false },
];
const SECOND_ACCOUNTS: &[DemoAccount] = &[
    DemoAccount { name: "bob", password: PASSWORD, is_admin: true },
    DemoAccount { name: "dave", password: PASSWORD, is_admin: false },
];

pub(super) struct DevSite {
    domain: String,
    room_domain: String,
    http: SocketAddr,
    xmpp: SocketAddr,
    federation: Option<Federation>,
}

/// A site's part in a pair of sites.
struct Federation {
    s2s: SocketAddr,
    identity: Identity,
    peer_domain: String,
    peer_s2s: SocketAddr,
    peer_pin: String,
    joins_peer: bool,
}

/// A self-signed certificate for the compact link, which needs TLS.
struct Identity {
    /// The certificate and its private key.
    pem: String,
    pin: String,
}

impl Identity {
    fn generate(domain: &str) -> anyhow::Result<Self> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = CertificateParams::new([domain.to_owned()])?.self_signed(&key)?;
        let pin = HEXLOWER.encode(&Sha256::digest(key.subject_public_key_info()));
        Ok(Self { pem: certificate.pem() + &key.serialize_pem(), pin })
    }
}

impl DevSite {
    /// Chooses the addresses of the sites, and checks that they are free.
    pub fn plan(args: &DevArgs, link: &Link) -> anyhow::Result<Vec<Self>> {
        // The listeners stay open until all addresses are known, so that no address is used twice.
        let mut listeners = Vec::new();
        let mut reserve = |port: u16, flag: &str| {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| match error.kind() {
                io::ErrorKind::AddrInUse => {
                    anyhow!("port {port} is in use: stop the program that uses it, or choose another port with {flag}")
                }
                _ => anyhow!("cannot listen on port {port} ({error}): choose another port with {flag}"),
            })?;
            let addr = listener.local_addr()?;
            listeners.push(listener);
            anyhow::Ok(addr)
        };
        let mut site = |domain: String, offset: u16| {
            let shifted = |port| if port == 0 { 0 } else { port + offset };
            anyhow::Ok(Self {
                room_domain: args.room_domain.clone().unwrap_or_else(|| format!("rooms.{domain}")),
                domain,
                http: reserve(shifted(args.http_port), "--http-port")?,
                xmpp: reserve(shifted(args.xmpp_port), "--xmpp-port")?,
                federation: None,
            })
        };
        if !args.two_sites {
            ensure!(args.room_domain.as_ref() != Some(&args.domain), "--room-domain must differ from --domain");
            return Ok(vec![site(args.domain.clone(), 0)?]);
        }
        let (mut hq, mut ship) = (site(format!("hq.{}", args.domain), 0)?, site(format!("ship.{}", args.domain), 1)?);
        let (hq_s2s, ship_s2s) = (reserve(0, "--two-sites")?, reserve(0, "--two-sites")?);
        let hq_identity = Identity::generate(&hq.room_domain)?;
        let ship_identity = Identity::generate(&ship.room_domain)?;
        let hq_pin = hq_identity.pin.clone();
        hq.federation = Some(Federation {
            s2s: hq_s2s,
            identity: hq_identity,
            peer_domain: ship.domain.clone(),
            peer_s2s: link.route_to(ship_s2s)?,
            peer_pin: ship_identity.pin.clone(),
            joins_peer: false,
        });
        ship.federation = Some(Federation {
            s2s: ship_s2s,
            identity: ship_identity,
            peer_domain: hq.domain.clone(),
            peer_s2s: link.route_to(hq_s2s)?,
            peer_pin: hq_pin,
            joins_peer: true,
        });
        Ok(vec![hq, ship])
    }

    pub fn domain(&self) -> &str {
        &self.domain
    }

    pub fn url(&self) -> String {
        format!("http://localhost:{}", self.http.port())
    }

    fn is_second(&self) -> bool {
        self.federation.as_ref().is_some_and(|federation| federation.joins_peer)
    }

    pub fn accounts(&self) -> &'static [DemoAccount] {
        if self.is_second() { SECOND_ACCOUNTS } else { FIRST_ACCOUNTS }
    }

    pub fn xmpp_addr(&self) -> SocketAddr {
        self.xmpp
    }

    pub fn room(&self) -> String {
        format!("{ROOM}@{}", self.room_domain)
    }

    /// Whether the site accepts XMPP connections, and its health check passes.
    pub fn is_ready(&self) -> bool {
        let probe = || {
            TcpStream::connect(self.xmpp)?;
            let mut socket = TcpStream::connect(self.http)?;
            socket.set_read_timeout(Some(PROBE_TIMEOUT))?;
            socket.write_all(b"GET /healthz HTTP/1.0\r\n\r\n")?;
            let mut response = String::new();
            socket.read_to_string(&mut response)?;
            io::Result::Ok(response.split(' ').nth(1) == Some("200"))
        };
        probe().unwrap_or(false)
    }

    /// Writes the manifests into a subdirectory of `data`, and returns the arguments that serve them.
    pub fn prepare(&self, data: &Path, web_client: Option<&Path>) -> anyhow::Result<ServeArgs> {
        let directory = data.join(&self.domain);
        let manifests = directory.join("warren.yaml");
        fs::create_dir_all(&directory)
            .and_then(|()| fs::write(&manifests, self.manifests()))
            .with_context(|| format!("cannot write {}", manifests.display()))?;

        let mut flags = vec![
            format!("--manifests={}", manifests.display()),
            format!("--store=sqlite:{}", directory.join("rooms.db").display()),
            "--admin=off".to_owned(),
            format!("--http={}", self.http),
            format!("--c2s={}", self.xmpp),
        ];
        flags.extend(web_client.map(|directory| format!("--web-client={}", directory.display())));
        if let Some(federation) = &self.federation {
            let path = directory.join("s2s.pem");
            let file = fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(&path);
            file.and_then(|mut file| file.write_all(federation.identity.pem.as_bytes()))
                .with_context(|| format!("cannot write {}", path.display()))?;
            flags.extend(["cert", "key", "ca"].map(|flag| format!("--s2s-{flag}={}", path.display())));
            flags.extend([format!("--s2s={}", federation.s2s), "--reconnect-max=1s".to_owned()]);
        }
        // Variables that are meant for `serve` must not open a listener or select a database here.
        let command = ServeArgs::augment_args(Command::new("serve")).no_binary_name(true).mut_args(|arg| arg.env(None));
        let mut args = ServeArgs::from_arg_matches(&command.try_get_matches_from(flags)?)?;
        args.web.demo_accounts = self.accounts();
        Ok(args)
    }

    fn manifests(&self) -> String {
        let (Self { domain, room_domain, .. }, url) = (self, self.url());
        let (transport, room_federation, peer) = match &self.federation {
            None => ("", "", String::new()),
            Some(federation) => {
                (TRANSPORT, if federation.joins_peer { UPLINK } else { DOWNLINK }, federation.manifest())
            }
        };
        let name = if self.is_second() { "RV Aurora" } else { "Head office" };
        let line = |DemoAccount { name, password, is_admin }: &DemoAccount| {
            format!("{name}{}:{password}", if *is_admin { "(admins)" } else { "" })
        };
        let accounts = self.accounts().iter().map(line).collect::<Vec<_>>().join("\n");
        format!(
            "# `muc-node dev` writes this file at every start.
apiVersion: warren.chat/v1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: {room_domain:?}
  homeDomains: [{domain:?}]
  displayName: {name}
  roomCreation: Anybody
  files: {{enabled: true, guestUploads: true}}
  clients:
    domain: {domain:?}
    publicUrl: {url}
    requireTls: false
    guests: Open
    listAccounts: true
    notifications: {{webPush: true}}
    adminGroup: admins
    accountsSecretRef: {{name: accounts, key: accounts}}
{transport}---
apiVersion: v1
kind: Secret
metadata: {{name: accounts}}
stringData: {{accounts: {accounts:?}}}
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {{name: {ROOM}}}
spec:
  serviceRef: {{name: chat}}
  title: Lobby
  bookmark: true
  config: {{anonymity: NonAnonymous}}
  affiliations: {{entries: [{{jid: {domain:?}, affiliation: Member}}]}}
{room_federation}{peer}"
        )
    }
}

/// The endpoint of the peer is exempt from `deniedNetworks`, so the site can connect to nothing else.
const TRANSPORT: &str = "  transport:
    s2s:
      deniedNetworks: [0.0.0.0/0, \"::/0\"]
";

const DOWNLINK: &str = "  federation:
    jidExposure: Real
";

const UPLINK: &str = "  federation:
    jidExposure: Real
    uplink:
      mode: PrimaryPrimary
      candidates: [{peer: other}]
";

impl Federation {
    fn manifest(&self) -> String {
        let (domain, port) = (&self.peer_domain, self.peer_s2s.port());
        let pin = &self.peer_pin;
        let role = if self.joins_peer { "subscribe" } else { "offersRooms" };
        format!(
            "---
apiVersion: warren.chat/v1
kind: FederationPeer
metadata: {{name: other}}
spec:
  domain: \"rooms.{domain}\"
  flavour: Warren
  sharesArchive: true
  sharesPeople: true
  sharesUserRooms: true
  sharesPublicRooms: true
  remoteOwners: true
  {role}: true
  vouch: {{domains: [{domain:?}]}}
  rooms: {{localparts: [{ROOM}]}}
  endpoints: [{{host: 127.0.0.1, port: {port}, directTls: true}}]
  auth: {{pinnedSha256: [{pin:?}]}}
  profile: Auto
  timers: {{ackTimeout: 10s, retry: 5s}}
"
        )
    }
}
