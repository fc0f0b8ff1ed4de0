//! Extracts the objects of a document: dispatches on their kind, checks their metadata and deserialises them.

use serde::de::DeserializeOwned;

use super::field_schema::SPECS;
use super::node::{Entry, Location, Node, Value};
use super::schema::{self, Fault};
use crate::k8s::{ByteString, Secret};
use crate::problem::{Reason, Resource};
use crate::suggest::closest;
use crate::validate::Declared;
use crate::{ALPHA_VERSION, GROUP, VERSION};

/// The fields of `ObjectMeta`. Those that an API server populates are accepted and ignored, so that the output of
/// `kubectl get -o yaml` can be used.
const METADATA_FIELDS: [&str; 15] = [
    "annotations",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generateName",
    "generation",
    "labels",
    "managedFields",
    "name",
    "namespace",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];
const SECRET_FIELDS: [&str; 7] = ["apiVersion", "kind", "metadata", "type", "immutable", "data", "stringData"];
/// The top-level fields of a custom resource. `status` is accepted and ignored.
const ROOT_FIELDS: [&str; 5] = ["apiVersion", "kind", "metadata", "spec", "status"];
/// In the order of [`SPECS`].
const KINDS: [&str; 3] = ["MucService", "FederationPeer", "FederatedRoom"];

/// Returns the items of a List, or else the document itself.
pub(super) fn objects(document: Node) -> Vec<Node> {
    match document.entry("items").map(|e| &e.node.value) {
        Some(Value::List(items)) if is_list(&document) => items.iter().cloned().flat_map(objects).collect(),
        _ => vec![document],
    }
}

/// Whether the document is a `v1` List or a typed list of one of Warren's kinds, as kubectl and the API server produce.
fn is_list(document: &Node) -> bool {
    let api = document.text("apiVersion").unwrap_or_default();
    let kind = document.text("kind").unwrap_or_default();
    let is_warren_list = || KINDS.iter().any(|k| kind.strip_suffix("List") == Some(*k)) && api.starts_with(GROUP);
    kind == "List" || is_warren_list()
}

/// Returns the object's kind, namespace and name, or `None` if it has no kind.
pub(super) fn identify(node: &Node) -> Option<Resource> {
    node.text("kind").map(|kind| resource(kind, node))
}

/// Parses one object and adds it to `declared`. If the object is invalid or of an unsupported kind, returns its faults
/// instead.
pub(super) fn read(node: &Node, declared: &mut Declared) -> Vec<Fault> {
    let mut faults = Vec::new();
    if !matches!(node.value, Value::Map(_)) {
        let message = format!("a document must be an object, but is {}", node.value.kind());
        let remedy = "start it with apiVersion and kind";
        faults.push(fault(node.location, "", Reason::InvalidObject, message, remedy));
        return faults;
    }
    for field in ["apiVersion", "kind"] {
        if node.text(field).is_none_or(str::is_empty) {
            let message = "the field is missing or not text";
            faults.push(fault(node.locate(field), field, Reason::InvalidObject, message, "it is required: add it"));
        }
    }
    let (Some(api), Some(kind)) = (node.text("apiVersion"), node.text("kind")) else {
        return faults;
    };
    let resource = resource(kind, node);
    if !faults.is_empty() {
        return faults;
    }
    match (api, KINDS.iter().position(|k| *k == kind)) {
        (api, Some(at)) if is_warren_api(api) => {
            check_unknown_fields(node, "", &ROOT_FIELDS, &mut faults);
            check_metadata(node, &mut faults);
            schema::check_spec(kind, &SPECS[at], node, &mut faults);
            if faults.is_empty() {
                match at {
                    0 => deserialize_into(node, &resource, &mut declared.services, &mut faults),
                    1 => deserialize_into(node, &resource, &mut declared.peers, &mut faults),
                    _ => deserialize_into(node, &resource, &mut declared.rooms, &mut faults),
                }
            }
        }
        ("v1", None) if kind == "Secret" => read_secret(node, &resource, declared, &mut faults),
        _ if is_list(node) => {
            let message = "a List must have a list in its items field";
            faults.push(fault(
                node.locate("items"),
                "items",
                Reason::InvalidObject,
                message,
                "write the objects under items",
            ));
        }
        (api, position) => faults.push(unsupported_kind(node, api, kind, position.is_some())),
    }
    faults
}

