//! The errors and warnings that `validate` and the manifest reader report.

use std::fmt;

use warren_model::{ObjectKind, ObjectName};

/// The machine-readable reason for a problem. The names are a stable API: conditions, alerts and scripts compare them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// The referenced MucService does not exist or is invalid. For a FederationPeer, its namespace has no MucService.
    ServiceNotFound,
    /// The MucService does not allow rooms from this namespace (`allowedRooms`).
    NamespaceNotAllowed,
    /// Another object has the same address (rooms) or the same domain (services, peers).
    JidConflict,
    /// Another MucService uses the same database.
    DatabaseInUse,
    /// The localpart is invalid according to RFC 7622.
    InvalidLocalpart,
    /// The referenced FederationPeer does not exist in the service's namespace, or is invalid.
    PeerNotFound,
    /// `FederationPeer.spec.auth` is set, but the service connects as a component (XEP-0114). The XMPP server then
    /// authenticates peers, so Warren cannot enforce the setting.
    AuthNotEnforceable,
    /// The service accepts both certificates and dialback, and the FederationPeer does not choose.
    AuthUndecided,
    /// A room is semi-anonymous, and another site may join it. That site would see the occupants' real JIDs, so the
    /// room must consent by setting `jidExposure`, but it does not.
    JidExposureUndecided,
    /// The referenced Secret or key does not exist.
    SecretNotFound,
    /// The field or its value is no longer part of the API. The remedy names its replacement.
    RemovedField,
    /// A field has an invalid value. The message gives the details.
    InvalidObject,
    /// Manifests only: no such field.
    UnknownField,
    /// Manifests only: no such `apiVersion` or `kind`.
    UnknownKind,
    /// Manifests only: two objects have the same kind, namespace and name.
    DuplicateObject,
    /// Manifests only: the file cannot be read, or is not YAML or JSON.
    UnreadableManifest,
    /// Manifests only, a warning: a part of the input is not read, such as an object of another API.
    NotRead,
    /// A warning: an entry is well-formed but cannot match the user, room or host that it appears to name.
    NeverMatches,
    /// A warning: a password is short, or looks like a hash that Warren cannot use.
    WeakPassword,
    /// The room's name or one of its settings exceeds the permissions of its tenant (`allowedRooms.tenants`).
    NotPermitted,
}

impl Reason {
    /// All reasons.
    pub const ALL: [Self; 20] = [
        Self::ServiceNotFound,
        Self::NamespaceNotAllowed,
        Self::JidConflict,
        Self::DatabaseInUse,
        Self::InvalidLocalpart,
        Self::PeerNotFound,
        Self::AuthNotEnforceable,
        Self::AuthUndecided,
        Self::JidExposureUndecided,
        Self::SecretNotFound,
        Self::RemovedField,
        Self::InvalidObject,
        Self::UnknownField,
        Self::UnknownKind,
        Self::DuplicateObject,
        Self::UnreadableManifest,
        Self::NotRead,
        Self::NeverMatches,
        Self::WeakPassword,
        Self::NotPermitted,
    ];

    /// Returns the name used in conditions and reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ServiceNotFound => "ServiceNotFound",
            Self::NamespaceNotAllowed => "NamespaceNotAllowed",
            Self::JidConflict => "JidConflict",
            Self::DatabaseInUse => "DatabaseInUse",
            Self::InvalidLocalpart => "InvalidLocalpart",
            Self::PeerNotFound => "PeerNotFound",
            Self::AuthNotEnforceable => "AuthNotEnforceable",
            Self::AuthUndecided => "AuthUndecided",
            Self::JidExposureUndecided => "JidExposureUndecided",
            Self::SecretNotFound => "SecretNotFound",
            Self::RemovedField => "RemovedField",
            Self::InvalidObject => "InvalidObject",
            Self::UnknownField => "UnknownField",
            Self::UnknownKind => "UnknownKind",
            Self::DuplicateObject => "DuplicateObject",
            Self::UnreadableManifest => "UnreadableManifest",
            Self::NotRead => "NotRead",
            Self::NeverMatches => "NeverMatches",
            Self::WeakPassword => "WeakPassword",
            Self::NotPermitted => "NotPermitted",
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The kind, namespace and name of any Kubernetes object. Unlike `ObjectName`, it also covers Secrets and unknown
/// kinds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource {
    /// The kind, as written in the manifest.
    pub kind: String,
    /// The namespace, or `default` if the manifest has none.
    pub namespace: String,
    /// The name, or empty if the manifest has none.
    pub name: String,
}

