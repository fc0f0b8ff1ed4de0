//! The saved form of a site's keys and pairings.

use std::borrow::Cow;
use std::num::NonZeroU32;

use data_encoding::BASE64URL_NOPAD;
use prost::Message;
use warren_model::Secret;

use crate::key::{pin, sha256};
use crate::trust::{MAX_SITE_KEYS, Record, Trust};

const PREFIX: &str = "warren-identity1.";
const CHECKSUM_CHARS: usize = 8;

/// Why an identity cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error("it contains no identity")]
    Missing,
    #[error("it contains several identities")]
    Ambiguous,
    #[error("the identity is damaged or incomplete")]
    Damaged,
    #[error("the identity belongs to {owner}, but this site is {site}")]
    Foreign { owner: String, site: String },
    #[error("this site is already paired with another key")]
    OtherKey,
}

#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
struct Encoded {
    #[prost(string, tag = "1")]
    domain: String,
    #[prost(bytes = "vec", repeated, tag = "2")]
    keys: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "3")]
    records: Vec<Record>,
}

/// A site's keys, and its pairings at the time of saving.
#[derive(Clone, Debug)]
pub struct Identity {
    domain: String,
    /// Newest first, and never empty.
    keys: Vec<Secret>,
    records: Vec<Record>,
}

impl Identity {
    /// Decodes a file for [`Self::parse`]. PowerShell's `>` writes UTF-16 with a byte order mark.
    pub fn file_text(bytes: &[u8]) -> Cow<'_, str> {
        encoding_rs::UTF_8.decode(bytes).0
    }

    /// Finds the identity of the site `domain` in a text, such as the manifest of a Secret.
    pub fn parse(text: &str, domain: &str) -> Result<Self, IdentityError> {
        let (_, rest) = text.split_once(PREFIX).ok_or(IdentityError::Missing)?;
        if rest.contains(PREFIX) {
            return Err(IdentityError::Ambiguous);
        }
        let identity = Self::decode(rest).ok_or(IdentityError::Damaged)?;
        if identity.domain != domain {
            return Err(IdentityError::Foreign { owner: identity.domain, site: domain.to_owned() });
        }
        Ok(identity)
    }

    fn decode(text: &str) -> Option<Self> {
        let (payload, rest) = text.split_once('.')?;
        rest.strip_prefix(&checksum(payload))?;
        let bytes = BASE64URL_NOPAD.decode(payload.as_bytes()).ok()?;
        let Encoded { domain, keys, records } = Encoded::decode(&*bytes).ok()?;
        let keys: Vec<_> = keys.into_iter().map(|seed| seed.try_into().ok().map(Secret)).collect::<Option<_>>()?;
        (!keys.is_empty()).then_some(Self { domain, keys, records })
    }

    /// The pin of the newest key.
    pub fn pin(&self) -> String {
        pin(&self.keys[0])
    }

    /// Whether this identity has the newest key of `earlier`, and so can replace it.
    pub fn continues(&self, earlier: &Self) -> bool {
        self.keys.contains(&earlier.keys[0])
    }
}

fn checksum(payload: &str) -> String {
    sha256(payload.as_bytes())[..CHECKSUM_CHARS].to_owned()
}

impl Trust {
    /// The site's identity, as one line of text.
    pub fn identity(&self) -> String {
        let keys = self.keys.iter().map(|seed| seed.0.to_vec()).collect();
        // A reconnection does not change the identity.
        let lasting = |record: &Record| Record { mark: 0, lost_marks: Vec::new(), ..record.clone() };
        let encoded =
            Encoded { domain: self.domain.clone(), keys, records: self.ledger.records.iter().map(lasting).collect() };
        let payload = BASE64URL_NOPAD.encode(&encoded.encode_to_vec());
        format!("{PREFIX}{payload}.{}", checksum(&payload))
    }

    /// Merges a saved identity. It undoes no revocation, and no rotation of a site that is in use. `rebuild` is random.
    pub fn restore(&mut self, identity: &Identity, rebuild: NonZeroU32) -> Result<(), IdentityError> {
        let is_in_use = self.ledger.records.iter().any(|record| record.has_connected);
        if !is_in_use || self.keys.first().is_none_or(|current| identity.keys.contains(current)) {
            if self.keys.first() != identity.keys.first() {
                self.ledger.rebuild = rebuild.get();
            }
            let displaced = self.keys.iter().filter(|seed| !identity.keys.contains(seed));
            self.keys = identity.keys.iter().chain(displaced).take(MAX_SITE_KEYS).cloned().collect();
            self.ledger.saved_key = identity.pin();
        } else if !self.keys.contains(&identity.keys[0]) {
            return Err(IdentityError::OtherKey);
        }
        // A declared code that the identity lacks is newer than it, and must end the pairings that it brings.
        for record in &mut self.ledger.records {
            record.was_declared = false;
        }
        for saved in &identity.records {
            let record = self.entry_by_id(&saved.statement.id);
            record.adopt(&saved.statement);
            record.was_declared = saved.was_declared;
            if record.domain.is_empty() {
                record.domain.clone_from(&saved.domain);
                record.is_hub = saved.is_hub;
            }
            if record.statement.pin() == saved.statement.pin() {
                if record.public_key.is_empty() {
                    record.public_key.clone_from(&saved.public_key);
                }
                for signed in &saved.kept {
                    record.keep(signed);
                }
            }
        }
        Ok(())
    }
}
