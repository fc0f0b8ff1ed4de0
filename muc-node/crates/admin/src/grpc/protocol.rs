//! Both ends of a call state their protocol number in its metadata.
//!
//! A server refuses a client with another number before it does anything. A client only learns the server's number with
//! the response, when the command may have taken effect, so it prints a warning.

use tonic::metadata::MetadataMap;
use warren_model::cluster::NODE_PROTOCOL;

const KEY: &str = "warren-protocol";

pub(super) fn state(metadata: &mut MetadataMap) {
    metadata.insert(KEY, NODE_PROTOCOL.into());
}

/// Checks the metadata of a request. The error has the cause and the remedy.
pub(super) fn check_client(request: &MetadataMap) -> Result<(), String> {
    compare(number(request), NODE_PROTOCOL)
}

/// Like [`check_client`], for a response.
pub(super) fn check_server(response: &MetadataMap) -> Result<(), String> {
    compare(NODE_PROTOCOL, number(response))
}

fn number(metadata: &MetadataMap) -> u32 {
    metadata.get(KEY).and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or_default()
}

fn compare(client: u32, server: u32) -> Result<(), String> {
    if client == server {
        return Ok(());
    }
    Err(format!(
        "this program has protocol {client}, and the service {server}: use the program of the service's release"
    ))
}
