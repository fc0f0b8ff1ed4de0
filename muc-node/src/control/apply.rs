//! Turns a directory of manifests into control calls that apply and remove configuration objects. If the node would
//! refuse any object, none is applied.

mod review;
mod step;

use std::fmt::{self, Write as _};
use std::path::Path;

use anyhow::{Context, bail};
use clap::Args;
use warren_control::{Change, Registry, diff, renumber};
use warren_crds::Reason;
use warren_crds::manifests::{self, Depth, Diagnostic, Manifests, SkippedFile};
use warren_model::defaults::UnstatedChange;
use warren_model::{Body, Object, ObjectKind, ObjectName, ServiceConfig};
use warren_node::Outcome;

pub use self::review::Review;
use self::step::{Action, Step};
use super::Control;

/// The flag of every command that reads manifests.
#[derive(Clone, Copy, Debug, Args)]
pub struct DepthArgs {
    /// Also read the manifests in subdirectories, like kubectl apply --recursive
    #[arg(short = 'R', long, env = "WARREN_RECURSIVE", value_parser = clap::builder::BoolishValueParser::new())]
    recursive: bool,
}

impl DepthArgs {
    /// Reads the manifests at `path`.
    pub fn read(self, path: &Path) -> Manifests {
        manifests::read_to_depth(path, if self.recursive { Depth::Recursive } else { Depth::TopLevel })
    }
}

/// The diagnostics for invalid manifests, formatted as in the report of `muc-node check`.
#[derive(Debug)]
pub struct InvalidManifests(pub Vec<Diagnostic>);

impl fmt::Display for InvalidManifests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the manifests are invalid, so nothing was applied")?;
        self.0.iter().try_for_each(|diagnostic| write!(f, "\n{diagnostic}"))
    }
}

impl std::error::Error for InvalidManifests {}

/// The objects that a directory declares.
#[derive(Debug)]
pub struct DesiredState {
    /// The directory's name, for messages.
    directory: String,
    objects: Vec<Object>,
    skipped: Vec<SkippedFile>,
    /// The warnings about the manifests, each on one line.
    pub warnings: Vec<String>,
    /// Describes the weak passwords in the accounts Secret, for the status.
    pub weak_passwords: Vec<String>,
}

impl DesiredState {
    /// Reads a directory and logs its warnings.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn read(directory: &Path, depth: DepthArgs) -> anyhow::Result<Self> {
        let desired = Self::new(directory, depth.read(directory))?;
        for warning in &desired.warnings {
            tracing::warn!("{warning}");
        }
        Ok(desired)
    }

    /// Accepts the manifests that were read from `directory`.
    ///
    /// # Errors
    /// If they are invalid, or do not declare exactly one service.
    pub fn new(directory: &Path, mut manifests: Manifests) -> anyhow::Result<Self> {
        let skipped = std::mem::take(&mut manifests.skipped);
        let warnings = manifests.diagnostics.iter().map(|warning| warning.to_string().replace("\n  ", "; ")).collect();
        let weak = manifests.diagnostics.iter().filter(|warning| warning.reason == Reason::WeakPassword);
        let weak_passwords = weak.map(|warning| warning.message.clone()).collect();
        let objects = manifests.into_objects().map_err(InvalidManifests)?;
        let desired = Self { directory: directory.display().to_string(), objects, skipped, warnings, weak_passwords };
        desired.service()?;
        Ok(desired)
    }

    /// The number of objects of one kind.
    pub fn count(&self, kind: ObjectKind) -> usize {
        self.objects.iter().filter(|object| object.name.kind == kind).count()
    }

    /// The MucService in the manifests.
    ///
    /// # Errors
    /// If there is not exactly one.
    pub fn service(&self) -> anyhow::Result<ServiceConfig> {
        single_service(&self.directory, services(&self.objects))
    }
}

/// The changes that turn the stored objects into the desired ones.
#[derive(Debug)]
pub struct Plan {
    /// The changes, in the order of execution.
    pub steps: Vec<Step>,
    /// The MucService after all steps. `None` if the node has to wait for the operator to apply one.
    pub service: Option<ServiceConfig>,
    /// The store is empty, but the manifests have a pairing or an identity, which only a running site can produce.
    pub is_rebuild: bool,
    skipped: Vec<SkippedFile>,
    /// The restrictions that the service and the peers would lift by omitting fields. An object without a step can be
    /// among them, if it was stored with another default.
    unstated: Vec<(ObjectName, UnstatedChange)>,
    /// All objects after all steps. Empty if no manifests were given.
    result: Registry,
}

