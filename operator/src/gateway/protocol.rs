//! The messages between the plugin and the gateway. The request body is one [`Call`], and the response body is one
//! [`Frame`] per line.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use warren_admin::{Error, Reply, Request};

/// The name of the port in the gateway's Service.
pub(super) const PORT_NAME: &str = "gateway";
/// The only path that the gateway serves.
pub(super) const PATH: &str = "/call";

/// A request for one MucService.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Call {
    /// The protocol number of the plugin, which could misread the replies of nodes with another number.
    #[serde(default)]
    pub protocol: u32,
    pub namespace: String,
    pub service: String,
    /// A random secret that the plugin reuses in all its calls, so that the gateway can recognise a caller that it has
    /// recently authenticated. See [`super::sessions`].
    pub session: String,
    pub request: Request,
}

/// One line of the response.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Frame {
    /// The name under which the caller must create an AdminTicket.
    Challenge(String),
    Reply(Box<Reply>),
    /// Keeps proxies from closing an idle call.
    Heartbeat,
    /// The last frame of a failed call.
    Error(Error),
    /// The last frame of a successful call. A response without a last frame was truncated.
    End,
}

/// Returns the hash of a request body. An AdminTicket contains this hash, which binds the ticket to that one request.
pub(super) fn digest(body: &str) -> String {
    warren_crds::build::digest(&body)
}

/// Returns 128 random bits in hexadecimal.
pub(super) fn random_token() -> Result<String, Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| {
        Error::new(warren_admin::ErrorKind::Internal, format!("cannot generate random bytes: {error}"))
    })?;
    Ok(HEXLOWER.encode(&bytes))
}