fn is_warren_api(api: &str) -> bool {
    matches!(api.split_once('/'), Some((GROUP, VERSION | ALPHA_VERSION)))
}

fn fault(
    location: Location,
    field: &str,
    reason: Reason,
    message: impl Into<String>,
    remedy: impl Into<String>,
) -> Fault {
    Fault { location, field: field.to_owned(), reason, message: message.into(), remedy: remedy.into() }
}

fn resource(kind: &str, node: &Node) -> Resource {
    let metadata = node.entry("metadata").map(|e| &e.node);
    let field = |key| metadata.and_then(|m| m.text(key)).filter(|t| !t.is_empty());
    Resource::new(kind, field("namespace").unwrap_or("default"), field("name").unwrap_or_default())
}

/// Reports an object that is neither a Warren resource nor a Secret. This is an error if it resembles a Warren
/// resource, and otherwise a warning.
fn unsupported_kind(node: &Node, api: &str, kind: &str, is_warren_kind: bool) -> Fault {
    let warren_api = format!("{GROUP}/{VERSION}");
    let in_group = api == GROUP || api.split_once('/').is_some_and(|(group, _)| group == GROUP);
    if is_warren_api(api) {
        let remedy = match closest(kind, KINDS) {
            Some(suggestion) => format!("did you mean {suggestion:?}?"),
            None => format!("{api} has {}", KINDS.join(", ")),
        };
        let message = format!("{api} has no kind {kind:?}");
        return fault(node.locate("kind"), "kind", Reason::UnknownKind, message, remedy);
    }
    let resembles_warren_kind = is_warren_kind || in_group || closest(kind, KINDS).is_some();
    if resembles_warren_kind || (kind == "Secret" && api != "v1") {
        let expected_api = if kind == "Secret" { "v1" } else { &warren_api };
        let message = format!("{api:?} is not an apiVersion of {kind}");
        let remedy = format!("write apiVersion: {expected_api}");
        return fault(node.locate("apiVersion"), "apiVersion", Reason::UnknownKind, message, remedy);
    }
    let suggestion = closest(kind, ["Secret"]).map_or_default(|k| format!("; did you mean {k:?}?"));
    let message = format!("{api} {kind} is not read by muc-node");
    let remedy = format!("only {warren_api} and v1/Secret are read{suggestion}");
    fault(node.locate("kind"), "kind", Reason::NotRead, message, remedy)
}

/// Refuses fields of the map `node` that are not `known`.
fn check_unknown_fields(node: &Node, prefix: &str, known: &[&str], faults: &mut Vec<Fault>) {
    let Value::Map(entries) = &node.value else { return };
    for entry in entries.iter().filter(|e| !known.contains(&e.key.as_str())) {
        let remedy = match closest(&entry.key, known.iter().copied()) {
            Some(suggestion) => format!("did you mean {suggestion:?}?"),
            None => format!("valid fields: {}", known.join(", ")),
        };
        let field = format!("{prefix}{}", entry.key);
        faults.push(fault(entry.location, &field, Reason::UnknownField, "there is no such field", remedy));
    }
}

fn check_metadata(node: &Node, faults: &mut Vec<Fault>) {
    let Some(entry) = node.entry("metadata") else {
        let remedy = "add it, with a name";
        faults.push(fault(node.location, "metadata", Reason::InvalidObject, "the field is missing", remedy));
        return;
    };
    let meta = &entry.node;
    if !matches!(meta.value, Value::Map(_)) {
        let message = format!("must be an object, but is {}", meta.value.kind());
        faults.push(fault(entry.location, "metadata", Reason::InvalidObject, message, "write an object with a name"));
        return;
    }
    check_unknown_fields(meta, "metadata.", &METADATA_FIELDS, faults);
    for (field, required) in [("name", true), ("namespace", false)] {
        let path = format!("metadata.{field}");
        let location = node.locate(&path);
        match meta.entry(field).map(|e| &e.node.value) {
            Some(Value::Text(text)) if is_name(text) => {}
            Some(Value::Text(text)) => {
                let message = format!("{text:?} is not a name");
                let remedy =
                    "write 1 to 63 lower-case letters, digits and '-', starting and ending with a letter or digit";
                faults.push(fault(location, &path, Reason::InvalidObject, message, remedy));
            }
            Some(Value::Null) | None if !required => {}
            Some(other) if !matches!(other, Value::Null) => {
                let message = format!("must be a string, but is {}", other.kind());
                faults.push(fault(location, &path, Reason::InvalidObject, message, "put the value in quotes"));
            }
            _ => {
                let remedy = "set a name; generateName is not supported";
                faults.push(fault(location, &path, Reason::InvalidObject, "the field is missing", remedy));
            }
        }
    }
    for field in ["labels", "annotations"] {
        let Some(Value::Map(entries)) = meta.entry(field).map(|e| &e.node.value) else { continue };
        for entry in entries.iter().filter(|e| !matches!(e.node.value, Value::Text(_))) {
            let path = format!("metadata.{field}.{}", entry.key);
            let message = format!("must be a string, but is {}", entry.node.value.kind());
            faults.push(fault(entry.location, &path, Reason::InvalidObject, message, "put the value in quotes"));
        }
    }
}

