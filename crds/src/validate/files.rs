//! Checks of the fields for files.

use warren_model::{ClientsConfig, FilesConfig, PeerFiles};

use super::{ValidationContext, namespace};
use crate::bounded::Bounded;
use crate::files::FilesSpec;
use crate::peer::FederationPeer;
use crate::problem::{Findings, Reason};
use crate::service::MucServiceSpec;
use crate::units::{format_bytes, parse_bytes};

/// A smaller pod may run out of memory while it decodes a large picture.
const MIN_POD_MEMORY_BYTES: u64 = 512 << 20;

/// Validates `spec.files` of a service. Returns `None` if files are off.
pub(super) fn service(
    service: &MucServiceSpec,
    clients: Option<&ClientsConfig>,
    finding: &mut Findings,
) -> Option<FilesConfig> {
    let spec = service.files.as_ref()?;
    let base_url = clients.and_then(|clients| clients.public_url.as_deref());
    let config = limits(spec, FilesConfig::new(base_url.unwrap_or_default()), finding);
    if !spec.enabled {
        return None;
    }
    if service.clients.as_ref().is_none_or(|clients| clients.public_url.is_none()) {
        let message = "files need spec.clients.publicUrl, because users download them from that address";
        let remedy = "set it to the address at which browsers reach the service, such as https://chat.example.org";
        finding.refuse("spec.files.enabled", Reason::InvalidObject, message, remedy);
    }
    let memory = service.resources.as_ref().and_then(|resources| resources.limits.as_ref()?.memory.as_deref());
    if memory.and_then(parse_bytes).is_some_and(|bytes| bytes < u128::from(MIN_POD_MEMORY_BYTES)) {
        let message = "a pod may exceed this limit while it makes the preview of a large picture";
        let remedy = format!("write at least {}", format_bytes(MIN_POD_MEMORY_BYTES));
        finding.warn("spec.resources.limits.memory", Reason::InvalidObject, message, remedy);
    }
    Some(config)
}

/// The defaults adapt to the given limits, except that the site's quota never grows by itself: it protects the disk.
fn limits(spec: &FilesSpec, default: FilesConfig, finding: &mut Findings) -> FilesConfig {
    const FILE: &str = "spec.files.maxFileBytes";
    const USER: &str = "spec.files.userQuotaBytes";
    const SITE: &str = "spec.files.siteQuotaBytes";
    let file = spec.max_file_bytes.check(FILE, finding);
    let user = spec.user_quota_bytes.check(USER, finding);
    let site_quota_bytes = spec.site_quota_bytes.check(SITE, finding).unwrap_or(default.site_quota_bytes);
    let user_quota_bytes = user.unwrap_or(default.user_quota_bytes.max(file.unwrap_or(0)).min(site_quota_bytes));
    let (quota_field, quota) =
        if user_quota_bytes < site_quota_bytes { (USER, user_quota_bytes) } else { (SITE, site_quota_bytes) };
    let max_file_bytes = file.unwrap_or(default.max_file_bytes.min(quota));
    if max_file_bytes > quota {
        let message = format!(
            "a file of {} would never fit in the quota of {}",
            format_bytes(max_file_bytes),
            format_bytes(quota)
        );
        finding.refuse(FILE, Reason::InvalidObject, message, format!("lower it, or raise {quota_field}"));
    }
    let guest_uploads = spec.guest_uploads.unwrap_or(default.guest_uploads);
    FilesConfig { max_file_bytes, user_quota_bytes, site_quota_bytes, guest_uploads, ..default }
}

/// Validates `spec.files` of a peer.
pub(super) fn peer(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) -> PeerFiles {
    let Some(spec) = &object.spec.files else { return PeerFiles::default() };
    let mut services = context.services.in_namespace(namespace(&object.metadata));
    if !services.any(|service| service.spec.files.as_ref().is_some_and(|files| files.enabled)) {
        let message = "the field has no effect, because this site stores no files";
        let remedy = "set spec.files.enabled in the MucService, or delete the field";
        finding.warn("spec.files", Reason::InvalidObject, message, remedy);
    }
    PeerFiles {
        quota_bytes: spec.quota_bytes.check("spec.files.quotaBytes", finding),
        auto_fetch_bytes: spec.auto_fetch_bytes.check("spec.files.autoFetchBytes", finding),
    }
}
