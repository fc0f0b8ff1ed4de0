//! Measures how much space the store has left.

use warren_store::{Backend, FileUsage};

use crate::admin::status::Space;

/// Checks the store, and returns its space. `stated` is `limits.storeBytes`, without which PostgreSQL's is unknown.
pub(super) fn measure(backend: &mut dyn Backend, stated: u64) -> anyhow::Result<Option<Space>> {
    let below_stated = |used| (stated > 0).then(|| stated.saturating_sub(used));
    if let Some(FileUsage { path, used_bytes: used, limit_bytes }) = backend.probe()? {
        let reusable = path.metadata()?.len().saturating_sub(used);
        // Some network file systems report no size at all.
        let disk = rustix::fs::statvfs(&path).ok().filter(|disk| disk.f_blocks > 0);
        let on_disk = disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize).saturating_add(reusable));
        let below_limit = limit_bytes.map(|limit| limit.saturating_sub(used));
        return Ok(Some(Space { used, below_limit, below_stated: below_stated(used), on_disk }));
    }
    let used = if stated > 0 { backend.size_on_server()? } else { None };
    Ok(used.map(|used| Space { used, below_limit: None, below_stated: below_stated(used), on_disk: None }))
}
