//! The steps of a pairing.

use std::fmt::Display;

use super::Site;

impl Site {
    /// Pairs a running ship with a new code, which replaces any earlier one. The ship reaches this hub at `address`.
    /// `flags` are those of `peer invite`.
    pub async fn pair(&self, ship: &Self, address: impl Display, flags: &str) {
        let code = self.ok(&format!("peer invite {} {flags} --replace --address {address}", ship.domain)).await;
        ship.ok(&format!("peer join {code} --replace")).await;
    }

    /// The command line that invites a site to the room `ops`.
    pub fn invitation(&self, args: &str) -> String {
        format!("peer invite {args} --rooms ops --address {}", self.ports.s2s.addr())
    }

    pub async fn invite(&self, args: &str) -> String {
        self.ok(&self.invitation(args)).await
    }

    /// Joins the hub, and waits until the room is shared.
    pub async fn join(&self, args: &str) {
        self.ok(&format!("peer join {args}")).await;
        self.wait_until_shared().await;
    }

    /// Waits until this ship's room `ops`, and no other, has joined the hub's.
    pub async fn wait_until_shared(&self) {
        self.wait_for_finding("peer check hub", "✓ rooms: 1 joined (ops)").await;
    }

    /// Rotates the site key, and returns the new pin.
    pub async fn rotate_key(&self) -> String {
        self.ok("peer rotate-key").await.split([' ', '.']).find(|word| word.len() == 64).unwrap().to_owned()
    }

    /// Waits until the running node has stored this many of the hub's statements.
    pub async fn wait_for_statements(&self, count: u64) {
        let count_in = |line: &str| {
            let (_, rest) = line.split_once("stored statements about pairings")?.1.split_once("count")?;
            rest.split(|c: char| !c.is_ascii_digit()).find_map(|word| word.parse::<u64>().ok())
        };
        let has_all = async || self.node().log().lines().filter_map(count_in).sum::<u64>() >= count;
        crate::poll::eventually(&format!("{} has {count} statements", self.domain), has_all).await;
    }
}
