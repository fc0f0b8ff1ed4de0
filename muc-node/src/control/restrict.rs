//! Removes from stored objects the access that their resources no longer grant, while those cannot be applied.

use std::collections::BTreeMap;

use anyhow::{Context, bail};
use tokio::task::spawn_blocking;
use warren_control::Change;
use warren_crds::build::digest;
use warren_model::grants::Grants;
use warren_model::{Address, Body, BodySummary, LoadLimits, Object, ObjectName, ObjectSummary, Query, QueryResult};
use warren_node::Outcome;
use warren_store::Reader;

use super::Control;
use crate::entropy;
use crate::store::StoreUrl;

/// Restricts the stored version of each object to its `grants`. Returns the objects that have changed.
pub(crate) async fn restrict(
    control: &Control,
    store: &StoreUrl,
    grants: BTreeMap<ObjectName, Grants>,
) -> anyhow::Result<Vec<ObjectName>> {
    let applied: Vec<_> = control
        .run(|driver| {
            let registry = driver.node().registry();
            grants
                .into_iter()
                .filter_map(|(name, grants)| Some((registry.get_by_name(&name)?.clone(), grants)))
                .collect()
        })
        .await?;
    let store = store.clone();
    let objects = spawn_blocking(move || {
        let mut reader = store.reader()?;
        let changed = applied.into_iter().map(|(summary, grants)| restricted(&mut *reader, summary, &grants));
        changed.filter_map(Result::transpose).collect::<anyhow::Result<Vec<_>>>()
    });
    let mut calls = Vec::new();
    for object in objects.await.context("a blocking task failed")?? {
        calls.push((object.name.clone(), control.call(Change::Apply(Box::new(object))).await?));
    }
    let mut changed = Vec::new();
    for (name, call) in calls {
        match call.outcome().await? {
            Outcome::Done(_) => {
                tracing::warn!(object = %name, "ended the access that an unapplied resource no longer grants");
                changed.push(name);
            }
            Outcome::Refused(refusal) => bail!("{name}: {refusal}"),
            Outcome::Failed(why) => bail!("{name}: {why}"),
        }
    }
    Ok(changed)
}

/// Returns the restricted version of an applied object, or `None` if it has no access beyond `grants`.
fn restricted(store: &mut dyn Reader, applied: ObjectSummary, grants: &Grants) -> anyhow::Result<Option<Object>> {
    let ObjectSummary { name, uid, generation, digest: applied_digest, address, body } = applied;
    let stored = match (body, address) {
        (BodySummary::Service(service), _) => {
            Object { name, uid, generation, digest: applied_digest, body: Body::Service(*service) }
        }
        (_, Address::Room(jid)) => {
            let limits = LoadLimits { messages: 0, bytes: 0, keys: 0 };
            match store.read(&Query::Room { jid, limits })? {
                QueryResult::Room { object: Some(object), .. } if object.uid == uid && !object.is_reservation() => {
                    *object
                }
                _ => return Ok(None),
            }
        }
        _ => return Ok(None),
    };
    let mut body = stored.body.clone();
    grants.restrict(&mut body, u128::from_be_bytes(entropy::bytes()?));
    if body == stored.body {
        return Ok(None);
    }
    Ok(Some(Object { digest: format!("{}{}", Object::RESTRICTED_PREFIX, digest(&body)), body, ..stored }))
}
