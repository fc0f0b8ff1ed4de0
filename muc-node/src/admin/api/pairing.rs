//! The calls that describe the site for `peer invite` and `peer join`, and that manage its keys and pairings.

use std::time::Duration;

use warren_admin::{DeclaredPeer, Error, ErrorKind, Outcome, Reply, Site};
use warren_model::{Address, BodySummary, Pairing, Secret, Transport, Vouch};
use warren_node::Node;
use warren_pairing::{Identity, IdentityError, Standing, Trust};

use super::{Context, Sink};
use crate::admin::status::standby;
use crate::link::s2s::pairing::stored;
use crate::{clock, entropy};

/// How long `peer revoke` waits for the standby. The link notices the revocation within 2 s.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(8);
const CONFIRMATION_POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn site(context: &Context, out: &Sink) -> Result<(), Error> {
    let mut site = context.on_loop(|driver| describe(driver.node())).await?;
    site.manifests = context.manifests().map(|path| path.display().to_string());
    if site.obstacle.is_none() {
        let trust = update(context, |trust| trust.clone()).await?;
        site.key = trust.pin();
        site.rebuild_id = trust.rebuild_id();
        site.is_identity_saved = trust.ledger.saved_key == site.key;
        site.paired_sites = trust.paired_sites().into_iter().map(str::to_owned).collect();
    }
    out.send(Reply::Site(site)).await;
    Ok(())
}

/// The part of a [`Site`] that the configuration determines.
pub(super) fn describe(node: &Node) -> Site {
    let mut site = Site { domain: node.domain().to_owned(), ..Site::default() };
    site.user_domains = node.site().home_domains.iter().map(ToString::to_string).collect();
    for object in node.registry().objects() {
        match &object.body {
            BodySummary::Service(service) => {
                site.namespace.clone_from(&object.name.namespace);
                if !matches!(service.transport, Transport::S2s(_)) {
                    let obstacle = "pairing needs S2S mode: set `transport: {s2s: {}}` in the MucService \
                                    (Helm value: pairing.enabled=true)";
                    site.obstacle = Some(obstacle.to_owned());
                }
            }
            BodySummary::Peer(peer) => site.peers.push(DeclaredPeer {
                name: object.name.name.clone(),
                domain: peer.domain.to_string(),
                user_domains: match &peer.vouch {
                    Vouch::Domains(domains) => domains.iter().map(ToString::to_string).collect(),
                    Vouch::Any => Vec::new(),
                },
                code: peer.streams.pairing.as_ref().map(|pairing| pairing.code.to_string()),
                is_hub: peer.streams.pairing.as_ref().is_some_and(Pairing::is_hub),
                standby: standby::part(peer),
            }),
            BodySummary::Room { shareability, .. } => {
                if let Address::Room(room) = &object.address
                    && shareability.lacks_jid_exposure()
                {
                    site.rooms_without_jid_exposure.extend(room.node().map(ToString::to_string));
                }
            }
        }
    }
    site
}

pub(super) async fn rotate_key(context: &Context, out: &Sink) -> Result<(), Error> {
    let site = context.on_loop(|driver| driver.node().site().clone()).await?;
    let seed = Secret(entropy::bytes().map_err(unavailable)?);
    let rotate = move |trust: &mut Trust| {
        trust.rotate(seed.clone());
        trust.clone()
    };
    let trust = update(context, rotate).await?;
    for (domain, peer) in &site.peers {
        if let Some(hub) = peer.standby_of() {
            out.send(Reply::Note(format!(
                "The standby {domain} accepts the old key until {hub} has passed on the new one. Once this site has \
                 reconnected, `status` on the hub reports StandbyNotReady for as long as that is pending."
            )))
            .await;
        } else if peer.is_primary() {
            out.send(Reply::Note(format!("Each ship accepts the old key until {domain} has passed on the new one.")))
                .await;
        }
        if let Some(pairing) = &peer.streams.pairing
            && !trust.stands_by()
            && trust.standing(domain, pairing, clock::wall()) == Standing::Awaited
        {
            out.send(Reply::Note(format!(
                "warning: {domain} has not connected since the rebuild, and only the old key has vouched for it: see \
                 \"A site that the rebuilt hub refuses\" in docs/site-loss.md"
            )))
            .await;
        }
    }
    let message = format!(
        "The site key is now {}. \
         Connected sites learn it within seconds, and the others when they next connect. \
         Run `peer save-identity FILE` now: an earlier identity or backup lacks this key.",
        trust.pin()
    );
    out.send(Reply::Outcome(Outcome { changed: true, message, ..Outcome::default() })).await;
    Ok(())
}

