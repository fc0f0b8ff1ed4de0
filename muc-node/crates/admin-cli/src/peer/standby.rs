//! What `peer invite` and `peer join` check and say about a standby hub.

use anyhow::{bail, ensure};
use warren_admin::{DeclaredPeer, Site, StandbyPart};

use super::args::InviteArgs;
use super::code::Code;

const MAX_ADDRESSES: usize = 4;

fn find(site: &Site, part: StandbyPart) -> Option<&DeclaredPeer> {
    site.peers.iter().find(|peer| peer.standby == Some(part) && peer.domain != site.domain)
}

pub(super) fn ensure_may_invite(site: &Site, args: &InviteArgs) -> anyhow::Result<()> {
    if let Some(hub) = find(site, StandbyPart::Primary) {
        bail!(
            "this site is the standby of {}: run `peer invite` there, and copy the FederationPeer. If that hub is gone for \
             good, first run `peer revoke {}`",
            hub.domain,
            hub.name
        );
    }
    ensure!(args.standby.len() <= MAX_ADDRESSES, "name at most {MAX_ADDRESSES} addresses with --standby");
    ensure!(
        !args.standby.iter().any(|address| args.address.contains(address)),
        "--address names this hub, and --standby the new site: they must differ"
    );
    if let Some(other) = find(site, StandbyPart::Standby) {
        ensure!(
            args.standby.is_empty() || other.name == args.name,
            "{} is already the standby, and a hub has only one: revoke it, or delete its spec.standby",
            other.name
        );
    }
    Ok(())
}

/// A further line for the hub's administrator, or nothing.
pub(super) fn invitation_remark(site: &Site, code: &Code) -> String {
    if !code.standby.is_empty() {
        return "As the standby, it gets every room that you offer to any site, and may relay those sites' users too.\n".to_owned();
    }
    let standby = find(site, StandbyPart::Standby).filter(|standby| standby.domain != code.site);
    standby.map_or_default(|standby| format!("Copy this FederationPeer to the standby, {}.\n", standby.name))
}

/// Further lines for the administrator of the joining site, or nothing.
pub(super) fn join_remark(code: &Code, is_accepted: bool) -> String {
    if !is_accepted {
        return String::new();
    }
    if code.standby.is_empty() {
        return "\nIf the hub names a standby, this site uses it while the hub is away.".to_owned();
    }
    let addresses: Vec<_> = code.standby.iter().cloned().map(String::from).collect();
    format!(
        "\nThis site is the hub's standby, and can have no ships of its own. Two steps remain:\n\
         1. Open its S2S port to the ships at {} (Helm: service.networking.serviceType).\n\
         2. Declare the hub's FederationPeers here too: copy its files peer-*.yaml and run `reload`, or use Git.",
        addresses.join(", ")
    )
}
