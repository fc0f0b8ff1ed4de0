//! `muc-node check DIR`: validates manifests and previews their effect on a store, without changing anything.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use warren_control::Registry;
use warren_crds::manifests::Severity;
use warren_model::ObjectKind;
use warren_terminal::{Escaped, Indented};

use super::plural::counted;
use crate::control::apply::{DepthArgs, DesiredState, Review, plan};
use crate::store::StoreUrl;

/// The arguments of `check`.
#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// Directory of manifests, or one file
    #[arg(value_name = "DIR", env = "WARREN_MANIFESTS")]
    manifests: PathBuf,
    #[command(flatten)]
    depth: DepthArgs,
    /// Also preview what a start or reload would add, change, remove or refuse in this store. The store is only read,
    /// so a node may be running on it
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: Option<StoreUrl>,
}

/// Writes the report to `out` and returns whether a node would apply the manifests.
///
/// # Errors
/// If the store cannot be read or the report cannot be written.
pub fn run(args: &CheckArgs, out: &mut impl Write) -> anyhow::Result<bool> {
    let manifests = args.depth.read(&args.manifests);
    for diagnostic in &manifests.diagnostics {
        writeln!(out, "{}", Indented(diagnostic))?;
    }
    let count = |severity| manifests.diagnostics.iter().filter(|d| d.severity == severity).count();
    let (mut errors, mut warnings) = (count(Severity::Error), count(Severity::Warning));
    let source = args.manifests.display();
    if errors == 0 {
        let desired = match DesiredState::new(&args.manifests, manifests) {
            Ok(desired) => desired,
            Err(why) => {
                writeln!(out, "{source}: {why}")?;
                return Ok(false);
            }
        };
        let domain = desired.service()?.domain;
        let (rooms, peers) = (desired.count(ObjectKind::FederatedRoom), desired.count(ObjectKind::FederationPeer));
        if let Some(store) = &args.store {
            let review = preview(desired, store, out)?;
            errors += review.errors.len();
            warnings += review.warnings.len();
        }
        if errors == 0 {
            let (rooms, peers) = (counted(rooms, "room"), counted(peers, "peer"));
            writeln!(out, "{source}: valid: {domain}, {rooms}, {peers}, {}", counted(warnings, "warning"))?;
            return Ok(true);
        }
    }
    let (errors, warnings) = (counted(errors, "error"), counted(warnings, "warning"));
    writeln!(out, "{source}: {errors}, {warnings}: nothing would be applied")?;
    Ok(false)
}

/// Prints the changes that the manifests would make to the store, and any errors and warnings about those changes.
fn preview(desired: DesiredState, store: &StoreUrl, out: &mut impl Write) -> anyhow::Result<Review> {
    let mut reader = store.reader_if_exists()?;
    let stored = match &mut reader {
        Some(reader) => warren_node::build_registry(reader.objects()?),
        None => Registry::default(),
    };
    let mut review = match plan(&stored, Some(desired), false) {
        Ok(plan) => {
            for step in &plan.steps {
                writeln!(out, "would {}", Escaped(step))?;
            }
            if plan.steps.is_empty() {
                writeln!(out, "no changes: the store already matches the manifests")?;
            }
            reader.as_mut().map(|reader| Review::of(&plan, &mut **reader)).transpose()?.unwrap_or_default()
        }
        Err(conflict) => Review { errors: vec![conflict.to_string()], warnings: Vec::new() },
    };
    match &mut reader {
        Some(reader) => review.warnings.extend(crate::peer_protocols::upgrade_warnings(&stored, &mut **reader)?),
        None => review.warnings.push(format!("the store {store} does not exist yet; check --store if it should")),
    }
    for (severity, findings) in [("error", &review.errors), ("warning", &review.warnings)] {
        for finding in findings {
            writeln!(out, "{severity}: {}", Indented(finding))?;
        }
    }
    Ok(review)
}
