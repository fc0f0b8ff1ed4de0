//! The users whom one side of a peering refuses because of its `vouch` setting, which lists the users whom the other
//! side may relay.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};

/// What a peering's health needs to know about the room's occupants.
pub trait Roster {
    /// Whether `user` has joined through the peer `via`, or locally if that is `None`.
    fn has_user(&self, user: &Jid, via: Option<&BareJid>) -> bool;

    fn any_of_peer(&self, peer: &BareJid) -> bool;

    /// Whether there are local occupants, and all of their domains match.
    fn has_only_local_users_of(&self, matches: &dyn Fn(&str) -> bool) -> bool;
}

/// The maximum number of refused users to remember. One is enough to report the problem. The others keep it reported
/// after that user has left.
const MAX_USERS: usize = 8;
/// Beyond [`MAX_USERS`], the sample still takes the first user of each further domain, up to this size. A `vouch` that
/// is widened to any of those domains is then noticed.
const MAX_SAMPLE_SIZE: usize = 64;

/// A bounded sample of the refused users.
#[derive(Clone, Debug, Default)]
pub struct Unvouched(Vec<RefusedUser>);

#[derive(Clone, Debug)]
struct RefusedUser {
    user: Jid,
    domain: Arc<str>,
    /// The peer through which the user has joined, unless the user is local.
    via: Option<BareJid>,
    /// When the rooms started to exchange their occupants again. The record expires unless the user is refused again,
    /// which resets this to `None`.
    unconfirmed_since: Option<Duration>,
}

impl Unvouched {
    /// Records or confirms the refusal of `user`.
    pub fn insert(&mut self, user: &Jid, via: Option<&BareJid>) {
        let limit = if self.has_user_of(user.domain().as_str()) { MAX_USERS } else { MAX_SAMPLE_SIZE };
        if let Some(known) = self.0.iter_mut().find(|known| known.user == *user) {
            known.unconfirmed_since = None;
            known.via = via.cloned();
        } else if self.0.len() < limit {
            self.0.push(RefusedUser {
                user: user.clone(),
                domain: user.domain().as_str().into(),
                via: via.cloned(),
                unconfirmed_since: None,
            });
        }
    }

    /// Forgets the users who match `predicate`. Returns true if there were any.
    pub fn remove_if(&mut self, predicate: impl Fn(&Jid) -> bool) -> bool {
        let before = self.0.len();
        self.0.retain(|known| !predicate(&known.user));
        self.0.len() < before
    }

    /// Forgets the users who have left the room.
    pub(super) fn retain_present(&mut self, occupants: &dyn Roster) {
        self.0.retain(|known| occupants.has_user(&known.user, known.via.as_ref()));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The domain of the user who was refused first.
    pub(super) fn first_domain(&self) -> Option<&Arc<str>> {
        self.0.first().map(|known| &known.domain)
    }

    pub(super) fn has_user_of(&self, domain: &str) -> bool {
        self.0.iter().any(|known| *known.domain == *domain)
    }

    /// Makes each refusal expire unless it recurs. Expiry is needed because the protocol has no stanza that withdraws a
    /// refusal.
    pub(super) fn await_confirmation(&mut self, now: Duration) {
        for known in &mut self.0 {
            known.unconfirmed_since.get_or_insert(now);
        }
    }

    /// When the next refusal expires. A refusal expires `timeout` after [`Self::await_confirmation`], unless it recurs.
    pub(super) fn deadline(&self, timeout: Duration) -> Option<Duration> {
        self.0.iter().filter_map(|known| known.unconfirmed_since).min().map(|since| since + timeout)
    }

    pub(super) fn expire(&mut self, timeout: Duration, now: Duration) {
        self.0.retain(|known| known.unconfirmed_since.is_none_or(|since| now < since + timeout));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_domain_cannot_fill_the_bounded_sample() {
        let mut sample = Unvouched::default();
        let addresses = (0..100).map(|n| format!("u{n}@crowd.lit")).chain((0..100).map(|n| format!("u@d{n}.lit")));
        addresses.for_each(|address| sample.insert(&Jid::new(&address).unwrap(), None));
        assert!(sample.has_user_of("d0.lit"));
        assert_eq!(sample.0.len(), MAX_SAMPLE_SIZE);
    }
}
