//! The requests that list, create and revoke webhooks.

use std::sync::Arc;

use jid::BareJid;
use warren_accounts::{ListedWebhook, new_webhook_token};
use warren_admin::{Error, ErrorKind, Reply, Secret, Urgency};
use warren_model::{UrgentPosts, Webhook};

use super::calls;
use super::execute::in_room;
use crate::admin::api::{Context, Sink};
use crate::admin::status::timestamp;

pub(crate) async fn list(context: &Context, out: &Sink) -> Result<(), Error> {
    for ListedWebhook { room, name, webhook, created_at } in context.accounts()?.webhooks().await? {
        let urgency = match webhook.urgent {
            Some(UrgentPosts::Severities(urgent_severities)) => Urgency { urgent: false, urgent_severities },
            posts => Urgency { urgent: posts.is_some(), ..Urgency::default() },
        };
        let created = created_at.and_then(timestamp);
        let webhook = warren_admin::Webhook { room, name: name.into(), nick: webhook.nick.into(), urgency, created };
        out.send(Reply::Webhook(webhook)).await;
    }
    Ok(())
}

/// Sends the URL, and returns the message of the outcome.
pub(crate) async fn create(
    context: &Arc<Context>,
    room: &BareJid,
    name: &str,
    nick: String,
    Urgency { urgent, urgent_severities }: Urgency,
    out: &Sink,
) -> Result<String, Error> {
    let base = context.accounts()?.public_url()?.unwrap_or_default();
    if let Some(error) = urgent_severities.iter().find_map(|entry| UrgentPosts::check_severity(entry).err()) {
        return Err(Error::new(ErrorKind::Invalid, format!("{error}: {}", UrgentPosts::SEVERITY_REMEDY)));
    }
    let urgent = match (urgent, urgent_severities.is_empty()) {
        (true, false) => {
            return Err(Error::new(ErrorKind::Invalid, "make either all posts urgent, or some severities"));
        }
        (false, false) => Some(UrgentPosts::Severities(urgent_severities)),
        (all, true) => all.then_some(UrgentPosts::All),
    };
    let (token, token_sha256) = new_webhook_token()?;
    in_room(
        context,
        room,
        calls::add_webhook(name, Webhook { nick: nick.into(), token_sha256, urgent, heartbeat: None }),
    )
    .await?;
    out.send(Reply::Secret(Secret(warren_web::webhook::url(&base, room, name, token.expose())))).await;
    Ok(format!("Created the webhook {name} for {room}. Its URL cannot be shown again."))
}

pub(crate) async fn revoke(context: &Arc<Context>, room: &BareJid, name: &str) -> Result<String, Error> {
    in_room(context, room, calls::revoke_webhook(name)).await?;
    Ok(format!("Revoked the webhook {name} of {room}."))
}
