//! The requests that start and end a recovery from the peers.

use std::sync::Arc;

use jid::{BareJid, DomainPart};
use jiff::Timestamp;
use warren_admin::{Error, ErrorKind, Outcome};
use warren_model::{Address, RecoveryRequest};
use warren_node::Node;
use warren_node::admin::Impact;

use super::calls::{self, NodeCall};
use super::execute::on_owner;
use super::outcome;
use crate::admin::api::Context;

pub(super) async fn start(
    context: &Arc<Context>,
    trust: Vec<String>,
    release: Vec<String>,
    former_hub: Option<String>,
) -> Result<Outcome, Error> {
    let request =
        context.on_loop(move |driver| request(driver.node(), &trust, &release, former_hub.as_deref())).await??;
    let has_copies = context.on_loop(|driver| driver.node().lost_sources().next().is_some()).await?;
    let started = "The recovery has started. Chat continues meanwhile, and `status` shows the progress.";
    let message = match &request.former_hub {
        Some(hub) if !has_copies => format!(
            "{started} No room here confirms the name {hub}, so check its spelling, and repeat the command if it is wrong."
        ),
        _ => started.to_owned(),
    };
    Ok(outcome(message, on_leader(context, calls::recover(request)).await?))
}

pub(super) async fn end(context: &Arc<Context>) -> Result<Outcome, Error> {
    let impact = on_leader(context, calls::end_recovery()).await?;
    Ok(outcome("The recovery has ended. Run `recover` again to get what is still missing.".to_owned(), impact))
}

async fn on_leader(context: &Arc<Context>, call: NodeCall<Impact>) -> Result<Impact, Error> {
    let service =
        BareJid::new(context.domain()?).map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?;
    on_owner(context, &service, call).await
}

fn request(
    node: &Node,
    trust: &[String],
    release: &[String],
    former_hub: Option<&str>,
) -> Result<RecoveryRequest, Error> {
    if node.site().peers.is_empty() && former_hub.is_none() {
        let message = "this site has no peer to recover from: apply its FederationPeers first";
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    Ok(RecoveryRequest {
        id: Timestamp::now().strftime("%Y%m%d-%H%M%S%.3f").to_string().into(),
        trust: trust.iter().map(|name| peer_domain(node, name)).collect::<Result<_, _>>()?,
        release: release.iter().map(|name| peer_domain(node, name)).collect::<Result<_, _>>()?,
        former_hub: former_hub.map(|name| hub_domain(node, name)).transpose()?,
    })
}

fn peer_domain(node: &Node, name: &str) -> Result<Box<str>, Error> {
    if node.site().peers.contains_key(name) {
        return Ok(name.into());
    }
    let named = node.registry().objects().find_map(|object| match &object.address {
        Address::Peer(domain) if object.name.name == name => Some(domain.clone()),
        _ => None,
    });
    named.ok_or_else(|| {
        let message = format!("no FederationPeer has the name or domain {name}: the command `peers` lists the sites");
        Error::new(ErrorKind::NotFound, message)
    })
}

/// The lost hub usually has no FederationPeer any more.
fn hub_domain(node: &Node, name: &str) -> Result<Box<str>, Error> {
    let problem = match DomainPart::new(name) {
        Ok(domain) if domain.as_str() != node.domain() => {
            let is_known = node.lost_sources().any(|room| warren_room::is_on_former_hub(room, Some(domain.as_str())));
            match node.lost_sources().next() {
                Some(room) if !is_known => {
                    format!("matches no copy: this site's copies have lost the hub {}, so name that", room.domain())
                }
                // A new hub has no copy to check the name against.
                _ => return Ok(domain.as_str().into()),
            }
        }
        Ok(_) => "is this site: omit the flag, which only a hub with another name needs".to_owned(),
        Err(_) => "is not a domain: give the lost hub's room domain, such as rooms.hq.example".to_owned(),
    };
    Err(Error::new(ErrorKind::Invalid, format!("--former-hub {name} {problem}")))
}
