//! Resolves `secretRef` from Secrets that the caller has read.

use std::collections::BTreeMap;
use std::fmt;

use crate::build::digest;
use crate::k8s::Secret;
use crate::problem::{Findings, Reason, Resource};
use crate::types::SecretKeyRef;

/// The values of Secrets, by namespace and name. The `Debug` output omits the values.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secrets(BTreeMap<(String, String), Content>);

#[derive(Clone, Default, PartialEq, Eq)]
struct Content {
    uid: Option<String>,
    values: BTreeMap<String, Vec<u8>>,
}

impl Secrets {
    /// Adds a Secret. As on an API server, `stringData` overrides `data`. The namespace defaults to `default`, and a
    /// Secret without a name is ignored.
    pub fn add(&mut self, secret: &Secret) {
        let Some(name) = secret.metadata.name.clone() else { return };
        let namespace = secret.metadata.namespace.clone().unwrap_or_else(|| "default".to_owned());
        let data = secret.data.iter().flatten().map(|(k, v)| (k.clone(), v.0.clone()));
        let text = secret.string_data.iter().flatten().map(|(k, v)| (k.clone(), v.clone().into_bytes()));
        let content = Content { uid: secret.metadata.uid.clone(), values: data.chain(text).collect() };
        self.0.insert((namespace, name), content);
    }

    /// Removes a Secret.
    pub fn remove(&mut self, namespace: &str, name: &str) {
        self.0.remove(&(namespace.to_owned(), name.to_owned()));
    }

    /// Whether the Secret `name` exists in `namespace`.
    pub(crate) fn contains(&self, namespace: &str, name: &str) -> bool {
        self.0.contains_key(&(namespace.to_owned(), name.to_owned()))
    }

    /// Returns the value that `reference` selects in `namespace`, if it exists.
    pub fn get(&self, namespace: &str, reference: &SecretKeyRef) -> Option<&[u8]> {
        self.0.get(&(namespace.to_owned(), reference.name.clone()))?.values.get(&reference.key).map(Vec::as_slice)
    }

    /// Returns a short hash of `text` that is safe to publish in a status or an annotation. `text` is a value derived
    /// from the Secret `name`, such as a connection string. Returns `None` if that Secret is unknown.
    ///
    /// The hash is salted with the Secret's uid, so an attacker who cannot read the Secret cannot test guesses of
    /// `text` against the hash.
    pub fn seal(&self, namespace: &str, name: &str, text: &[u8]) -> Option<String> {
        let content = self.0.get(&(namespace.to_owned(), name.to_owned()))?;
        Some(digest(&(&content.uid, text))[..16].to_owned())
    }

    /// Looks up `reference` in `namespace`, and reports a missing Secret or key as a problem with `field`.
    pub(crate) fn find(
        &self,
        namespace: &str,
        field: &str,
        reference: &SecretKeyRef,
        finding: &mut Findings,
    ) -> Option<&[u8]> {
        let SecretKeyRef { name, key } = reference;
        let Some(secret) = self.0.get(&(namespace.to_owned(), name.clone())) else {
            finding
                .refuse(
                    format!("{field}.name"),
                    Reason::SecretNotFound,
                    format!("there is no Secret {name:?} in namespace {namespace:?}"),
                    "create it (v1/Secret) in the same namespace, or correct the name",
                )
                .because = Some(Resource::new("Secret", namespace, name));
            return None;
        };
        let Some(value) = secret.values.get(key) else {
            let keys: Vec<_> = secret.values.keys().map(String::as_str).collect();
            finding.refuse(
                format!("{field}.key"),
                Reason::SecretNotFound,
                format!("Secret {namespace}/{name} has no key {key:?}"),
                match keys.as_slice() {
                    [] => "the Secret is empty".to_owned(),
                    keys => format!("available keys: {}", keys.join(", ")),
                },
            );
            return None;
        };
        Some(value)
    }

    /// Resolves `reference` to a bundle of CA certificates in PEM format.
    pub(crate) fn resolve_ca_bundle(
        &self,
        namespace: &str,
        field: &str,
        reference: &SecretKeyRef,
        finding: &mut Findings,
    ) -> Option<String> {
        let value = self.find(namespace, field, reference, finding)?;
        let pem = std::str::from_utf8(value).ok().filter(|text| text.contains("-----BEGIN CERTIFICATE-----"));
        if pem.is_none() {
            let SecretKeyRef { name, key } = reference;
            let message = format!("the value of {key:?} in Secret {namespace}/{name} contains no PEM certificate");
            finding.refuse(
                format!("{field}.key"),
                Reason::InvalidObject,
                message,
                "use the key with the CA certificates",
            );
        }
        pem.map(str::to_owned)
    }

