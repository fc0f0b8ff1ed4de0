//! Reads the values of JSON in any format.

use serde_json::Value;

use super::Error;

pub(super) fn parse(json: &str) -> Result<Value, Error> {
    serde_json::from_str(json).map_err(|error| Error::InvalidJson(error.to_string()))
}

/// The elements of an array. Any other value has none.
pub(super) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// A value as it is shown to people. It is empty for null.
pub(super) fn display(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
