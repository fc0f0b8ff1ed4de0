//! Generates the Secrets of webhooks that have `generateSecret`.
//!
//! Once such a Secret exists, validation reads it like any other. A revoked token never comes back: the operator
//! empties the Secret when the room no longer has the webhook, and replaces the token when the room has been deleted and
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

/// Marks a generated Secret. The value is `RESOURCE/WEBHOOK`, because two such pairs can give the same name.
const ANNOTATION: &str = "warren.chat/webhook";
/// Binds the token to one FederatedRoom. The value is `SECRET_UID/ROOM_UID`. A restore gives both objects new uids, so
/// the first tells it from a room that was created again.
const ISSUED_ANNOTATION: &str = "warren.chat/issued-for";
const TOKEN_BYTES: usize = 24;

/// The desired state of one generated Secret.
#[derive(Clone, Debug, PartialEq)]
pub struct WebhookSecret {
    /// The key that holds the token.
    pub token: SecretKeyRef,
    metadata: ObjectMeta,
    room_uid: String,
    url_without_token: String,
}

/// Escapes a part of a URL.
pub fn escaped(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, RESERVED)
}

/// Returns the Secrets for `room`, whose address is `jid`.
pub fn secrets(room: &FederatedRoom, jid: &BareJid, public_url: &str) -> Vec<WebhookSecret> {
    let resource = room.name_any();
    let localpart = escaped(jid.node().map_or("", |name| name.as_str()));
    let generated = room.spec.webhooks.iter().filter(|webhook| webhook.token_secret_ref.is_none());
    generated
        .map(|webhook| {
            let token = webhook.token(&resource);
            let mut metadata = ObjectMeta {
                name: Some(token.name.clone()),
                labels: Some([("app.kubernetes.io/managed-by".to_owned(), NAME.to_owned())].into()),
                annotations: Some([(ANNOTATION.to_owned(), format!("{resource}/{}", webhook.name))].into()),
                ..ObjectMeta::default()
            };
            inherited_metadata(&room.metadata).add_to(&mut metadata);
            WebhookSecret {
                token,
                metadata,
                room_uid: room.uid().unwrap_or_default(),
                url_without_token: format!("{public_url}/hooks/{localpart}/{}", webhook.name),
            }
        })
        .collect()
}

/// Creates, updates or empties the Secrets of the room `item`. Returns why the room cannot be applied, if that fails.
pub async fn ensure(ctx: &Context, item: &Item) -> Result<(), Refusal> {
    let Details::Room { webhook_secrets, used_secrets: Some(used), .. } = &item.details else { return Ok(()) };
    let namespace = &item.name.namespace;
    let refusal =
        |reason, message: String| Refusal { reason, message: sanitise_message(&format!("spec.webhooks: {message}")) };
    if let Err(error) = empty_unused(ctx, &item.name, used).await {
        let message = format!("cannot end the tokens of removed webhooks: {}; retrying", error.user_message());
        return Err(refusal(Reason::ApplyFailed, message));
    }
    for wanted in webhook_secrets {
        let name = &wanted.token.name;
        let Some(existing) = ctx.secret(&(namespace.clone(), name.clone())) else { continue };
        if existing.as_ref().is_some_and(|secret| !wanted.is_same_webhook(secret)) {
            let remedy = "delete it, rename the webhook, or use tokenSecretRef";
            return Err(refusal(
                Reason::ForeignObject,
                format!("Secret {name} exists and was not generated for it; {remedy}"),
            ));
        }
        ctx.webhook_secrets.insert(&item.name, name).await;
        match wanted.write(ctx, namespace, existing.as_deref()).await {
            // After a conflict, the watch delivers the other write, which queues the room again.
            Err(error) if !error.is_conflict() => {
                let message = format!("cannot write Secret {name}: {}; retrying", error.user_message());
                return Err(refusal(Reason::ApplyFailed, message));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Removes the tokens that were generated for `room` and are not in a `used` Secret.
async fn empty_unused(ctx: &Context, room: &ObjectName, used: &BTreeSet<String>) -> Result<(), WriteError> {
    for name in ctx.webhook_secrets.of_room(&ctx.writer, room).await?.difference(used) {
        if index::is_generated_for(&ctx.writer, room, name).await? {
            ctx.writer.patch_child::<Secret>(&room.namespace, name, &json!({"data": null})).await?;
        }
        ctx.webhook_secrets.remove(room, name).await;
    }
    Ok(())
}

impl WebhookSecret {
    fn is_same_webhook(&self, secret: &Secret) -> bool {
        secret.annotations().get(ANNOTATION) == self.metadata.annotations.as_ref().and_then(|own| own.get(ANNOTATION))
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
        let data = [
            ("url", format!("{}/{}", self.url_without_token, escaped(&token))),
            ("urlWithoutToken", self.url_without_token.clone()),
            (self.token.key.as_str(), token),
        ];
        let data = data.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())));
        let wanted = Secret { metadata: self.metadata.clone(), data: Some(data.into()), ..Secret::default() };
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
