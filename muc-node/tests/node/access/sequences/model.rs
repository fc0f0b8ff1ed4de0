//! Draws the steps of a sequence, and knows who is a member after them.

use std::collections::BTreeSet;

use warren_testkit::site::HUB;

/// Has a local account, and becomes a member by invitation.
pub const INVITED: &str = "ann";
/// Becomes a member through the room's manifest.
pub const LISTED: &str = "max";
/// Becomes a member through a group in the accounts Secret.
pub const GROUPED: &str = "sam";
const NAMES: [&str; 3] = [INVITED, LISTED, GROUPED];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    Paired,
    Equal,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Person {
    pub site: usize,
    pub name: &'static str,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Invite(Person),
    /// A kick, while the person is in the room.
    Remove(Person),
    Ban(Person),
    /// The account is deleted, and a newcomer gets its name.
    Replace(Person),
    /// Adds the person to the manifest, or takes them out.
    ChangeManifest(Person),
    /// Adds the person to the group, or takes them out.
    ChangeSecret(Person),
}

pub struct Model {
    pub topology: Topology,
    site_count: usize,
    /// A site that declares its side of the room without any restriction, and so must get nothing.
    pub open_site: Option<usize>,
    granted: BTreeSet<Person>,
    banned: BTreeSet<Person>,
    pub is_destroyed: bool,
}

impl Model {
    pub fn new(topology: Topology, site_count: usize, rng: &mut fastrand::Rng) -> Self {
        let open_site = (rng.u8(..4) == 0).then(|| rng.usize(HUB + 1..site_count));
        Self { topology, site_count, open_site, granted: BTreeSet::new(), banned: BTreeSet::new(), is_destroyed: false }
    }

    pub fn people(&self) -> impl Iterator<Item = Person> + use<> {
        (0..self.site_count).flat_map(|site| NAMES.map(|name| Person { site, name }))
    }

    pub fn private_sites(&self) -> Vec<usize> {
        (0..self.site_count).filter(|site| Some(*site) != self.open_site).collect()
    }

    /// The site that keeps the list of members for the people of `site`.
    pub fn authority(&self, site: usize) -> usize {
        if self.topology == Topology::Paired { HUB } else { site }
    }

    pub fn is_granted(&self, person: Person) -> bool {
        self.granted.contains(&person)
    }

    pub fn is_member(&self, person: Person) -> bool {
        !self.is_destroyed && self.is_granted(person) && !self.banned.contains(&person)
    }

    /// Draws a step that is possible now, and applies it.
    pub fn advance(&mut self, rng: &mut fastrand::Rng) -> Step {
        loop {
            let site = rng.choice(self.private_sites()).unwrap();
            let [invited, listed, grouped] = NAMES.map(|name| Person { site, name });
            let step = match rng.u8(..12) {
                0..=3 if !self.is_granted(invited) && !self.banned.contains(&invited) => Step::Invite(invited),
                4..=5 if self.is_member(invited) => Step::Remove(invited),
                6..=7 if self.is_granted(invited) => Step::Replace(invited),
                // A new entry in the manifest is a later decision than a ban, and replaces it.
                8..=9 if !self.banned.contains(&listed) => Step::ChangeManifest(listed),
                10 if self.authority(site) == site => Step::ChangeSecret(grouped),
                11 => Step::Ban(rng.choice([invited, listed, grouped]).unwrap()),
                _ => continue,
            };
            self.apply(step);
            return step;
        }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Invite(person) => _ = self.granted.insert(person),
            Step::Remove(person) | Step::Replace(person) => _ = self.granted.remove(&person),
            Step::ChangeManifest(person) | Step::ChangeSecret(person) => {
                if !self.granted.remove(&person) {
                    self.granted.insert(person);
                }
            }
            // Accounts of one name on equal sites are one person.
            Step::Ban(person) if self.topology == Topology::Equal => {
                let accounts = self.people().filter(|other| other.name == person.name);
                self.banned.extend(accounts);
            }
            Step::Ban(person) => _ = self.banned.insert(person),
        }
    }
}
