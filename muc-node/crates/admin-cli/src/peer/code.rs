//! The pairing code: `warren1.PAYLOAD.CHECKSUM`, where the payload is JSON in URL-safe Base64.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use anyhow::{Context, ensure};
use clap::ValueEnum;
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use warren_pairing::{code_seed, pin, sha256};

use super::args::parse_domain;

const PREFIX: &str = "warren1.";
const CHECKSUM_CHARS: usize = 8;
const DEFAULT_PORT: u16 = 5269;

/// Everything that a new site needs in order to connect to its hub.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Code {
    /// The hub's room domain.
    pub hub: String,
    pub addresses: Vec<Address>,
    /// The pin of the hub's site key.
    pub key: String,
    pub secret: String,
    /// The hub enforces its own copy of this time and of the domains below.
    #[serde(with = "jiff::fmt::serde::timestamp::second::required")]
    pub expires: Timestamp,
    /// The new site's room domain.
    pub site: String,
    pub users: Vec<String>,
    /// `Normal` if `auto` is set.
    pub profile: Profile,
    /// Whether the link has the profile `Auto`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto: bool,
    pub user_rooms: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remote_owners: bool,
    /// If the new site is to be the hub's standby, the addresses at which the other sites reach it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standby: Vec<Address>,
}

/// The values of `FederationPeer.spec.profile`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub(super) enum Profile {
    Auto,
    Normal,
    Slow,
    #[serde(rename = "HF")]
    Hf,
}

impl Code {
    pub fn encode(&self) -> serde_json::Result<String> {
        let payload = BASE64URL_NOPAD.encode(&serde_json::to_vec(self)?);
        Ok(format!("{PREFIX}{payload}.{}", checksum(&payload)))
    }

    /// Finds the code in `text`, which may be a whole mail with quoted and wrapped lines. The checksum makes it safe to
    /// skip every character that no code has. An error never quotes the code.
    pub fn decode(text: &str) -> anyhow::Result<Self> {
        let text: String = text.chars().filter(|c| c.is_ascii_alphanumeric() || "-_.".contains(*c)).collect();
        // A phone or a word processor may have capitalised the first letter.
        let lower_case = text.to_ascii_lowercase();
        ensure!(
            lower_case.contains(PREFIX),
            "this is not a pairing code, which starts with \"{PREFIX}\": get one with `peer invite` at the hub"
        );
        let mut payloads: BTreeSet<&str> =
            lower_case.match_indices(PREFIX).filter_map(|(at, _)| intact_payload(&text[at + PREFIX.len()..])).collect();
        let payload =
            payloads.pop_first().context("the pairing code is incomplete or damaged: copy all of it again")?;
        ensure!(payloads.is_empty(), "the text has several pairing codes: pass only the one for this site");
        let json = BASE64URL_NOPAD.decode(payload.as_bytes()).unwrap_or_default();
        let code = serde_json::from_slice(&json).ok().filter(Self::is_well_formed);
        code.context("the pairing code is malformed: get a new one with `peer invite` at the hub")
    }

    fn is_well_formed(&self) -> bool {
        let is_pin = HEXLOWER.decode(self.key.as_bytes()).is_ok_and(|hash| hash.len() == 32);
        let is_secret = BASE64URL_NOPAD.decode(self.secret.as_bytes()).is_ok_and(|secret| secret.len() >= 16);
        is_pin && is_secret && parse_domain(&self.hub).is_ok() && !self.addresses.is_empty()
    }

    pub fn ensure_valid_at(&self, now: Timestamp) -> anyhow::Result<()> {
        ensure!(
            now < self.expires,
            "the pairing code expired at {}, and this machine's clock shows {now:.0}: get a new one with \
             `peer invite --replace` at the hub",
            self.expires
        );
        Ok(())
    }

    /// The value by which the hub recognises the secret.
    pub fn pin(&self) -> String {
        pin(&code_seed(&self.secret))
    }
}

/// The payload at the start of `text`, if its checksum follows it.
fn intact_payload(text: &str) -> Option<&str> {
    let (payload, rest) = text.split_once('.')?;
    rest.starts_with(&checksum(payload)).then_some(payload)
}

fn checksum(payload: &str) -> String {
    sha256(payload.as_bytes())[..CHECKSUM_CHARS].to_owned()
}

/// A host name or IP address, and a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Address {
    pub host: String,
    pub port: u16,
}

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const REMEDY: &str = "write an address such as hub.example.org, 192.0.2.1:5269 or [2001:db8::1]:5269";
        let address = if let Ok(socket) = text.parse::<SocketAddr>() {
            Self { host: socket.ip().to_string(), port: socket.port() }
        } else if let Ok(ip) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
            Self { host: ip.to_string(), port: DEFAULT_PORT }
        } else {
            let (host, port) = text.split_once(':').map_or((text, Ok(DEFAULT_PORT)), |(host, n)| (host, n.parse()));
            Self { host: parse_domain(host).map_err(|_| REMEDY)?, port: port.map_err(|_| REMEDY)? }
        };
        let is_unspecified = address.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        if address.port == 0 || is_unspecified { Err(REMEDY) } else { Ok(address) }
    }
}

impl TryFrom<String> for Address {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Address> for String {
    fn from(Address { host, port }: Address) -> Self {
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_survives_line_breaks_but_no_other_change() {
        let code = Code {
            hub: "rooms.hq.lit".to_owned(),
            addresses: vec!["2001:db8::1".parse().unwrap()],
            key: "ab".repeat(32),
            secret: "A".repeat(32),
            expires: Timestamp::UNIX_EPOCH,
            site: "rooms.ship.lit".to_owned(),
            users: vec!["ship.lit".to_owned()],
            profile: Profile::Hf,
            auto: false,
            user_rooms: true,
            remote_owners: true,
            standby: Vec::new(),
        };
        let text = code.encode().unwrap();
        for at in 0..text.len() {
            let (start, end) = text.split_at(at);
            assert!(Code::decode(&format!("{start}\r\n {end}")).is_ok_and(|decoded| decoded == code));
            assert!(Code::decode(start).is_err());
            assert!(Code::decode(&format!("{start}{}", &end[1..])).is_err());
        }
        assert!(Code::decode(&Code { key: "ab".to_owned(), ..code }.encode().unwrap()).is_err());
    }

    #[test]
    fn addresses_get_the_default_port() {
        let normalise = |text: &str| text.parse::<Address>().map(String::from).ok();
        for (text, expected) in [("Hub.lit", "hub.lit:5269"), ("[::1]", "[::1]:5269"), ("192.0.2.1:7", "192.0.2.1:7")] {
            assert_eq!(normalise(text).as_deref(), Some(expected));
        }
        for text in ["", "hub.lit:0", "hub.lit:70000", "https://hub.lit", "0.0.0.0", "a b"] {
            assert_eq!(normalise(text), None, "{text}");
        }
    }
}
