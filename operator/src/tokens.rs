//! Generates the Secrets that `generateSecret` requests for a room's webhooks and HTTP API.
//!
//! Once such a Secret exists, validation reads it like any other. A revoked token never comes back: the operator
//! empties the Secret when the room no longer requests it, and replaces the token when the room has been deleted and
//! created again. The Secret has no owner reference, because the garbage collector would delete one that is restored
//! from a backup.

mod index;

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use jid::BareJid;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde_json::{Value, json};
use warren_crds::FederatedRoom;
use warren_crds::types::SecretKeyRef;
use warren_model::ObjectName;

use crate::NAME;
use crate::api::WriteError;
use crate::build::{Details, Item};
use crate::engine::Context;
use crate::reason::Reason;
use crate::validate::{Refusal, sanitise_message};
use crate::workload::{InheritedMetadata, inherited_metadata};

pub(crate) use self::index::SecretIndex;

/// Marks a webhook's Secret. The value is `RESOURCE/WEBHOOK`, because two such pairs can give the same name.
const WEBHOOK_ANNOTATION: &str = "warren.chat/webhook";
/// Marks the Secret of an HTTP API. The value is `RESOURCE`.
const API_ANNOTATION: &str = "warren.chat/api";
/// Binds the token to one FederatedRoom. The value is `SECRET_UID/ROOM_UID`. A restore gives both objects new uids, so
/// the first tells it from a room that was created again.
const ISSUED_ANNOTATION: &str = "warren.chat/issued-for";
const TOKEN_BYTES: usize = 24;

/// The desired state of one generated Secret.
#[derive(Clone, Debug, PartialEq)]
pub struct TokenSecret {
    /// The key that holds the token.
    pub token: SecretKeyRef,
    metadata: ObjectMeta,
    room_uid: String,
    endpoint: Endpoint,
}

/// What a token is for, with the URL that takes it as a bearer token.
#[derive(Clone, Debug, PartialEq)]
enum Endpoint {
    Webhook(String),
    Api(String),
}

/// Escapes a part of a URL.
pub fn escaped(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, RESERVED)
}

/// Returns the Secrets for `room`, whose address is `jid`.
pub fn secrets(room: &FederatedRoom, jid: &BareJid, public_url: &str) -> Vec<TokenSecret> {
    let resource = room.name_any();
    let localpart = escaped(jid.node().map_or("", |name| name.as_str()));
    let secret = |token: SecretKeyRef, (key, value): (&str, String), endpoint| {
        let mut metadata = ObjectMeta {
            name: Some(token.name.clone()),
            labels: Some([("app.kubernetes.io/managed-by".to_owned(), NAME.to_owned())].into()),
            annotations: Some([(key.to_owned(), value)].into()),
            ..ObjectMeta::default()
        };
        inherited_metadata(&room.metadata).add_to(&mut metadata);
        TokenSecret { token, metadata, room_uid: room.uid().unwrap_or_default(), endpoint }
    };
    let mut secrets = Vec::new();
    for webhook in room.spec.webhooks.iter().filter(|webhook| webhook.token_secret_ref.is_none()) {
        let endpoint = Endpoint::Webhook(format!("{public_url}/hooks/{localpart}/{}", webhook.name));
        secrets.push(secret(
            webhook.token(&resource),
            (WEBHOOK_ANNOTATION, format!("{resource}/{}", webhook.name)),
            endpoint,
        ));
    }
    if let Some(api) = room.spec.api.as_ref().filter(|api| api.token_secret_ref.is_none()) {
        let endpoint = Endpoint::Api(format!("{public_url}/api/rooms/{localpart}"));
        secrets.push(secret(api.token(&resource), (API_ANNOTATION, resource.clone()), endpoint));
    }
    secrets
}

