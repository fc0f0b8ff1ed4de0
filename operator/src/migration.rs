//! Migrates the stored objects to the current API version, so that the CRDs can drop the earlier one.
//!
//! The API server stores an object in the CRD's storage version whenever it writes it. An empty patch of the status
//! causes that write. It changes no field and no field's manager, and does not validate the spec anew. Once all objects
//! of a kind are rewritten, the operator records that in the CRD's `status.storedVersions`. Until then, every attempt
//! starts from the beginning, so an interruption is harmless.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use kube::Api;
use kube::api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams};
use serde_json::json;
use tokio::time::sleep;
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::backoff::Backoff;

use crate::NAME;
use crate::api::{Writer, send};

/// The time for all API servers of a cluster to start using a CRD's new storage version.
const SETTLE_TIME: Duration = Duration::from_secs(5);
const INITIAL_BACKOFF: Duration = Duration::from_secs(5);
const MAX_BACKOFF: Duration = Duration::from_hours(1);
const PAGE_OBJECTS: u32 = 500;

/// Migrates the objects in `namespaces`, or in the whole cluster if the list is empty. Retries until it has succeeded.
pub(crate) async fn run(writer: &Writer, namespaces: &[String]) {
    tokio::join!(
        retry(writer, ApiResource::erase::<MucService>(&()), namespaces),
        retry(writer, ApiResource::erase::<FederationPeer>(&()), namespaces),
        retry(writer, ApiResource::erase::<FederatedRoom>(&()), namespaces),
    );
}

async fn retry(writer: &Writer, kind: ApiResource, namespaces: &[String]) {
    let mut backoff = Backoff::default();
    loop {
        let attempt = match namespaces {
            [] => migrate_cluster(writer, &kind).await,
            _ => migrate_namespaces(writer, &kind, namespaces).await,
        };
        let Err(error) = attempt else { return };
        tracing::warn!(kind = kind.kind, error = format!("{error:#}"), "cannot migrate the stored objects; retrying");
        sleep(backoff.advance(INITIAL_BACKOFF, MAX_BACKOFF)).await;
    }
}

async fn migrate_cluster(writer: &Writer, kind: &ApiResource) -> Result<()> {
    let definitions: Api<CustomResourceDefinition> = Api::all(writer.client().clone());
    let name = format!("{}.{}", kind.plural, kind.group);
    let definition =
        send(definitions.get(&name)).await.context("cannot read the CRD; apply operator/yaml/rbac.yaml")?;
    let is_storage = definition.spec.versions.iter().any(|version| version.storage && version.name == kind.version);
    ensure!(is_storage, "the CRD does not store {}; apply crds/yaml", kind.api_version);
    if definition.status.and_then(|status| status.stored_versions) == Some(vec![kind.version.clone()]) {
        return Ok(());
    }
    sleep(SETTLE_TIME).await;
    let objects = list(&Api::all_with(writer.client().clone(), kind)).await?;
    rewrite(writer, kind, &objects).await?;
    // The write fails if the CRD has changed since, because it may have had another storage version meanwhile.
    let patch = Patch::Merge(json!({
        "metadata": {"resourceVersion": definition.metadata.resource_version},
        "status": {"storedVersions": [kind.version]},
    }));
    writer.send_as_leader("migration", definitions.patch_status(&name, &PatchParams::default(), &patch)).await?;
    tracing::info!(kind = kind.kind, objects = objects.len(), "migrated the stored objects");
    Ok(())
}

/// An operator that is limited to some namespaces may not read the CRD, and cannot speak for the other namespaces. It
/// only rewrites the objects whose status it has not written in the current version.
async fn migrate_namespaces(writer: &Writer, kind: &ApiResource, namespaces: &[String]) -> Result<()> {
    let is_earlier = |entry: &ManagedFieldsEntry| {
        entry.manager.as_deref() == Some(NAME) && entry.api_version.as_ref() != Some(&kind.api_version)
    };
    let mut objects = Vec::new();
    for namespace in namespaces {
        objects.extend(list(&Api::namespaced_with(writer.client().clone(), namespace, kind)).await?);
    }
    objects.retain(|object| object.managed_fields.iter().flatten().any(is_earlier));
    rewrite(writer, kind, &objects).await
}

async fn list(api: &Api<DynamicObject>) -> Result<Vec<ObjectMeta>> {
    let mut objects = Vec::new();
    let mut parameters = ListParams::default().limit(PAGE_OBJECTS);
    loop {
        let page = send(api.list_metadata(&parameters)).await?;
        objects.extend(page.items.into_iter().map(|object| object.metadata));
        parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if parameters.continue_token.is_none() {
            return Ok(objects);
        }
    }
}

/// Rewrites as many objects as possible, and returns the first failure.
async fn rewrite(writer: &Writer, kind: &ApiResource, objects: &[ObjectMeta]) -> Result<()> {
    let mut result = Ok(());
    let patch = Patch::Merge(json!({}));
    for object in objects {
        let namespace = object.namespace.as_deref().unwrap_or_default();
        let name = object.name.as_deref().unwrap_or_default();
        let api: Api<DynamicObject> = Api::namespaced_with(writer.client().clone(), namespace, kind);
        writer.await_status_turn().await;
        match writer.send_as_leader("migration", api.patch_status(name, &PatchParams::default(), &patch)).await {
            Err(error) if !error.is_not_found() && result.is_ok() => {
                result = Err(anyhow::anyhow!("cannot rewrite {namespace}/{name}: {}", error.user_message()));
            }
            _ => {}
        }
    }
    result
}
