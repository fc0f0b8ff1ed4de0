//! Remembers which Secrets were generated for each room, because a room's spec no longer names a removed one.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use tokio::sync::Mutex;
use warren_model::{ObjectKind, ObjectName};

use super::{API_ANNOTATION, WEBHOOK_ANNOTATION};
use crate::NAME;
use crate::api::{WriteError, Writer};

/// The names of the generated Secrets that may still hold a token.
#[derive(Default)]
pub(crate) struct SecretIndex(Mutex<State>);

#[derive(Default)]
struct State {
    /// The namespaces whose Secrets have been listed, which finds those that an earlier leader has generated.
    listed: BTreeSet<String>,
    by_room: BTreeMap<ObjectName, BTreeSet<String>>,
}

impl SecretIndex {
    pub(super) async fn of_room(&self, writer: &Writer, room: &ObjectName) -> Result<BTreeSet<String>, WriteError> {
        let mut state = self.0.lock().await;
        let namespace = &room.namespace;
        if !state.listed.contains(namespace) {
            let generated = ListParams::default().labels(&format!("app.kubernetes.io/managed-by={NAME}"));
            let found = match writer.list_metadata::<Secret>(namespace, &generated).await {
                // A Role may limit the operator to the Secrets that it names.
                Err(error) if error.is_forbidden() => Vec::new(),
                found => found?,
            };
            for secret in found {
                if let Some(room) = room_of(&secret) {
                    state.by_room.entry(room).or_default().extend(secret.name);
                }
            }
            state.listed.insert(namespace.clone());
        }
        Ok(state.by_room.get(room).cloned().unwrap_or_default())
    }

    pub(super) async fn insert(&self, room: &ObjectName, secret: &str) {
        self.0.lock().await.by_room.entry(room.clone()).or_default().insert(secret.to_owned());
    }

    pub(super) async fn remove(&self, room: &ObjectName, secret: &str) {
        let by_room = &mut self.0.lock().await.by_room;
        if by_room.get_mut(room).is_some_and(|secrets| secrets.remove(secret) && secrets.is_empty()) {
            by_room.remove(room);
        }
    }
}

/// Whether the Secret `name` exists, and has not been replaced by somebody else's. The operator may list Secrets, but
/// not get them.
pub(super) async fn is_generated_for(writer: &Writer, room: &ObjectName, name: &str) -> Result<bool, WriteError> {
    let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
    let found = writer.list_metadata::<Secret>(&room.namespace, &by_name).await?;
    Ok(found.iter().any(|secret| room_of(secret).as_ref() == Some(room)))
}

fn room_of(secret: &ObjectMeta) -> Option<ObjectName> {
    let annotations = secret.annotations.as_ref()?;
    let resource = match annotations.get(WEBHOOK_ANNOTATION) {
        Some(webhook) => webhook.split_once('/')?.0,
        None => annotations.get(API_ANNOTATION)?.as_str(),
    };
    Some(ObjectName {
        kind: ObjectKind::FederatedRoom,
        namespace: secret.namespace.clone()?,
        name: resource.to_owned(),
    })
}
