//! Demonstrates why the operator uses kube's scheduler instead of its `Controller`
//! (docs/internals/design/0006-operator.md). If this test fails with a later version of kube, `operator/src/queue.rs`
//! may no longer be needed.

use std::{convert::Infallible, sync::Arc};

use anyhow::ensure;
use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    runtime::{
        Controller,
        controller::{Action, Error},
        reflector::ObjectRef,
        watcher,
    },
};
use tokio::time::timeout;

use super::world::{WAIT_TIMEOUT, scenario};

#[test]
fn kube_controller_cannot_reconcile_a_deleted_object() {
    scenario(async |cluster| {
        let namespace = cluster.namespace("controller").await?;
        let kubectl = async |verb| cluster.kubectl().run(&[verb, "configmap", "tea", "-n", namespace.name()]).await;
        let api = Api::<ConfigMap>::namespaced(cluster.client().await?, namespace.name());
        let tea = watcher::Config::default().fields("metadata.name=tea");
        kubectl("create").await?;
        kubectl("delete").await?;
        // Make a change to the ConfigMap `pods` trigger a reconcile of the deleted ConfigMap `tea`. The operator must
        // be able to reconcile a deleted object, because its pods may still have a room that was deleted from
        // Kubernetes.
        cluster.kubectl().run(&["create", "configmap", "pods", "-n", namespace.name()]).await?;
        let deleted = ObjectRef::new("tea").within(namespace.name());
        let mut results = Controller::new(api.clone(), tea)
            .watches(api, watcher::Config::default(), move |_| Some(deleted.clone()))
            .run(
                |_, _| async { Ok::<_, Infallible>(Action::await_change()) },
                |_, _, _| Action::await_change(),
                Arc::new(()),
            )
            .boxed();
        let result = timeout(WAIT_TIMEOUT, results.next()).await?;
        ensure!(matches!(result, Some(Err(Error::ObjectNotFound(_)))), "{result:?}");
        Ok(())
    });
}
