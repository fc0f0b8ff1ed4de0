//! Checks of the bearer tokens of a room's webhooks and HTTP API.

use sha2::{Digest, Sha256};

use super::clients::public_url;
use super::{name, namespace};
use crate::problem::{Findings, Reason, Resource};
use crate::room::FederatedRoom;
use crate::secrets::Secrets;
use crate::service::MucService;
use crate::types::SecretKeyRef;

/// A token is stored as an unsalted hash, so it must be too long to guess.
const MIN_TOKEN_CHARS: usize = 16;

/// A field that has `tokenSecretRef` and `generateSecret`.
pub(super) struct TokenSource<'a> {
    field: String,
    /// What the token is for, as the subject of a message.
    subject: &'static str,
    namespace: &'a str,
    reference: SecretKeyRef,
    is_given: bool,
    is_generated: bool,
}

impl<'a> TokenSource<'a> {
    pub(super) fn of_webhook(room: &'a FederatedRoom, index: usize) -> Self {
        let spec = &room.spec.webhooks[index];
        Self {
            field: format!("spec.webhooks[{index}]"),
            subject: "a webhook",
            namespace: namespace(&room.metadata),
            reference: spec.token(name(&room.metadata)),
            is_given: spec.token_secret_ref.is_some(),
            is_generated: spec.generate_secret == Some(true),
        }
    }

    pub(super) fn of_api(room: &'a FederatedRoom) -> Option<Self> {
        let spec = room.spec.api.as_ref()?;
        Some(Self {
            field: "spec.api".to_owned(),
            subject: "the API",
            namespace: namespace(&room.metadata),
            reference: spec.token(name(&room.metadata)),
            is_given: spec.token_secret_ref.is_some(),
            is_generated: spec.generate_secret == Some(true),
        })
    }

    /// Returns the hash of the token. `host` is the room's service.
    pub(super) fn resolve(
        &self,
        host: Option<&MucService>,
        secrets: &Secrets,
        finding: &mut Findings,
    ) -> Option<[u8; 32]> {
        let token = self.read(host, secrets, finding)?;
        if !is_strong(&token) {
            let message = format!("the token must have at least {MIN_TOKEN_CHARS} ASCII characters, and no spaces");
            let remedy = "generate one with `openssl rand -hex 24`";
            finding.refuse(format!("{}.tokenSecretRef.key", self.field), Reason::InvalidObject, message, remedy);
        }
        Some(hash(&token))
    }

    fn read(&self, host: Option<&MucService>, secrets: &Secrets, finding: &mut Findings) -> Option<String> {
        let Self { field, subject, namespace, reference, .. } = self;
        if self.is_generated == self.is_given {
            let message = format!("{subject} needs exactly one source of its token");
            finding.refuse(
                field.clone(),
                Reason::InvalidObject,
                message,
                "write either tokenSecretRef or generateSecret: true",
            );
            return None;
        }
        if self.is_given {
            return secrets.resolve(namespace, &format!("{field}.tokenSecretRef"), reference, finding);
        }
        let field = format!("{field}.generateSecret");
        if public_url(host?).is_none() {
            let remedy = "set spec.clients.publicUrl in the MucService, or use tokenSecretRef";
            finding.refuse(field, Reason::InvalidObject, format!("the URL of {subject} is unknown"), remedy);
            return None;
        }
        if secrets.get(namespace, reference).is_none() {
            let message = format!("there is no Secret {:?} with the key token", reference.name);
            let remedy = "only the operator generates it; without one, create it or use tokenSecretRef";
            finding.refuse(field, Reason::SecretNotFound, message, remedy).because =
                Some(Resource::new("Secret", *namespace, reference.name.clone()));
            return None;
        }
        secrets.resolve(namespace, &field, reference, finding)
    }
}

pub(super) fn is_strong(token: &str) -> bool {
    token.len() >= MIN_TOKEN_CHARS && token.bytes().all(|b| b.is_ascii_graphic())
}

pub(super) fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token).into()
}
