//! Reloads the manifests on SIGHUP or `muc-node reload`, while the node keeps serving.

use std::convert::Infallible;
use std::path::PathBuf;

use anyhow::{anyhow, bail};
use tokio::signal::unix::Signal;
use warren_control::Registry;
use warren_model::ObjectKind;

use super::{blocking, poll_when_woken};
use crate::control::Control;
use crate::control::apply::{self, DepthArgs, DesiredState, Plan, Review};
use crate::control::reload::Reloaded;
use crate::control::restrict::restrict;
use crate::driver::{Driver, Fatal};
use crate::store::StoreUrl;

/// The inputs of a reload.
#[derive(Clone, Debug)]
pub struct Source {
    /// The value of `--manifests`.
    pub manifests: PathBuf,
    /// Whether subdirectories are read.
    pub depth: DepthArgs,
    /// The store, which a reload reads to compare the manifests with the existing rooms.
    pub store: StoreUrl,
}

impl Source {
    /// Reads the manifests and plans the changes to the currently `applied` objects. Fails if a change would destroy or
    /// expose a room by accident. Blocks.
    fn plan(&self, applied: &Registry, domain: &str) -> anyhow::Result<(Plan, Reloaded)> {
        let desired = DesiredState::read(&self.manifests, self.depth)?;
        let mut warnings = desired.warnings.clone();
        let weak_passwords = desired.weak_passwords.clone();
        let plan = apply::plan(applied, Some(desired), false)?;
        if let Some(service) = plan.service.as_ref().filter(|service| *service.domain != *domain) {
            bail!("this node serves {domain}; restart it to serve {}", service.domain);
        }
        let review = Review::of(&plan, &mut *self.store.reader()?)?;
        warnings.extend(review.warnings.iter().map(|warning| format!("warning: {warning}")));
        review.enforce()?;
        let changes = plan.steps.iter().map(ToString::to_string).collect();
        Ok((plan, Reloaded { changes, warnings, weak_passwords }))
    }

    /// Ends the access that the manifests no longer grant, after they have been refused.
    async fn end_revoked_access(self, control: &Control) -> anyhow::Result<()> {
        let rooms: Vec<_> = control
            .run(|driver| {
                let names = driver.node().registry().objects().map(|object| &object.name);
                names.filter(|name| name.kind == ObjectKind::FederatedRoom).cloned().collect()
            })
            .await?;
        let Self { manifests, depth, store } = self;
        let grants = blocking(move || Ok(depth.read(&manifests).grants(rooms))).await?;
        restrict(control, &store, grants).await.map(drop)
    }
}

/// Runs the event loop, and applies the manifests after each SIGHUP and each call of `reload`.
///
/// # Errors
/// Only if the event loop fails. A refused reload is logged, and only ends the access that the manifests have revoked.
pub async fn run_with_reloads(
    driver: &mut Driver,
    control: &Control,
    hangups: &mut Signal,
    source: Option<Source>,
) -> Result<Infallible, Fatal> {
    loop {
        let caller = tokio::select! {
            biased;
            ended = driver.run() => match ended? {},
            _ = poll_when_woken(hangups.recv()) => None,
            caller = poll_when_woken(control.reloads().next()) => caller,
        };
        let trigger = if caller.is_some() { "reload" } else { "SIGHUP" };
        // Sending a result fails only if the node is stopping.
        let Some(source) = source.clone() else {
            tracing::info!("{trigger}: nothing to reload without --manifests");
            if let Some(caller) = caller {
                drop(
                    caller.send(Err(anyhow!("there is nothing to reload, because the node runs without --manifests"))),
                );
            }
            continue;
        };
        tracing::info!(manifests = %source.manifests.display(), "{trigger}: reloading the manifests");
        let applied = driver.node().registry().clone();
        let domain = driver.node().domain().to_owned();
        let planned = source.clone();
        let reload = async {
            let reloaded = match blocking(move || planned.plan(&applied, &domain)).await {
                Ok((plan, reloaded)) => apply::execute(control, plan.steps).await.map(|()| reloaded),
                Err(error) => Err(error),
            };
            if reloaded.is_err()
                && let Err(error) = source.end_revoked_access(control).await
            {
                tracing::error!("cannot end the access that the manifests have revoked; reload again: {error:#}");
            }
            reloaded
        };
        let reloaded = tokio::select! {
            biased;
            ended = driver.run() => match ended? {},
            reloaded = reload => reloaded,
        };
        driver.health().observations().set_reload_error(reloaded.as_ref().err().map(|error| format!("{error:#}")));
        match &reloaded {
            Ok(reloaded) => driver.health().observations().web().set_weak_passwords(&reloaded.weak_passwords),
            Err(error) => tracing::error!("reload failed; keeping the current configuration: {error:#}"),
        }
        if let Some(caller) = caller {
            drop(caller.send(reloaded));
        }
    }
}