/// Computes the changes from the `stored` objects to the `desired` ones. It tries them on a copy of `stored`, to check
/// that the node will accept all of them. If `desired` is `None`, the plan is empty. The store must then hold a
/// MucService, unless `may_await_service` is true.
///
/// # Errors
/// If objects conflict with the stored ones, or there is not exactly one service. The error lists every conflict.
pub fn plan(stored: &Registry, desired: Option<DesiredState>, may_await_service: bool) -> anyhow::Result<Plan> {
    let Some(DesiredState { directory, objects, skipped, .. }) = desired else {
        let source = "the store (no --manifests were given)";
        let service = match stored.services().next() {
            None if may_await_service => None,
            _ => Some(single_service(source, stored.services())?),
        };
        return Ok(Plan {
            steps: Vec::new(),
            service,
            is_rebuild: false,
            skipped: Vec::new(),
            unstated: Vec::new(),
            result: Registry::default(),
        });
    };
    let is_rebuild = stored.services().next().is_none()
        && objects.iter().any(|object| match &object.body {
            Body::Service(service) => service.identity.is_some(),
            Body::Peer(peer) => peer.streams.pairing.is_some(),
            Body::Room { .. } => false,
        });
    let mut unstated = Vec::new();
    for object in &objects {
        unstated.extend(stored.unstated_changes(object).into_iter().map(|change| (object.name.clone(), change)));
    }
    let changes = diff(stored, renumber(stored, objects));
    let mut registry = stored.clone();
    let mut refused = String::new();
    for change in &changes {
        match change {
            Change::Apply(object) | Change::Replace { object, .. } => {
                if let Err(why) = registry.apply(&**object) {
                    let _ = write!(refused, "\n{why}");
                }
            }
            Change::Remove { name, uid, .. } => drop(registry.remove(name, uid)),
        }
    }
    if !refused.is_empty() {
        bail!("the manifests conflict with the stored objects, so nothing was applied{refused}");
    }
    let steps = changes.into_iter().map(|change| Step::new(change, stored)).collect();
    let service = Some(single_service(&directory, registry.services())?);
    Ok(Plan { steps, service, is_rebuild, skipped, unstated, result: registry })
}

/// The services among these objects.
fn services(objects: &[Object]) -> impl Iterator<Item = (&ObjectName, &ServiceConfig)> {
    objects.iter().filter_map(|object| match &object.body {
        Body::Service(service) => Some((&object.name, service)),
        _ => None,
    })
}

/// Returns the only service. `source` names the origin of `services` in error messages.
///
/// # Errors
/// If there is not exactly one.
pub fn single_service<'a>(
    source: &str,
    services: impl Iterator<Item = (&'a ObjectName, &'a ServiceConfig)>,
) -> anyhow::Result<ServiceConfig> {
    let services: Vec<_> = services.collect();
    match services.as_slice() {
        [(_, service)] => Ok((*service).clone()),
        [] => bail!(
            "there is no MucService in {source}: a node needs one to know its domain and XMPP server; start from a \
             copy of examples/minimal"
        ),
        several => {
            let names: Vec<_> = several.iter().map(|(name, _)| format!("{}/{}", name.namespace, name.name)).collect();
            bail!(
                "there are {} MucServices in {source} ({}), but a node serves only one: give each service its own \
                 directory, store and node",
                names.len(),
                names.join(", ")
            )
        }
    }
}

/// Carries out the steps and logs each one.
///
/// Consecutive steps of the same kind (removals or applies) are submitted together, and each such group finishes before
/// the next one starts. A removal therefore frees its object's address before a later step gives that address to
/// another object. Likewise, removals at the end of the list happen only after everything else has been applied.
///
/// # Errors
/// If the node refuses a step or cannot store it. Other steps may have been carried out; the next start or reload does
/// the rest.
pub async fn execute(control: &Control, steps: Vec<Step>) -> anyhow::Result<()> {
    let changes = steps.len();
    let mut steps = steps.into_iter().peekable();
    while let Some(removing) = steps.peek().map(Step::is_removal) {
        let failed = |name: &ObjectName| format!("{name} cannot be {}", if removing { "removed" } else { "applied" });
        let mut calls = Vec::new();
        while let Some(step) = steps.next_if(|step| step.is_removal() == removing) {
            let name = step.name().clone();
            calls.push((control.call(step.change).await.with_context(|| failed(&name))?, name, step.action));
        }
        let mut errors = Vec::new();
        for (response, name, action) in calls {
            match response.outcome().await.with_context(|| failed(&name))? {
                Outcome::Done(_) => action.log(&name),
                Outcome::Refused(why) => errors.push(format!("{}: {why}", failed(&name))),
                Outcome::Failed(why) => errors.push(format!("{}: {why}", failed(&name))),
            }
        }
        if let Some(first) = errors.first() {
            bail!("{first} ({} of {changes} changes failed)", errors.len());
        }
    }
    tracing::info!(changes, "the manifests are applied");
    Ok(())
}