/// Whether `text` is valid as a namespace or as the name of a Warren resource. Dots are allowed, as in most Kubernetes
/// names.
fn is_name(text: &str) -> bool {
    let edge = |c: Option<char>| c.is_some_and(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    text.len() <= 63
        && edge(text.chars().next())
        && edge(text.chars().next_back())
        && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '.'))
}

/// Deserialises an object that passed the schema check, and appends it to `objects`. The metadata is reduced to the
/// name and the namespace, because fields such as uid and generation are meaningless without an API server.
fn deserialize_into<T: DeserializeOwned>(
    node: &Node,
    resource: &Resource,
    objects: &mut Vec<T>,
    faults: &mut Vec<Fault>,
) {
    let mut json = node.to_json();
    json["metadata"] = serde_json::json!({"name": resource.name, "namespace": resource.namespace});
    match serde_json::from_value(json) {
        Ok(object) => objects.push(object),
        // The object passed the schema check, so this error means that the schema accepts a value that the Rust type
        // rejects.
        Err(e) => faults.push(fault(node.location, "spec", Reason::InvalidObject, e.to_string(), "see the CRD")),
    }
}

fn read_secret(node: &Node, resource: &Resource, declared: &mut Declared, faults: &mut Vec<Fault>) {
    check_unknown_fields(node, "", &SECRET_FIELDS, faults);
    check_metadata(node, faults);
    for field in ["data", "stringData"] {
        let Some(entry) = node.entry(field) else { continue };
        let entries = match &entry.node.value {
            Value::Map(entries) => entries,
            Value::Null => continue,
            other => {
                let message = format!("must be an object, but is {}", other.kind());
                faults.push(fault(entry.location, field, Reason::InvalidObject, message, "write keys and values"));
                continue;
            }
        };
        for entry in entries {
            let path = format!("{field}.{}", entry.key);
            let (message, remedy) = match &entry.node.value {
                Value::Text(text) if field == "stringData" || base64(text).is_some() => continue,
                Value::Text(_) => ("is not base64".to_owned(), "encode the value, or write it under stringData"),
                other => (format!("must be a string, but is {}", other.kind()), "put the value in quotes"),
            };
            faults.push(fault(entry.location, &path, Reason::InvalidObject, message, remedy));
        }
    }
    if !faults.is_empty() {
        return;
    }
    let mut parsed = Secret::default();
    parsed.metadata.name = Some(resource.name.clone());
    parsed.metadata.namespace = Some(resource.namespace.clone());
    let texts = |field| {
        let Some(Value::Map(entries)) = node.entry(field).map(|e| &e.node.value) else { return Vec::new() };
        let text = |e: &Entry| match &e.node.value {
            Value::Text(text) => Some((e.key.clone(), text.clone())),
            _ => None,
        };
        entries.iter().filter_map(text).collect()
    };
    parsed.data = Some(texts("data").into_iter().filter_map(|(k, v)| Some((k, ByteString(base64(&v)?)))).collect());
    parsed.string_data = Some(texts("stringData").into_iter().collect());
    declared.secrets.add(&parsed);
}

fn base64(text: &str) -> Option<Vec<u8>> {
    // An API server also accepts line breaks in base64.
    let text: String = text.chars().filter(|c| !matches!(c, '\n' | '\r')).collect();
    data_encoding::BASE64.decode(text.as_bytes()).ok()
}
