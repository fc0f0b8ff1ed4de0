//! Refuses a configuration that the node would store incompletely.
//!
//! The model's types cannot use `deny_unknown_fields`, because they also read what other builds have stored.

use serde_json::Value;
use warren_model::Body;

use crate::Refusal;

/// Returns a refusal if the JSON `body` of an object has a field that this build does not know. A body that cannot be
/// parsed is left to the conversion, which rejects it.
pub fn refuse_unknown_field(body: &[u8]) -> Option<Refusal> {
    let sent: Value = serde_json::from_slice(body).ok()?;
    let kept = serde_json::to_value(serde_json::from_slice::<Body>(body).ok()?).ok()?;
    let message = format!(
        "a node of version {} does not know the setting {}; upgrade all nodes, or remove the field",
        env!("CARGO_PKG_VERSION"),
        dropped_field(&sent, &kept)?
    );
    Some(Refusal { reason: "UnknownField".to_owned(), message, ..Refusal::default() })
}

/// The path of the first field of `sent` that has a value and is missing in `kept`.
fn dropped_field(sent: &Value, kept: &Value) -> Option<String> {
    match (sent, kept) {
        (Value::Object(sent), Value::Object(kept)) => sent.iter().find_map(|(name, value)| match kept.get(name) {
            Some(kept) => Some(format!("{name}.{}", dropped_field(value, kept)?)),
            None => (!value.is_null()).then(|| name.clone()),
        }),
        (Value::Array(sent), Value::Array(kept)) => {
            sent.iter().zip(kept).find_map(|(sent, kept)| dropped_field(sent, kept))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use warren_model::PeerConfig;

    use super::*;

    #[test]
    fn unknown_field_is_named_at_any_depth_without_its_value() {
        let known = json!(Body::Peer(PeerConfig::default()));
        assert_eq!(refuse_unknown_field(known.to_string().as_bytes()), None);
        for (parent, path) in [("/Peer", "Peer.future"), ("/Peer/limits", "Peer.limits.future")] {
            let mut body = known.clone();
            body.pointer_mut(parent).unwrap()["future"] = json!("hunter2");
            let message = refuse_unknown_field(body.to_string().as_bytes()).unwrap().message;
            assert!(message.contains(path) && !message.contains("hunter2"), "{message}");
        }
    }
}
