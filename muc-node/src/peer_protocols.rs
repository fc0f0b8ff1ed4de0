//! Stores the protocol numbers of the peers, so that a backlog that waits for an upgrade survives a restart. `check`
//! reads them to name the peers that this build would cut off.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use warren_control::Registry;
use warren_model::{Flavour, FlavourHint};
use warren_room::protocol;
use warren_store::{Reader, StoreError};

use crate::admin::api::Context;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const ROOMS_PER_PAGE: usize = 1000;

type Numbers = BTreeMap<Box<str>, u32>;

/// Stores what this node learns.
pub(crate) async fn poll(context: Arc<Context>) {
    let mut stored = Numbers::new();
    let mut is_failing = false;
    loop {
        let result = update(&context, stored.clone()).await;
        if !is_failing && let Err(error) = &result {
            tracing::info!(%error, "cannot store the protocol numbers of the peers; retrying");
        }
        is_failing = result.is_err();
        stored = result.unwrap_or(stored);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn update(context: &Context, stored: Numbers) -> anyhow::Result<Numbers> {
    let current = context.on_loop(|driver| driver.node().site().protocols.clone()).await?;
    if current == stored {
        return Ok(current);
    }
    let mut store = context.store().accounts()?;
    let write = move || {
        store.write(|transaction| {
            let mut changed = stored.keys().chain(current.keys()).filter(|it| stored.get(*it) != current.get(*it));
            changed.try_for_each(|domain| transaction.set_peer_protocol(domain, current.get(domain).copied()))
        })?;
        anyhow::Ok(current)
    };
    spawn_blocking(write).await?
}

/// A warning for each Warren peer of the stored site whose last known number is not this build's.
pub(crate) fn upgrade_warnings(stored: &Registry, reader: &mut dyn Reader) -> Result<Vec<String>, StoreError> {
    let Some((_, service)) = stored.services().next() else { return Ok(Vec::new()) };
    let mut numbers = reader.peer_protocols()?;
    let declared = stored.peers().filter(|peer| matches!(peer.flavour, FlavourHint::Auto | FlavourHint::Warren));
    let equal = service.equal_sites.iter().flat_map(|equal| equal.others(&service.domain)).map(|site| &site.domain);
    let peers: Vec<_> = declared.map(|peer| &peer.domain).chain(equal).collect();
    // A build with the number 0 has stored no numbers.
    if peers.iter().any(|domain| !numbers.contains_key(*domain)) {
        for site in peered_warren_sites(&service.domain, reader)? {
            numbers.entry(site).or_insert(0);
        }
    }
    let own = protocol::NUMBER;
    let warning = |domain: &str| {
        let number = numbers.get(domain).filter(|number| **number != own)?;
        Some(format!(
            "this release cannot federate with {domain} until both sites use the same protocol: that site last used \
             {number}, and this release uses {own}. Upgrade both; they keep their messages meanwhile"
        ))
    };
    Ok(peers.into_iter().filter_map(|domain| warning(domain)).collect())
}

fn peered_warren_sites(domain: &str, reader: &mut dyn Reader) -> Result<BTreeSet<Box<str>>, StoreError> {
    let mut sites = BTreeSet::new();
    let mut after = None;
    loop {
        let rooms = reader.rooms(domain, after.as_ref(), ROOMS_PER_PAGE)?;
        let Some(last) = rooms.last() else { return Ok(sites) };
        after = Some(last.jid.clone());
        for room in rooms {
            let peerings = reader.peerings(room.id)?.into_iter().filter(|it| it.flavour == Flavour::Warren);
            sites.extend(peerings.map(|peering| Box::from(peering.peer.domain().as_str())));
        }
    }
}
