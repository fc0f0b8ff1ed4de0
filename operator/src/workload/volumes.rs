//! The volumes of a pod, and their mounts in its only container.

use k8s_openapi::api::core::v1::{
    KeyToPath, PersistentVolumeClaimVolumeSource, SecretVolumeSource, Volume, VolumeMount,
};
use warren_crds::types::SecretKeyRef;

use super::objects::default;

/// Each Secret is mounted in a subdirectory that has the name of its volume.
const SECRETS_DIRECTORY: &str = "/etc/warren";

/// Only the listed keys of a Secret are mounted, because it may also hold a CA's private key.
#[derive(Debug, Default)]
pub(super) struct Volumes {
    pub sources: Vec<Volume>,
    pub mounts: Vec<VolumeMount>,
}

impl Volumes {
    /// Mounts `keys` of a Secret as the volume `name`, and returns the path of each file.
    pub fn mount_keys<const N: usize>(&mut self, name: &str, secret: &str, keys: [&str; N]) -> [String; N] {
        let directory = self.mount_secret(name, secret, &keys.map(|key| (key, key)));
        keys.map(|key| format!("{directory}/{key}"))
    }

    /// Mounts one key of a Secret as `file` in the volume `name`, and returns its path.
    pub fn mount_key_as(&mut self, name: &str, reference: &SecretKeyRef, file: &str) -> String {
        let directory = self.mount_secret(name, &reference.name, &[(reference.key.as_str(), file)]);
        format!("{directory}/{file}")
    }

    fn mount_secret(&mut self, name: &str, secret: &str, files: &[(&str, &str)]) -> String {
        let directory = format!("{SECRETS_DIRECTORY}/{name}");
        let items = files.iter().map(|&(key, path)| KeyToPath { key: key.into(), path: path.into(), mode: None });
        let source = SecretVolumeSource { secret_name: Some(secret.into()), items: Some(items.collect()), ..default() };
        self.mount(Volume { name: name.into(), secret: Some(source), ..default() }, &directory, Some(true));
        directory
    }

    /// Mounts a PersistentVolumeClaim for writing.
    pub fn mount_claim(&mut self, name: &str, claim: &str, directory: &str) {
        let source = PersistentVolumeClaimVolumeSource { claim_name: claim.into(), read_only: None };
        self.mount(Volume { name: name.into(), persistent_volume_claim: Some(source), ..default() }, directory, None);
    }

    fn mount(&mut self, volume: Volume, path: &str, read_only: Option<bool>) {
        self.mounts.push(VolumeMount { name: volume.name.clone(), mount_path: path.into(), read_only, ..default() });
        self.sources.push(volume);
    }
}
