//! Extracts the parts of Warren's public interface that are defined in files: the CRDs and the values of the Helm
//! charts.

use std::path::Path;

use serde_json::{Map, Value, json};

use super::{entries, names, object, read};

/// Returns a JSON Schema for each CRD and chart under `root`, which is either the repository or the snapshot of a
/// release.
pub fn interface(root: &Path) -> Map<String, Value> {
    let yaml = |path: &Path| serde_saphyr::from_str::<Value>(&read(path)).unwrap();
    let mut parts = Map::new();
    for (_, path) in entries(&root.join("crds/yaml")) {
        let definition = &yaml(&path)["spec"];
        parts.insert(definition["names"]["kind"].as_str().unwrap().to_owned(), crd(definition));
    }
    for (name, chart) in entries(&root.join("charts")).into_iter().filter(|(_, chart)| chart.is_dir()) {
        let schema = serde_json::from_str(&read(&chart.join("values.schema.json"))).unwrap();
        let values = helm_defaults(&yaml(&chart.join("values.yaml")));
        parts.insert(format!("charts/{name}"), object([("schema", schema), ("values", values)]));
    }
    parts
}

fn crd(definition: &Value) -> Value {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let served = list(&definition["versions"]).into_iter().filter(|version| version["served"] == true);
    let versions = served.map(|mut version| {
        let mut schema = version["schema"]["openAPIV3Schema"].take();
        // The other version has the same fields, without descriptions.
        if version["name"] == warren_crds::VERSION {
            add_documented_defaults(&mut schema);
        }
        let columns = list(&version["additionalPrinterColumns"]);
        let columns = columns.iter().map(|column| (text(&column["name"]), json!({"const": column["jsonPath"]})));
        let subresources = version["subresources"].as_object().cloned().unwrap_or_default();
        let properties = &mut schema["properties"];
        properties["(columns)"] = object(columns);
        properties["(selectable)"] = names(list(&version["selectableFields"]).iter().map(|f| text(&f["jsonPath"])));
        properties["(subresources)"] =
            object(subresources.into_iter().map(|(name, paths)| (name, json!({"const": paths}))));
        (text(&version["name"]), schema)
    });
    let identity = [
        ("group", json!({"const": definition["group"]})),
        ("scope", json!({"const": definition["scope"]})),
        ("plural", json!({"const": definition["names"]["plural"]})),
        ("shortNames", names(list(&definition["names"]["shortNames"]).iter().map(text))),
        ("categories", names(list(&definition["names"]["categories"]).iter().map(text))),
    ];
    object(versions.chain(identity.map(|(name, schema)| (name.to_owned(), schema))))
}

/// Finds the default that a field's description states, and copies it into the field's `default` keyword. The schema
/// comparison then detects a change of that default. Most defaults appear only in descriptions, because Warren applies
/// them itself and the API server does not.
fn add_documented_defaults(schema: &mut Value) {
    if schema["default"].is_null()
        && let Some(default) = documented_default(schema)
    {
        schema["default"] = default;
    }
    if let Some(items) = schema.get_mut("items") {
        add_documented_defaults(items);
    }
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    properties.into_iter().flat_map(Map::values_mut).for_each(add_documented_defaults);
}

/// Extracts the default from a field's description. It recognises a number, duration or boolean after the word
/// "Default", as in "Default 35s", and an enum value before "(default", as in "Hide (default)".
fn documented_default(schema: &Value) -> Option<Value> {
    let description = schema["description"].as_str()?;
    if let (Some(values), Some((before, _))) = (schema["enum"].as_array(), description.split_once("(default")) {
        let mut words = before.rsplit(|c: char| !c.is_alphanumeric());
        return words.find(|word| values.contains(&json!(word))).map(Value::from);
    }
    let word = description.split_whitespace().skip_while(|word| *word != "Default").nth(1)?;
    let word = word.trim_end_matches(['.', ',', ';', ':']);
    let is_duration = word.starts_with(|c: char| c.is_ascii_digit());
    serde_json::from_str(word).ok().or_else(|| is_duration.then(|| word.into()))
}

fn helm_defaults(values: &Value) -> Value {
    match values.as_object().filter(|values| !values.is_empty()) {
        Some(values) => object(values.iter().map(|(name, value)| (name, helm_defaults(value)))),
        None => json!({"default": values}),
    }
}

mod tests {
    use super::super::{compare, repository};
    use super::*;

    /// Replaces `old` with `new` in a temporary copy of `file`, and returns the incompatible changes that this causes.
    fn changes_after(file: &str, old: &str, new: &str) -> Vec<String> {
        let copy = tempfile::tempdir().unwrap();
        for path in ["crds/yaml/federatedrooms.yaml", "charts/warren/values.yaml", "charts/warren/values.schema.json"] {
            std::fs::create_dir_all(copy.path().join(path).parent().unwrap()).unwrap();
            std::fs::copy(repository().join(path), copy.path().join(path)).unwrap();
        }
        let before = object(interface(copy.path()));
        std::fs::write(copy.path().join(file), read(&copy.path().join(file)).replacen(old, new, 1)).unwrap();
        compare(&before, &object(interface(copy.path())))
    }

    #[test]
    fn edits_of_a_crd_are_detected() {
        for (old, new, expected) in [
            ("- froom", "- room", "FederatedRoom.shortNames.froom: removed"),
            ("served: true", "served: false", "FederatedRoom.v1: removed"),
            ("name: JID", "name: Address", "FederatedRoom.v1.(columns).JID: removed"),
            ("default: Retain", "default: Destroy", "FederatedRoom.v1.spec.deletionPolicy: default Retain -> Destroy"),
            ("Default 50.", "Default 20.", "FederatedRoom.v1.spec.config.history.maxMessages: default 50 -> 20"),
        ] {
            assert_eq!(changes_after("crds/yaml/federatedrooms.yaml", old, new), [expected]);
        }
    }

    #[test]
    fn edits_of_a_chart_are_detected() {
        for (file, old, new, expected) in [
            ("values.yaml", "\nreplicas: 2", "\nreplicas: 1", "charts/warren.values.replicas: default 2 -> 1"),
            ("values.yaml", "\nlog:", "\nlogLevel:", "charts/warren.values.log: removed"),
            ("values.schema.json", "\"maximum\": 9", "\"maximum\": 3", "charts/warren.schema.replicas: maximum 9 -> 3"),
        ] {
            assert_eq!(changes_after(&format!("charts/warren/{file}"), old, new), [expected]);
        }
    }

    #[test]
    fn defaults_are_read_from_descriptions() {
        let default = |text: &str| documented_default(&json!({"description": text, "enum": ["Keep", "Hide"]}));
        assert_eq!(default("A timeout. Default 35s; 1s to 10m."), Some(json!("35s")));
        assert_eq!(default("A switch. Default\ntrue."), Some(json!(true)));
        assert_eq!(default("Keep: it stays. Hide: it is hidden (default)."), Some(json!("Hide")));
        assert_eq!(default("Default: that of the service."), None);
    }
}
