//! The volumes of a pod, and their mounts in its only container.

use serde_json::{Value, json};
use warren_crds::types::SecretKeyRef;

/// Each Secret is mounted in a subdirectory that has the name of its volume.
const SECRETS_DIRECTORY: &str = "/etc/warren";

/// Only the listed keys of a Secret are mounted, because it may also hold a CA's private key.
#[derive(Debug, Default)]
pub(super) struct Volumes {
    volumes: Vec<Value>,
    mounts: Vec<Value>,
}

impl Volumes {
    /// Mounts `keys` of a Secret as the volume `name`, and returns the path of each file.
    pub fn mount_keys<const N: usize>(&mut self, name: &str, secret: &str, keys: [&str; N]) -> [String; N] {
        let directory = self.mount_secret(name, secret, &keys.map(|key| json!({"key": key, "path": key})));
        keys.map(|key| format!("{directory}/{key}"))
    }

    /// Mounts one key of a Secret as `file` in the volume `name`, and returns its path.
    pub fn mount_key_as(&mut self, name: &str, reference: &SecretKeyRef, file: &str) -> String {
        let directory = self.mount_secret(name, &reference.name, &[json!({"key": reference.key, "path": file})]);
        format!("{directory}/{file}")
    }

    fn mount_secret(&mut self, name: &str, secret: &str, items: &[Value]) -> String {
        let directory = format!("{SECRETS_DIRECTORY}/{name}");
        self.volumes.push(json!({"name": name, "secret": {"secretName": secret, "items": items}}));
        self.mounts.push(json!({"name": name, "mountPath": directory, "readOnly": true}));
        directory
    }

    /// Mounts a PersistentVolumeClaim for writing.
    pub fn mount_claim(&mut self, name: &str, claim: &str, directory: &str) {
        self.volumes.push(json!({"name": name, "persistentVolumeClaim": {"claimName": claim}}));
        self.mounts.push(json!({"name": name, "mountPath": directory}));
    }

    /// Returns the pod's `volumes` and the container's `volumeMounts`.
    pub fn into_lists(self) -> (Vec<Value>, Vec<Value>) {
        (self.volumes, self.mounts)
    }
}