    /// Resolves `reference` to a single line of text, and reports any other value as a problem with `field`.
    pub(crate) fn resolve(
        &self,
        namespace: &str,
        field: &str,
        reference: &SecretKeyRef,
        finding: &mut Findings,
    ) -> Option<String> {
        let value = self.find(namespace, field, reference, finding)?;
        let SecretKeyRef { name, key } = reference;
        let (message, remedy) = match std::str::from_utf8(value) {
            Err(_) => ("is not UTF-8 text", "write text, not binary data"),
            Ok("") => ("is empty", "give it a value"),
            // `echo | base64` appends a newline to the secret. The XMPP server would reject that secret with "not
            // authorized", which does not reveal the cause.
            Ok(text) if text.ends_with(['\n', '\r']) => (
                "ends with a line break",
                "remove it: use `printf %s` instead of `echo`, `>-` or quotes instead of `|`",
            ),
            Ok(text) if text.chars().any(char::is_control) => {
                ("contains control characters", "write a single line of text")
            }
            Ok(text) => return Some(text.to_owned()),
        };
        finding.refuse(
            format!("{field}.key"),
            Reason::InvalidObject,
            format!("the value of {key:?} in Secret {namespace}/{name} {message}"),
            remedy,
        );
        None
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::ByteString;

    fn secrets() -> Secrets {
        let mut secret = Secret::default();
        secret.metadata.name = Some("link".to_owned());
        secret.metadata.namespace = Some("chat".to_owned());
        secret.data = Some(
            [("both", "data"), ("echo", "x\n"), ("empty", ""), ("tab", "a\tb")]
                .map(|(k, v)| (k.to_owned(), ByteString(v.into())))
                .into_iter()
                .chain([("bytes".to_owned(), ByteString(vec![0xff]))])
                .collect(),
        );
        secret.string_data = Some([("both".to_owned(), "text".to_owned())].into());
        let mut all = Secrets::default();
        all.add(&secret);
        all
    }

    fn resolve(name: &str, key: &str) -> Result<String, (Reason, String, String)> {
        let mut finding = Findings::new(Resource::new("MucService", "chat", "s"));
        let reference = SecretKeyRef { name: name.to_owned(), key: key.to_owned() };
        let value = secrets().resolve("chat", "spec.ref", &reference, &mut finding);
        value.ok_or_else(|| {
            let p = finding.problems.remove(0);
            (p.reason, p.field, p.message)
        })
    }

    #[test]
    fn string_data_wins_over_data() {
        assert_eq!(resolve("link", "both"), Ok("text".to_owned()));
    }

    #[test]
    fn missing_and_unusable_values_are_reported() {
        let error = |name, key| resolve(name, key).unwrap_err();
        assert_eq!(error("lnk", "both").0, Reason::SecretNotFound);
        assert_eq!(error("lnk", "both").1, "spec.ref.name");
        assert_eq!(error("link", "bot").1, "spec.ref.key");
        for (key, expected) in
            [("bytes", "not UTF-8"), ("empty", "is empty"), ("echo", "a line break"), ("tab", "control characters")]
        {
            let (reason, field, message) = error("link", key);
            assert_eq!((reason, field.as_str()), (Reason::InvalidObject, "spec.ref.key"));
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn seal_depends_on_the_text_and_the_secret_uid() {
        let seal = |uid: &str, text: &str| {
            let mut secret = Secret::default();
            (secret.metadata.name, secret.metadata.uid) = (Some("db".to_owned()), Some(uid.to_owned()));
            let mut all = Secrets::default();
            all.add(&secret);
            all.seal("default", "db", text.as_bytes()).unwrap()
        };
        assert_eq!(seal("a", "x"), seal("a", "x"));
        assert_ne!(seal("a", "x"), seal("a", "y"));
        assert_ne!(seal("a", "x"), seal("b", "x"));
    }

    #[test]
    fn values_are_not_printed() {
        assert_eq!(format!("{:?}", secrets()), r#"{("chat", "link")}"#);
    }
}
