//! Checks a document against its kind's schema, as an API server does, and reports every violation with its location.
//!
//! The check covers types, required and unknown fields, enums, bounds and list keys. It does not evaluate patterns or
//! CEL rules, because `validate` has equivalent checks with better messages.

use super::field_schema::FieldSchema;
use super::node::{Location, Node, Value};
use crate::k8s::Time;
use crate::problem::Reason;
use crate::suggest::closest;
use crate::units;
use crate::validate::removed;

/// A problem at one location in a document.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) location: Location,
    pub(super) field: String,
    pub(super) reason: Reason,
    pub(super) message: String,
    pub(super) remedy: String,
}

/// Checks the `spec` of a document, which every kind requires.
pub(super) fn check_spec(kind: &str, schema: &FieldSchema, document: &Node, faults: &mut Vec<Fault>) {
    let mut checker = SchemaChecker { kind, faults };
    match document.entry("spec") {
        Some(entry) => checker.value(schema, &entry.node, entry.location, "spec"),
        None => checker.missing("spec", document.location),
    }
}

struct SchemaChecker<'a> {
    kind: &'a str,
    faults: &'a mut Vec<Fault>,
}

impl SchemaChecker<'_> {
    fn fault(&mut self, location: Location, field: &str, reason: Reason, message: String, remedy: String) {
        self.faults.push(Fault { location, field: field.to_owned(), reason, message, remedy });
    }

    fn invalid(&mut self, location: Location, field: &str, message: impl Into<String>, remedy: impl Into<String>) {
        self.fault(location, field, Reason::InvalidObject, message.into(), remedy.into());
    }

    fn missing(&mut self, field: &str, location: Location) {
        self.invalid(location, field, "the field is missing", "it is required: add it");
    }

    fn value(&mut self, schema: &FieldSchema, node: &Node, location: Location, field: &str) {
        if schema.int_or_string == Some(true) {
            return self.int_or_string(schema, node, location, field);
        }
        let expected = match schema.type_.as_deref() {
            Some("object") => "an object",
            Some("array") => "a list",
            Some("string") => "a string",
            Some("boolean") => "a boolean",
            Some("integer") => "an integer",
            Some("number") => "a number",
            _ => return,
        };
        match &node.value {
            Value::Null if schema.nullable == Some(true) || schema.default.is_some() => {}
            Value::Map(_) if expected == "an object" => self.object(schema, node, location, field),
            Value::List(items) if expected == "a list" => self.list(schema, items, location, field),
            Value::Text(text) if expected == "a string" => self.text(schema, text, location, field),
            Value::Bool(_) if expected == "a boolean" => {}
            #[expect(clippy::cast_precision_loss, reason = "bounds are small numbers")]
            Value::Integer(i) if expected == "an integer" || expected == "a number" => {
                self.range(schema, *i as f64, location, field);
            }
            Value::Number(f) if expected == "a number" => self.range(schema, *f, location, field),
            other => {
                let remedy = match other {
                    Value::Bool(_) | Value::Integer(_) | Value::Number(_) if expected == "a string" => {
                        "put the value in quotes".to_owned()
                    }
                    Value::List(_) if expected == "a string" => {
                        "brackets begin a list in YAML: put the value in quotes, and an IPv6 address without brackets"
                            .to_owned()
                    }
                    Value::Text(_) if expected == "a boolean" => "write true or false without quotes".to_owned(),
                    Value::Text(_) if expected == "an integer" => "write a whole number without quotes".to_owned(),
                    Value::Null => "give it a value, or delete the field".to_owned(),
                    _ => format!("write {expected}"),
                };
                self.invalid(location, field, format!("must be {expected}, but is {}", other.kind()), remedy);
            }
        }
    }

    /// Checks a duration or a quantity.
    #[expect(clippy::cast_precision_loss, reason = "bounds are small numbers")]
    fn int_or_string(&mut self, schema: &FieldSchema, node: &Node, location: Location, field: &str) {
        match (&node.value, schema.pattern.as_deref().unwrap_or_default()) {
            // `validate` checks the ranges of durations and sizes, in whichever notation they are written.
            (Value::Null, _) | (Value::Integer(_), units::DURATION | units::BYTE_QUANTITY) => {}
            (Value::Integer(number), _) => self.range(schema, *number as f64, location, field),
            (Value::Text(text), units::BYTE_QUANTITY) if units::parse_bytes(text).is_none() => {
                let remedy =
                    "write a number of bytes, optionally with k, M, G, Ki, Mi or Gi and no space, such as 10Mi";
                self.invalid(location, field, format!("{text:?} is not a size"), remedy);
            }
            (Value::Text(text), units::QUANTITY) if !units::is_quantity(text) => {
                let remedy = "write a Kubernetes quantity, such as 500m or 512Mi";
                self.invalid(location, field, format!("{text:?} is not a quantity"), remedy);
            }
            (Value::Text(text), _) => self.text(schema, text, location, field),
            (other, pattern) => {
                let remedy = match pattern {
                    units::DURATION => "write a duration with a unit, such as 1h30m",
                    _ => "write a whole number, or a quantity in quotes",
                };
                self.invalid(
                    location,
                    field,
                    format!("must be an integer or a string, but is {}", other.kind()),
                    remedy,
                );
            }
        }
    }

    fn object(&mut self, schema: &FieldSchema, node: &Node, location: Location, field: &str) {
        let Value::Map(entries) = &node.value else { return };
        let Some(properties) = &schema.properties else {
            // Without fixed properties, the object is either a string map or free-form.
            if let Some(each) = &schema.additional_properties {
                for entry in entries {
                    self.value(each, &entry.node, entry.location, &format!("{field}.{}", entry.key));
                }
            }
            return;
        };
        for entry in entries {
            let path = format!("{field}.{}", entry.key);
            if let Some(property) = properties.get(&entry.key) {
                self.value(property, &entry.node, entry.location, &path);
            } else if let Some(remedy) = removed::remedy(self.kind, &path) {
                self.fault(entry.location, &path, Reason::RemovedField, removed::MESSAGE.to_owned(), remedy);
            } else {
                let names = || properties.keys().map(String::as_str);
                let remedy = match closest(&entry.key, names()) {
                    Some(suggestion) => format!("did you mean {suggestion:?}?"),
                    None => format!("valid fields of {field}: {}", names().collect::<Vec<_>>().join(", ")),
                };
                self.fault(entry.location, &path, Reason::UnknownField, "there is no such field".to_owned(), remedy);
            }
        }
        for required in &schema.required {
            if node.entry(required).is_none() {
                self.missing(&format!("{field}.{required}"), location);
            }
        }
    }

    fn list(&mut self, schema: &FieldSchema, items: &[Node], location: Location, field: &str) {
        let (min, max) = (schema.min_items.unwrap_or(0), schema.max_items.unwrap_or(i64::MAX));
        let count = i64::try_from(items.len()).unwrap_or(i64::MAX);
        if count < min {
            self.invalid(location, field, format!("has {count} items"), format!("write at least {min}"));
        }
        if count > max {
            self.invalid(location, field, format!("has {count} items"), format!("write at most {max}"));
        }
        let Some(item_schema) = &schema.items else { return };
        let keys = &schema.list_map_keys;
        let is_set = schema.list_type.as_deref() == Some("set");
        let mut seen: Vec<Vec<serde_json::Value>> = Vec::new();
        for (i, item) in items.iter().enumerate() {
            let path = format!("{field}[{i}]");
            self.value(item_schema, item, item.location, &path);
            let identity = if is_set {
                vec![item.to_json()]
            } else {
                keys.iter().filter_map(|k| item.entry(k)).map(|e| e.node.to_json()).collect()
            };
            if identity.is_empty() {
                continue;
            }
            if let Some(first) = seen.iter().position(|s| *s == identity) {
                let what = if is_set { "value".to_owned() } else { keys.join(" and ") };
                let message = format!("has the same {what} as {field}[{first}]");
                self.invalid(item.location, &path, message, "delete one of them");
            }
            seen.push(identity);
        }
    }

    fn text(&mut self, schema: &FieldSchema, text: &str, location: Location, field: &str) {
        if let Some(allowed) = &schema.enum_ {
            let allowed: Vec<_> = allowed.iter().filter_map(serde_json::Value::as_str).collect();
            if !allowed.contains(&text) {
                let remedy = match closest(text, allowed.iter().copied()) {
                    Some(suggestion) => format!("did you mean {suggestion:?}?"),
                    None => format!("write one of {}", allowed.join(", ")),
                };
                self.invalid(location, field, format!("{text:?} is not a value of this field"), remedy);
            }
        }
        if schema.format.as_deref() == Some("date-time") && serde_json::from_value::<Time>(text.into()).is_err() {
            let message = format!("{text:?} is not a timestamp with a date, a time and a time zone");
            let remedy = "write it as in RFC 3339, such as 2026-12-24T22:00:00Z or 2026-12-24T22:00:00+01:00";
            self.invalid(location, field, message, remedy);
        }
        let length = i64::try_from(text.chars().count()).unwrap_or(i64::MAX);
        let (min, max) = (schema.min_length.unwrap_or(0), schema.max_length.unwrap_or(i64::MAX));
        if length < min {
            self.invalid(location, field, "is empty", format!("write at least {min} character"));
        }
        if length > max {
            self.invalid(location, field, format!("has {length} characters"), format!("write at most {max}"));
        }
    }

    fn range(&mut self, schema: &FieldSchema, number: f64, location: Location, field: &str) {
        let (min, max) = (schema.minimum.unwrap_or(f64::MIN), schema.maximum.unwrap_or(f64::MAX));
        if number < min || number > max {
            let remedy =
                schema.maximum.map_or_else(|| format!("write {min} or more"), |max| format!("write {min} to {max}"));
            self.invalid(location, field, format!("{number} is out of bounds"), remedy);
        }
    }
}
