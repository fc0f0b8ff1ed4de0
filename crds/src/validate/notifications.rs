//! Validates `spec.clients.notifications`.

use warren_model::{NotificationsConfig, NtfyConfig};

use super::clients::origin;
use crate::clients::{ClientsSpec, NtfySpec};
use crate::problem::{Findings, Reason};
use crate::secrets::Secrets;

fn field(name: &str) -> String {
    format!("spec.clients.notifications.{name}")
}

pub(super) fn service(
    clients: &ClientsSpec,
    ns: &str,
    secrets: &Secrets,
    finding: &mut Findings,
) -> NotificationsConfig {
    let Some(spec) = &clients.notifications else { return NotificationsConfig::default() };
    let config = NotificationsConfig {
        web_push: spec.web_push.unwrap_or_default(),
        push_origins: (spec.push_origins.iter().enumerate())
            .filter_map(|(i, url)| origin(&field(&format!("pushOrigins[{i}]")), url, finding))
            .collect(),
        contact: spec.contact.clone(),
        ca: (spec.ca_secret_ref.as_ref())
            .and_then(|reference| secrets.resolve_ca_bundle(ns, &field("caSecretRef"), reference, finding)),
        ntfy: spec.ntfy.as_ref().and_then(|spec| ntfy(spec, ns, secrets, finding)),
    };
    if config.is_enabled() && clients.public_url.is_none() {
        let message = "notifications need publicUrl, because users subscribe in the browser";
        let remedy = "write the address at which browsers reach the service, such as https://chat.example.org";
        finding.refuse("spec.clients.publicUrl", Reason::InvalidObject, message, remedy);
    }
    if spec.contact.as_deref().is_some_and(|contact| !is_contact(contact)) {
        let remedy = "write a public address, such as mailto:ops@example.org or https://example.org";
        finding.refuse(field("contact"), Reason::InvalidObject, "the contact is no mailto: or https: URL", remedy);
    }
    if spec.web_push.is_none() && !spec.push_origins.is_empty() {
        let message = "the field has no effect, because Web Push is off";
        finding.warn(field("pushOrigins"), Reason::InvalidObject, message, "set webPush: true, or delete the field");
    }
    config
}

fn is_contact(url: &str) -> bool {
    let address = url.strip_prefix("mailto:").filter(|address| address.contains('@')).or(url.strip_prefix("https://"));
    address.is_some_and(|address| address.contains('.') && address.bytes().all(|byte| byte.is_ascii_graphic()))
}

fn ntfy(spec: &NtfySpec, ns: &str, secrets: &Secrets, finding: &mut Findings) -> Option<NtfyConfig> {
    let token = (spec.token_secret_ref.as_ref())
        .and_then(|reference| secrets.resolve(ns, &field("ntfy.tokenSecretRef"), reference, finding));
    if token.as_ref().is_some_and(|token| !token.bytes().all(|b| b.is_ascii_graphic())) {
        let message = "the token must consist of ASCII characters, without spaces";
        let remedy = "write only the word starting with tk_ that `ntfy token add USER` prints";
        finding.refuse(field("ntfy.tokenSecretRef.key"), Reason::InvalidObject, message, remedy);
    }
    let public_url = spec.public_url.as_ref().and_then(|url| origin(&field("ntfy.publicUrl"), url, finding));
    // ntfy would take a path for a topic, and publish the notifications of all users there.
    let url = origin(&field("ntfy.url"), &spec.url, finding)?;
    let public_url = public_url.unwrap_or_else(|| url.clone());
    Some(NtfyConfig { url, public_url, token, include_text: spec.include_text.unwrap_or_default() })
}
