//! `docs/api.md`: every field, for people who read it without a cluster.

use std::fmt::Write as _;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{JSONSchemaProps, JSONSchemaPropsOrArray};

const INTRODUCTION: &str = "<!-- Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit. -->
# Every field

The three kinds, for `kubectl apply` and for `muc-node serve --manifests`; `kubectl explain` says the same. An unknown field is an error. Why
they look as they do, and what status says: [design](design/0002-api.md). Examples: [examples](../examples).
";

/// The page, as Markdown.
#[must_use]
pub fn reference() -> String {
    let mut page = INTRODUCTION.to_owned();
    for crd in crate::crds() {
        let schema = crd.spec.versions.first().and_then(|version| version.schema.as_ref()?.open_api_v3_schema.as_ref());
        let Some(schema) = schema else { continue };
        let about = schema.description.as_deref().unwrap_or_default();
        let _ = write!(
            page,
            "\n## {}\n\n{about}\n\n| `spec.` | type | meaning |\n| --- | --- | --- |\n",
            crd.spec.names.kind
        );
        if let Some(spec) = schema.properties.as_ref().and_then(|properties| properties.get("spec")) {
            rows("", spec, &mut page);
        }
    }
    page
}

fn rows(path: &str, schema: &JSONSchemaProps, page: &mut String) {
    for (name, field) in schema.properties.iter().flatten() {
        let path = format!("{path}{name}");
        let required = schema.required.iter().flatten().any(|required| required == name);
        let about = field.description.as_deref().unwrap_or_default().replace('\n', " ").replace('|', "\\|");
        let required = if required { "**Required.** " } else { "" };
        let _ = writeln!(page, "| `{path}` | {} | {required}{about} |", kind(field));
        match &field.items {
            Some(JSONSchemaPropsOrArray::Schema(item)) => rows(&format!("{path}[]."), item, page),
            _ => rows(&format!("{path}."), field, page),
        }
    }
}

fn kind(schema: &JSONSchemaProps) -> String {
    if let Some(values) = &schema.enum_ {
        return values.iter().filter_map(|value| value.0.as_str()).collect::<Vec<_>>().join(", ");
    }
    if schema.x_kubernetes_int_or_string == Some(true) {
        let is_duration = schema.pattern.as_deref() == Some(crate::units::DURATION);
        return if is_duration { "duration" } else { "quantity" }.to_owned();
    }
    match &schema.items {
        Some(JSONSchemaPropsOrArray::Schema(item)) => format!("list of {}", kind(item)),
        _ => schema.type_.clone().unwrap_or_default(),
    }
}
