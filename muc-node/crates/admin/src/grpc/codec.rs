//! Converts between the API's types and their JSON on the wire.

use serde::Serialize;

use crate::{Error, ErrorKind, Reply, Request};

/// Serialises `value`, and fails if the result is longer than `max_bytes`. `what` names the value in the error.
pub(super) fn encode(what: &str, value: &impl Serialize, max_bytes: usize) -> Result<Vec<u8>, Error> {
    let json = serde_json::to_vec(value)
        .map_err(|error| Error::new(ErrorKind::Internal, format!("cannot encode the {what}: {error}")))?;
    check_size(what, json, max_bytes)
}

pub(super) fn check_size(what: &str, json: Vec<u8>, max_bytes: usize) -> Result<Vec<u8>, Error> {
    if json.len() > max_bytes {
        let message = format!("the {what} has {} bytes, which exceeds the limit of {max_bytes}", json.len());
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    Ok(json)
}

pub(super) fn encode_error(error: &Error) -> Vec<u8> {
    serde_json::to_vec(error).expect("an error consists of strings")
}

pub(super) fn decode_error(json: &[u8]) -> Error {
    serde_json::from_slice(json).unwrap_or_else(|error| malformed("error", &error))
}

pub(super) fn decode_request(json: &[u8]) -> Result<Request, Error> {
    serde_json::from_slice(json).map_err(|error| {
        let message = format!("the node does not understand the request ({error}): use a client of the node's release");
        Error::new(ErrorKind::Unsupported, message)
    })
}

pub(super) fn decode_reply(json: &[u8]) -> Result<Reply, Error> {
    serde_json::from_slice(json).map_err(|error| malformed("reply", &error))
}

fn malformed(what: &str, error: &serde_json::Error) -> Error {
    let message = format!("cannot decode the node's {what} ({error}): use a client of the node's release");
    Error::new(ErrorKind::Internal, message)
}