impl Resource {
    /// Creates a resource identifier.
    pub fn new(kind: impl Into<String>, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self { kind: kind.into(), namespace: namespace.into(), name: name.into() }
    }

    /// Converts to the name that `warren_control` uses. Returns `None` for kinds other than Warren's.
    pub fn object_name(&self) -> Option<ObjectName> {
        let kind = [ObjectKind::MucService, ObjectKind::FederationPeer, ObjectKind::FederatedRoom]
            .into_iter()
            .find(|k| k.as_str() == self.kind)?;
        Some(ObjectName { kind, namespace: self.namespace.clone(), name: self.name.clone() })
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = if self.name.is_empty() { "(no name)" } else { &self.name };
        write!(f, "{} {}/{name}", self.kind, self.namespace)
    }
}

/// An error or warning about one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The affected object.
    pub resource: Resource,
    /// The field, such as `spec.federation.uplink.candidates[0].peer`.
    pub field: String,
    /// The machine-readable reason.
    pub reason: Reason,
    /// The cause, as a sentence without a full stop. It never contains a secret.
    pub message: String,
    /// How to fix the problem.
    pub remedy: String,
    /// If this problem arises because another object is missing or invalid, that other object. A report may omit this
    /// problem if it already lists the other object's problems.
    pub because: Option<Resource>,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {} ({}); {}", self.resource, self.field, self.message, self.reason, self.remedy)
    }
}

/// Collects the errors and warnings of one object.
pub(crate) struct Findings {
    pub(crate) resource: Resource,
    pub(crate) problems: Vec<Problem>,
    pub(crate) warnings: Vec<Problem>,
}

impl Findings {
    pub(crate) fn new(resource: Resource) -> Self {
        Self { resource, problems: Vec::new(), warnings: Vec::new() }
    }

    /// Records a warning, which does not prevent the object from being accepted.
    pub(crate) fn warn(
        &mut self,
        field: impl Into<String>,
        reason: Reason,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        let (field, message, remedy) = (field.into(), message.into(), remedy.into());
        self.warnings.push(Problem { resource: self.resource.clone(), field, reason, message, remedy, because: None });
    }

    pub(crate) fn refuse(
        &mut self,
        field: impl Into<String>,
        reason: Reason,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> &mut Problem {
        let at = self.problems.len();
        self.problems.push(Problem {
            resource: self.resource.clone(),
            field: field.into(),
            reason,
            message: message.into(),
            remedy: remedy.into(),
            because: None,
        });
        &mut self.problems[at]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_names_are_stable() {
        let spelled: Vec<_> = Reason::ALL.iter().map(ToString::to_string).collect();
        assert_eq!(
            spelled,
            [
                "ServiceNotFound",
                "NamespaceNotAllowed",
                "JidConflict",
                "DatabaseInUse",
                "InvalidLocalpart",
                "PeerNotFound",
                "AuthNotEnforceable",
                "AuthUndecided",
                "JidExposureUndecided",
                "SecretNotFound",
                "RemovedField",
                "InvalidObject",
                "UnknownField",
                "UnknownKind",
                "DuplicateObject",
                "UnreadableManifest",
                "NotRead",
                "NeverMatches",
                "WeakPassword",
                "NotPermitted",
            ]
        );
        // Each variant has the same name as its public string.
        for r in Reason::ALL {
            assert_eq!(format!("{r:?}"), r.as_str());
        }
    }
}
