//! Identifies the people of a room, as release 0.6.0 does.

use std::collections::BTreeSet;

use hmac::{Hmac, KeyInit, Mac};
use serde::Serialize;
use sha2::Sha256;

use super::records::Id;

#[derive(Clone, Debug, Serialize)]
pub struct Person {
    pub id: Id,
    pub jid: String,
}

/// The user domains of a stored service's equal sites, including its own.
pub fn equal_domains(object: &str) -> Vec<String> {
    let object: serde_json::Value = serde_json::from_str(object).unwrap_or_default();
    let items = |path: &str| object.pointer(path).and_then(serde_json::Value::as_array).into_iter().flatten();
    let home = items("/Service/home_domains").filter_map(serde_json::Value::as_str);
    let others =
        items("/Service/equal_sites/sites").filter_map(|site| Some(site["domain"].as_str()?.split_once('.')?.1));
    home.chain(others).map(str::to_owned).collect()
}

pub struct People {
    key: Vec<u8>,
    room_domain: String,
    equal_domains: BTreeSet<String>,
}

impl People {
    pub fn new(room_secret: &[u8], room_domain: String, equal_domains: BTreeSet<String>) -> Self {
        Self { key: mac(room_secret, "occupant"), room_domain, equal_domains }
    }

    pub fn person(&self, address: &str) -> Person {
        let shared = address.split_once('@').filter(|(_, domain)| self.equal_domains.contains(*domain));
        let identity = shared.map_or_else(|| address.to_owned(), |(name, _)| format!("{name}@{}", self.room_domain));
        let digest = mac(&self.key, &format!("message\0{identity}\0push "));
        Person { id: Id::from_digest(&digest), jid: address.to_owned() }
    }
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    // HMAC accepts a key of any length.
    let mac = Hmac::<Sha256>::new_from_slice(key);
    mac.map_or_default(|mac| mac.chain_update(text).finalize().into_bytes().to_vec())
}
