//! The names of a fleet's sites, and their lists of people (`docs/internals/protocol-people.md`).

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The longest display name of a person or a site.
pub const MAX_NAME_CHARS: usize = 64;
/// Added to the text of each person in [`Bucket::size`], so that a limit also bounds the memory for short names.
const PERSON_OVERHEAD_BYTES: usize = 32;

/// The lists that each peer has sent, by the peer's room domain. They may include sites for which it cannot vouch.
pub type PeerLists = BTreeMap<Box<str>, Lists>;
/// Lists by the room domain of their site.
pub type Lists = BTreeMap<Box<str>, List>;

/// Shortens a display name, and removes the characters that XML forbids or that break or reorder the text around it.
pub fn clean_name(name: &str) -> String {
    let is_refused = |c: char| {
        c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
    };
    name.chars().filter(|c| !is_refused(*c)).take(MAX_NAME_CHARS).collect::<String>().trim().to_owned()
}

/// The first four bytes of the SHA-256 hash of `parts`, each followed by a zero byte.
pub fn checksum(parts: &[&str]) -> u32 {
    let hash = parts.iter().fold(Sha256::new(), |hash, part| hash.chain_update(part).chain_update([0])).finalize();
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}

/// The people whose user names hash to one value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bucket {
    sum: u32,
    size: usize,
    people: BTreeMap<Box<str>, Box<str>>,
}

impl Bucket {
    /// The wrapping sum of the people's checksums.
    pub fn sum(&self) -> u32 {
        self.sum
    }

    /// The bytes that count towards the limits.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Each user name with its display name.
    pub fn people(&self) -> impl Iterator<Item = (&str, &str)> {
        self.people.iter().map(|(user, name)| (&**user, &**name))
    }
}

/// The display names of one site's people, by user name. A display name may be empty. Clones share unchanged buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names(Arc<BTreeMap<u8, Arc<Bucket>>>);

impl Names {
    fn index(user: &str) -> u8 {
        checksum(&[user]).to_be_bytes()[0]
    }

    /// The display name of a listed user.
    pub fn get(&self, user: &str) -> Option<&str> {
        self.bucket(Self::index(user))?.people.get(user).map(|name| &**name)
    }

    /// Adds or renames a user.
    pub fn insert(&mut self, user: &str, name: &str) {
        if self.get(user) == Some(name) {
            return;
        }
        self.remove(user);
        let bucket = Arc::make_mut(Arc::make_mut(&mut self.0).entry(Self::index(user)).or_default());
        bucket.people.insert(user.into(), name.into());
        bucket.sum = bucket.sum.wrapping_add(checksum(&[user, name]));
        bucket.size += user.len() + name.len() + PERSON_OVERHEAD_BYTES;
    }

    /// Removes a user, if listed.
    pub fn remove(&mut self, user: &str) {
        let Some(name) = self.get(user).map(str::to_owned) else { return };
        let index = Self::index(user);
        let bucket = Arc::make_mut(Arc::make_mut(&mut self.0).entry(index).or_default());
        bucket.people.remove(user);
        bucket.sum = bucket.sum.wrapping_sub(checksum(&[user, &name]));
        bucket.size -= user.len() + name.len() + PERSON_OVERHEAD_BYTES;
        if bucket.people.is_empty() {
            self.clear_bucket(index);
        }
    }

    /// Removes the people of one bucket.
    pub fn clear_bucket(&mut self, index: u8) {
        Arc::make_mut(&mut self.0).remove(&index);
    }

    /// A bucket, unless it is empty.
    pub fn bucket(&self, index: u8) -> Option<&Bucket> {
        self.0.get(&index).map(|bucket| &**bucket)
    }

    /// The buckets that are not empty.
    pub fn buckets(&self) -> impl Iterator<Item = &Bucket> {
        self.0.values().map(|bucket| &**bucket)
    }

    /// Each user name with its display name, in the order of the buckets.
    pub fn people(&self) -> impl Iterator<Item = (&str, &str)> {
        self.buckets().flat_map(Bucket::people)
    }
}

impl<T: AsRef<str>> FromIterator<(T, T)> for Names {
    fn from_iter<I: IntoIterator<Item = (T, T)>>(people: I) -> Self {
        let mut names = Self::default();
        for (user, name) in people {
            names.insert(user.as_ref(), name.as_ref());
        }
        names
    }
}

/// How many of a site's people a list has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Coverage {
    /// The people are not shared.
    #[default]
    None,
    /// A transfer is in progress.
    Partial,
    /// All enabled accounts except guests.
    All,
}

impl Coverage {
    /// The name in the protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Partial => "partial",
            Self::All => "all",
        }
    }
}

/// The description of a site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The domain of the site's people.
    pub users: Box<str>,
    /// The site's display name.
    pub name: Option<Box<str>>,
    /// How many of the people the list has.
    pub coverage: Coverage,
    /// The number of links that the list has crossed.
    pub hops: u8,
    /// Orders the copies of one list. The first receiver raises it with each change, to at least its Unix time in seconds.
    #[serde(default)]
    pub version: u32,
}

impl Header {
    /// The checksum. It omits the version, so that a rebuilt hub need not send unchanged lists again.
    pub fn sum(&self) -> u32 {
        let name = self.name.as_deref().unwrap_or_default();
        checksum(&[&self.users, name, self.coverage.as_str(), &self.hops.to_string()])
    }
}

/// A site and its people.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// The site.
    pub header: Header,
    /// Its people.
    pub names: Names,
}

impl List {
    /// The wrapping sum of the checksums of the header and the people.
    pub fn sum(&self) -> u32 {
        self.names.buckets().map(Bucket::sum).fold(self.header.sum(), u32::wrapping_add)
    }

    /// Keeps only the description of the site.
    pub fn remove_people(&mut self) {
        self.header.coverage = Coverage::None;
        self.names = Names::default();
    }
}

/// The result of looking up an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup<'a> {
    /// The account exists, and has this display name, which may be empty.
    Found(&'a str),
    /// The latest complete list of the address's site lacks it.
    Missing,
    /// There is no complete list for the address's domain.
    Unknown,
}

/// This site and the other sites of its fleet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct People {
    /// At most one list for each user domain.
    pub sites: Lists,
}

impl People {
    /// The list for a user domain.
    pub fn list_of(&self, users: &str) -> Option<&List> {
        self.sites.values().find(|list| *list.header.users == *users)
    }

    /// The display name of the site with this room domain or user domain, or else the domain itself.
    pub fn site_name<'a>(&'a self, domain: &'a str) -> &'a str {
        let list = self.sites.get(domain).or_else(|| self.list_of(domain));
        list.and_then(|list| list.header.name.as_deref()).unwrap_or(domain)
    }

    /// Looks up an account of any site. Guests are never listed.
    pub fn person(&self, account: &BareJid) -> Lookup<'_> {
        let Some(list) = self.list_of(account.domain().as_str()) else { return Lookup::Unknown };
        match account.node().and_then(|user| list.names.get(user.as_str())) {
            Some(name) => Lookup::Found(name),
            None if list.header.coverage == Coverage::All => Lookup::Missing,
            None => Lookup::Unknown,
        }
    }
}
