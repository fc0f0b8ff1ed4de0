//! The people whom a room would miss: those of a group that nobody has, and those whose login no site checks.

use std::collections::BTreeSet;
use std::sync::Mutex;

use warren_accounts::{CheckedPhones, UnknownGroups};

use super::lock;
use super::problems::{Finding, Reason};

/// The number of people, rooms or groups that one list names.
const MAX_NAMES: usize = 20;
const GROUP_REMEDY: &str = "Correct the name in the room's spec.groups, in the letter case of the login provider. If it \
                            is right, ask a member to log in.";
const PHONE_REMEDY: &str = "Ask each person to log in once, on any equal site. For somebody who has left, run `account \
                            disable`.";

/// What the accounts have last observed.
#[derive(Debug, Default)]
pub(crate) struct PeopleObservations {
    unknown_groups: Mutex<UnknownGroups>,
    phones: Mutex<CheckedPhones>,
}

impl PeopleObservations {
    pub fn set_unknown_groups(&self, groups: UnknownGroups) {
        *lock(&self.unknown_groups) = groups;
    }

    pub fn set_phones(&self, phones: CheckedPhones) {
        *lock(&self.phones) = phones;
    }

    /// `findings` must have the problems of the peers.
    pub(super) fn diagnose(&self, findings: &mut Vec<Finding>) {
        for (name, group) in lock(&self.unknown_groups).iter().take(MAX_NAMES) {
            let rooms = list(group.rooms.iter().map(|room| room.as_str()));
            let similar = list(group.similar.iter().map(String::as_str));
            let hint =
                if similar.is_empty() { similar } else { format!("; accounts have {similar}, in other letter case") };
            let message = format!("no account of this site is in the group {name}, which {rooms} names{hint}");
            findings.push(Finding::warning(Reason::UnknownGroup, name, message, GROUP_REMEDY));
        }

        let phones = lock(&self.phones);
        let lost_sites = findings.iter().filter(|finding| finding.reason == Reason::PeerUnreachable);
        let of_lost_sites = lost_sites.filter_map(|finding| phones.late.get(&finding.subject)).flatten();
        let unconfirmed: BTreeSet<_> = of_lost_sites.chain(&phones.unconfirmed).map(String::as_str).collect();
        if !unconfirmed.is_empty() {
            let message = format!(
                "no reachable site can check the company login of {}, so pages end seven days after the last check",
                list(unconfirmed.into_iter())
            );
            findings.push(Finding::warning(Reason::PhoneUnconfirmed, "logins", message, PHONE_REMEDY));
        }
        if !phones.expired.is_empty() {
            let names = list(phones.expired.iter().map(String::as_str));
            let message = format!("ntfy no longer pages {names}, because the company login has ended");
            findings.push(Finding::warning(Reason::PhoneUnconfirmed, "ended logins", message, PHONE_REMEDY));
        }
    }
}

fn list<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let named: Vec<_> = names.by_ref().take(MAX_NAMES).collect();
    format!("{}{}", named.join(", "), if names.next().is_some() { " and others" } else { "" })
}