pub(super) async fn revoke(context: &Context, domain: String, out: &Sink) -> Result<(), Error> {
    let site = domain.clone();
    if !update(context, move |trust| trust.revoke(&site)).await? {
        let message = format!("{domain} is not paired with this site: the command `peers` lists the sites");
        return Err(Error::new(ErrorKind::NotFound, message));
    }
    if let Some(note) = await_standby(context).await? {
        out.send(Reply::Note(note)).await;
    }
    let message = format!("The pairing with {domain} has ended.");
    out.send(Reply::Outcome(Outcome { changed: true, message, ..Outcome::default() })).await;
    Ok(())
}

/// Says whether a revocation applies on both the hub and its standby.
async fn await_standby(context: &Context) -> Result<Option<String>, Error> {
    let deadline = tokio::time::Instant::now() + CONFIRMATION_TIMEOUT;
    loop {
        let trust = update(context, |trust| trust.clone()).await?;
        return Ok(Some(match trust.standby_confirmation() {
            _ if trust.stands_by() => "warning: this site is a standby: run `peer revoke` on the hub too".to_owned(),
            None => return Ok(None),
            Some((standby, true)) => format!("The standby {standby} has confirmed the revocation."),
            Some((standby, false)) if tokio::time::Instant::now() >= deadline => format!(
                "warning: the standby {standby} has not confirmed the revocation, and may accept the site until it does. \
                 `status` reports that as StandbyNotReady. To be sure now, run `peer revoke` there too"
            ),
            Some(_) => {
                tokio::time::sleep(CONFIRMATION_POLL_INTERVAL).await;
                continue;
            }
        }));
    }
}

pub(super) async fn save_identity(context: &Context, out: &Sink) -> Result<(), Error> {
    let identity = update(context, |trust| trust.identity()).await?;
    out.send(Reply::Secret(warren_admin::Secret(identity))).await;
    Ok(())
}

pub(super) async fn record_identity(context: &Context, key: String) -> Result<(), Error> {
    update(context, move |trust| trust.ledger.saved_key.clone_from(&key)).await
}

pub(super) async fn restore_identity(context: &Context, text: &str, out: &Sink) -> Result<(), Error> {
    let refused = |error: IdentityError| {
        let remedy = match error {
            IdentityError::OtherKey => "Check the file, or restore it on an empty store",
            _ => "Use the file that `peer save-identity` wrote for this site",
        };
        Error::new(ErrorKind::Invalid, format!("{error}. {remedy}. Nothing has changed"))
    };
    let domain = context.domain()?;
    let identity = Identity::parse(text, domain).map_err(refused)?;
    let rebuild = stored::random_rebuild().map_err(unavailable)?;
    let restore = move |trust: &mut Trust| {
        let before = trust.pin();
        trust.restore(&identity, rebuild).map(|()| trust.pin() != before)
    };
    let changed = update(context, restore).await?.map_err(refused)?;
    let message = if changed {
        format!("Restored the identity of {domain}. Its paired sites reconnect by themselves. Now run `recover`.")
    } else {
        format!("{domain} already has this key or a later one, and now also knows the pairings in the file.")
    };
    out.send(Reply::Outcome(Outcome { changed, message, ..Outcome::default() })).await;
    Ok(())
}

async fn update<T: Send + 'static>(
    context: &Context,
    change: impl Fn(&mut Trust) -> T + Send + 'static,
) -> Result<T, Error> {
    let url = context.store().clone();
    let domain = context.domain()?.to_owned();
    let result = tokio::task::spawn_blocking(move || stored::update(&mut url.accounts()?, &domain, change)).await;
    Ok(result.map_err(unavailable)?.map_err(unavailable)?.1)
}

fn unavailable(error: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Unavailable, format!("cannot access the site key: {error:#}"))
}