/// Creates, updates or empties the Secrets of the room `item`. Returns why the room cannot be applied, if that fails.
pub async fn ensure(ctx: &Context, item: &Item) -> Result<(), Refusal> {
    let Details::Room { token_secrets, used_secrets: Some(used), .. } = &item.details else { return Ok(()) };
    let namespace = &item.name.namespace;
    let refusal = |reason, message: String| Refusal { reason, message: sanitise_message(&message) };
    if let Err(error) = empty_unused(ctx, &item.name, used).await {
        let message = format!("cannot end the tokens that the spec no longer has: {}; retrying", error.user_message());
        return Err(refusal(Reason::ApplyFailed, message));
    }
    for wanted in token_secrets {
        let name = &wanted.token.name;
        let (field, remedy) = match wanted.endpoint {
            Endpoint::Webhook(_) => ("spec.webhooks", "delete it, rename the webhook, or use tokenSecretRef"),
            Endpoint::Api(_) => ("spec.api", "use tokenSecretRef, or delete the Secret if nothing needs it"),
        };
        let Some(existing) = ctx.secret(&(namespace.clone(), name.clone())) else { continue };
        if existing.as_ref().is_some_and(|secret| !wanted.has_same_purpose(secret)) {
            return Err(refusal(
                Reason::ForeignObject,
                format!("{field}: Secret {name} exists and was not generated for it; {remedy}"),
            ));
        }
        ctx.token_secrets.insert(&item.name, name).await;
        match wanted.write(ctx, namespace, existing.as_deref()).await {
            // After a conflict, the watch delivers the other write, which queues the room again.
            Err(error) if !error.is_conflict() => {
                let message = format!("{field}: cannot write Secret {name}: {}; retrying", error.user_message());
                return Err(refusal(Reason::ApplyFailed, message));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Removes the tokens that were generated for `room` and are not in a `used` Secret.
async fn empty_unused(ctx: &Context, room: &ObjectName, used: &BTreeSet<String>) -> Result<(), WriteError> {
    for name in ctx.token_secrets.of_room(&ctx.writer, room).await?.difference(used) {
        if index::is_generated_for(&ctx.writer, room, name).await? {
            ctx.writer.patch_child::<Secret>(&room.namespace, name, &json!({"data": null})).await?;
        }
        ctx.token_secrets.remove(room, name).await;
    }
    Ok(())
}

impl TokenSecret {
    fn has_same_purpose(&self, secret: &Secret) -> bool {
        let own = |key: &str| self.metadata.annotations.as_ref()?.get(key);
        [WEBHOOK_ANNOTATION, API_ANNOTATION].into_iter().all(|key| secret.annotations().get(key) == own(key))
    }

    /// Returns the token in `secret`, unless it was issued for a deleted room of the same name.
    pub fn token_in<'a>(&self, secret: &'a Secret) -> Option<&'a ByteString> {
        let issued = secret.annotations().get(ISSUED_ANNOTATION).and_then(|uids| uids.split_once('/'));
        if issued.is_some_and(|(own, room)| Some(own) == secret.metadata.uid.as_deref() && room != self.room_uid) {
            return None;
        }
        secret.data.as_ref()?.get(&self.token.key)
    }

    async fn write(&self, ctx: &Context, namespace: &str, existing: Option<&Secret>) -> Result<(), WriteError> {
        let token = match existing.and_then(|secret| self.token_in(secret)) {
            Some(token) => String::from_utf8_lossy(&token.0).into_owned(),
            None => new_token()?,
        };
        let urls = match &self.endpoint {
            Endpoint::Webhook(url) => {
                vec![("url", format!("{url}/{}", escaped(&token))), ("urlWithoutToken", url.clone())]
            }
            Endpoint::Api(url) => vec![("url", url.clone())],
        };
        let entries = urls.into_iter().chain([(self.token.key.as_str(), token)]);
        let data = entries.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes()))).collect();
        let wanted = Secret { metadata: self.metadata.clone(), data: Some(data), ..Secret::default() };
        let Some(existing) = existing else { return ctx.writer.create(namespace, &wanted).await };
        let mut body = json!(wanted);
        let issued = format!("{}/{}", existing.uid().unwrap_or_default(), self.room_uid);
        body["metadata"]["annotations"][ISSUED_ANNOTATION] = json!(issued);
        let InheritedMetadata { labels, annotations } = inherited_metadata(&existing.metadata);
        for (field, present, wanted) in
            [("labels", labels, wanted.labels()), ("annotations", annotations, wanted.annotations())]
        {
            for key in present.keys().filter(|key| !wanted.contains_key(*key)) {
                body["metadata"][field][key] = Value::Null;
            }
        }
        if !contains(&json!(existing), &body) {
            // This fails the write if the Secret has been changed or replaced since, instead of restoring its token.
            body["metadata"]["resourceVersion"] = json!(existing.resource_version());
            ctx.writer.patch_child::<Secret>(namespace, &self.token.name, &body).await?;
        }
        Ok(())
    }
}

fn new_token() -> Result<String, WriteError> {
    let mut bytes = [0; TOKEN_BYTES];
    getrandom::fill(&mut bytes).map_err(WriteError::Random)?;
    Ok(HEXLOWER.encode(&bytes))
}

/// Whether the merge patch `wanted` would leave `actual` unchanged.
fn contains(actual: &Value, wanted: &Value) -> bool {
    match wanted.as_object() {
        Some(fields) => fields.iter().all(|(name, value)| contains(&actual[name], value)),
        None => actual == wanted,
    }
}
