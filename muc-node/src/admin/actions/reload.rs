//! The call `reload`. The task that handles SIGHUP does the work, so that two reloads never overlap.

use warren_admin::{Error, ErrorKind, Outcome, Reply};

use crate::admin::api::{Context, Sink};
use crate::control::reload::Reloaded;

pub(crate) async fn reload(context: &Context, out: &Sink) -> Result<(), Error> {
    context.domain()?;
    let stopped =
        |_| Error::new(ErrorKind::Unavailable, "the node stopped during the reload: its next start completes it");
    let reloaded = context.control().reloads().request().await.map_err(stopped)?;
    let Reloaded { changes, warnings, .. } =
        reloaded.map_err(|error| Error::new(ErrorKind::Invalid, format!("{error:#}")))?;
    for warning in warnings {
        out.send(Reply::Note(warning)).await;
    }
    let message = if changes.is_empty() {
        "Reloaded the manifests. Nothing has changed.".to_owned()
    } else {
        format!("Reloaded the manifests:\n{}", listed(&changes))
    };
    out.send(Reply::Outcome(Outcome { changed: !changes.is_empty(), message, ..Outcome::default() })).await;
    Ok(())
}

fn listed(changes: &[String]) -> String {
    const MAX_LISTED_CHANGES: usize = 100;
    let mut lines: Vec<_> = changes.iter().take(MAX_LISTED_CHANGES).map(|change| format!("- {change}")).collect();
    if changes.len() > MAX_LISTED_CHANGES {
        lines.push(format!("- {} more, which the node's log lists", changes.len() - MAX_LISTED_CHANGES));
    }
    lines.join("\n")
}
