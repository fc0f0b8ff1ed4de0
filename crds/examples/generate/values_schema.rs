//! Converts the `spec` schemas of the CRDs to JSON Schema. Helm uses the result to validate the chart values `rooms`,
//! `peers` and `service`.
//!
//! The API server drops or merely warns about an unknown field, so a misplaced `membersOnly` would leave a room open.
//! The converted schemas reject unknown fields. CEL rules are left to the API server.

use serde_json::{Map, Value, json};

use crate::Result;

/// The start of the generated part of a `values.schema.json`. The text before it is maintained by hand.
const MARKER: &str = "\n  \"$defs\": ";
const NOTICE: &str = "Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit.";
/// The keywords that mean the same in OpenAPI and JSON Schema.
const COMMON_KEYWORDS: [&str; 9] =
    ["minimum", "maximum", "minLength", "maxLength", "pattern", "minItems", "maxItems", "maxProperties", "required"];

/// Replaces the generated part of a `values.schema.json`.
pub(crate) fn update(file: &str) -> Result<String> {
    let (manual, _) = file.split_once(MARKER).ok_or("the last key must be $defs")?;
    let mut definitions = Map::new();
    for crd in warren_crds::crds_without_tombstones() {
        let version = serde_json::to_value(&crd.spec.versions[0])?;
        let mut spec = convert(&version["schema"]["openAPIV3Schema"]["properties"]["spec"]);
        // The charts fill in the required fields of a service and of a room, so the user's values may omit them.
        if crd.spec.names.kind != "FederationPeer" {
            spec.remove("required");
        }
        if let Some(Value::Object(clients)) = spec["properties"].get_mut("clients") {
            clients.remove("required");
        }
        spec.insert("$comment".into(), NOTICE.into());
        definitions.insert(crd.spec.names.kind, spec.into());
    }
    let mut definitions = Value::Object(definitions);
    definitions.sort_all_objects();
    Ok(format!("{manual}{MARKER}{}\n}}\n", format_schema(&definitions, 1)))
}

fn convert(schema: &Value) -> Map<String, Value> {
    let common = COMMON_KEYWORDS.iter().filter_map(|&keyword| Some((keyword.to_owned(), schema.get(keyword)?.clone())));
    let mut converted: Map<String, Value> = common.collect();
    // Null is allowed everywhere, because the API server treats it as an omitted field.
    let types = match schema.get("type") {
        Some(name) => json!([name, "null"]),
        None => json!(["number", "string", "null"]),
    };
    converted.insert("type".into(), types);
    if let Some(values) = schema["enum"].as_array() {
        let values = values.iter().filter(|value| !value.is_null()).cloned();
        converted.insert("enum".into(), values.chain([Value::Null]).collect());
    }
    if let Some(properties) = schema["properties"].as_object() {
        let properties = properties.iter().map(|(name, property)| (name.clone(), convert(property).into()));
        converted.insert("properties".into(), Value::Object(properties.collect()));
        converted.insert("additionalProperties".into(), false.into());
    }
    for keyword in ["items", "additionalProperties"] {
        if schema[keyword].is_object() {
            converted.insert(keyword.into(), convert(&schema[keyword]).into());
        }
    }
    converted
}

/// Formats JSON with indentation. An object that contains no other object stays on a single line.
fn format_schema(value: &Value, depth: usize) -> String {
    let Some(object) = value.as_object().filter(|object| object.values().any(Value::is_object)) else {
        return value.to_string();
    };
    let indent = "  ".repeat(depth);
    let members = object.iter().map(|(key, value)| format!("{indent}  \"{key}\": {}", format_schema(value, depth + 1)));
    format!("{{\n{}\n{indent}}}", members.collect::<Vec<_>>().join(",\n"))
}
