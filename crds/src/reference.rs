//! Generates the API reference, `docs/reference/api.md`, from the schemas.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{JSONSchemaProps, JSONSchemaPropsOrArray};

const INTRODUCTION: &str = "<!-- Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit. -->
# API reference

This page lists the `spec` fields of Warren's three custom resources, in API version `warren.chat/v1`. The same manifests work
with `kubectl apply` and `muc-node serve --manifests`, and unknown fields are errors. `kubectl explain` shows the same descriptions.
`warren.chat/v1alpha1` has the same fields and [stays valid](../upgrading.md#api-versions).

A *Secret key* is an object with two required fields: the `name` of a Secret in the same namespace, and a `key` in its `data` or
`stringData`. A password or token must not end with a line break. A boolean is false by default, unless its row says otherwise.

See also the [concepts](../concepts.md), the [example manifests](../../examples), the [status conditions](operator.md#status-conditions)
and the [API design](../internals/design/0002-api.md).
";

/// The lists whose items have all fields of their counterparts in a Pod.
const POD_FIELDS: [&str; 2] = ["podTemplate.imagePullSecrets", "podTemplate.tolerations"];

/// Renders the API reference as Markdown.
#[must_use]
pub fn reference() -> String {
    let mut page = INTRODUCTION.to_owned();
    let mut described = BTreeMap::new();
    for crd in crate::crds_without_tombstones() {
        let schema = crd.spec.versions.first().and_then(|version| version.schema.as_ref()?.open_api_v3_schema.as_ref());
        let Some(schema) = schema else { continue };
        let kind = &crd.spec.names.kind;
        let description = schema.description.as_deref().unwrap_or_default();
        let _ = write!(
            page,
            "\n## {kind}\n\n{description}\n\n| Field in `spec` | Type | Description |\n| --- | --- | --- |\n"
        );
        if let Some(spec) = schema.properties.as_ref().and_then(|properties| properties.get("spec")) {
            add_rows(&mut page, &mut described, kind, "", spec);
        }
    }
    page
}

/// Adds a table row for each field below `path`. `described` has the objects so far, by the descriptions of their fields,
/// so that a type that occurs twice is described once.
fn add_rows(
    page: &mut String,
    described: &mut BTreeMap<Vec<String>, String>,
    kind: &str,
    path: &str,
    schema: &JSONSchemaProps,
) {
    for (name, field) in schema.properties.iter().flatten() {
        let path = format!("{path}{name}");
        let required = schema.required.iter().flatten().any(|required| required == name);
        let required = if required { "**Required.** " } else { "" };
        let _ = write!(page, "| `{path}` | {} | {required}{}", type_name(field), description(field));
        let (inner, prefix) = match &field.items {
            Some(JSONSchemaPropsOrArray::Schema(item)) => (&**item, format!("{path}[].")),
            _ => (field, format!("{path}.")),
        };
        let fields: Vec<_> =
            inner.properties.iter().flatten().map(|(name, field)| format!("{name} {}", description(field))).collect();
        if fields.is_empty() || is_secret_key(inner) {
            page.push_str(" |\n");
        } else if POD_FIELDS.contains(&path.as_str()) {
            page.push_str(" Its fields are as in a Pod. |\n");
        } else if let Some(first) = described.get(&fields) {
            let _ = writeln!(page, " Its fields are as in {first}. |");
        } else {
            described.insert(fields, format!("`{path}` of a {kind}"));
            page.push_str(" |\n");
            add_rows(page, described, kind, &prefix, inner);
        }
    }
}

/// The field's description, without what its type and the introduction say.
fn description(field: &JSONSchemaProps) -> String {
    let text = field.description.as_deref().unwrap_or_default().replace('\n', " ").replace('|', "\\|");
    text.replace("The Secret key that holds the ", "The ").trim_end_matches(" Default false.").to_owned()
}

/// Whether the schema is that of a `SecretKeyRef`, whose fields the introduction describes once.
fn is_secret_key(schema: &JSONSchemaProps) -> bool {
    schema.properties.as_ref().is_some_and(|properties| properties.keys().eq(["key", "name"]))
}

fn type_name(schema: &JSONSchemaProps) -> String {
    if is_secret_key(schema) {
        return "Secret key".to_owned();
    }
    if let Some(values) = &schema.enum_ {
        return values.iter().filter_map(|value| value.0.as_str()).collect::<Vec<_>>().join(", ");
    }
    if schema.x_kubernetes_int_or_string == Some(true) {
        let is_duration = schema.pattern.as_deref() == Some(crate::units::DURATION);
        return if is_duration { "duration" } else { "quantity" }.to_owned();
    }
    match &schema.items {
        Some(JSONSchemaPropsOrArray::Schema(item)) => format!("list of {}", type_name(item)),
        _ => schema.type_.clone().unwrap_or_default(),
    }
}
