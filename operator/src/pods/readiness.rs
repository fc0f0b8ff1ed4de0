//! Finds out whether a running pod is unready because it waits for its database, or for pods of another protocol
//! number to stop.
//!
//! Such a pod does not accept the operator's control connection yet, and Kubernetes does not record the body of a
//! failed probe. The operator therefore requests `/ready` itself.

use std::net::SocketAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::diagnosis::PodFailure;
use crate::reason::Reason;
use crate::validate::sanitise_message;
use crate::workload::ADMIN_PORT;

/// The prefix of the line in the `/ready` response that shows that the node is waiting for its database. The rest of
/// the line is the cause.
const WAITING_PREFIX: &str = "store: waiting for the database: ";
/// The prefix of the line that shows that nodes of another protocol number serve the store.
const OTHER_PROTOCOL_PREFIX: &str = "store: waiting for nodes of another protocol: ";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_RESPONSE_BYTES: u64 = 8 << 10;

/// Returns the admin address of the newest pod that is running but not ready.
pub fn newest_unready<'a>(pods: impl IntoIterator<Item = &'a Pod>) -> Option<SocketAddr> {
    let unready = pods.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()).filter_map(|pod| {
        let status = pod.status.as_ref()?;
        let mut containers = status.container_statuses.iter().flatten();
        let container = containers.find(|container| container.name == "muc-node" && !container.ready)?;
        container.state.as_ref()?.running.as_ref()?;
        let address = SocketAddr::new(status.pod_ip.as_ref()?.parse().ok()?, ADMIN_PORT);
        Some((&pod.metadata.creation_timestamp, address))
    });
    unready.max().map(|(_, address)| address)
}

/// Returns the response to `/ready` from the admin listener at `address`.
async fn request(address: SocketAddr) -> Option<String> {
    let exchange = async {
        let mut socket = TcpStream::connect(address).await?;
        // With HTTP/1.0, the body is never chunked and ends with the connection.
        socket.write_all(b"GET /ready HTTP/1.0\r\n\r\n").await?;
        let mut response = String::new();
        socket.take(MAX_RESPONSE_BYTES).read_to_string(&mut response).await.map(|_| response)
    };
    timeout(REQUEST_TIMEOUT, exchange).await.ok()?.ok()
}

/// Whether the node at `address` reports that it waits for nodes of another protocol number to stop.
pub async fn awaits_other_protocol(address: SocketAddr) -> bool {
    request(address).await.is_some_and(|response| response.lines().any(|line| line.starts_with(OTHER_PROTOCOL_PREFIX)))
}

/// Returns a failure if the node at `address` reports that it waits for its database.
pub async fn database_wait(address: SocketAddr) -> Option<PodFailure> {
    let response = request(address).await?;
    let cause = response.lines().find_map(|line| line.strip_prefix(WAITING_PREFIX))?;
    let remedy = "start the database, or correct its address in the Secret of spec.store.postgres.dsnSecretRef";
    let message = sanitise_message(&format!("a pod is waiting for the database; {remedy}: {cause}"));
    Some(PodFailure { reason: Reason::AwaitingDatabase, message })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn only_a_running_and_unready_pod_is_chosen() {
        let pod = |year: u32, ip: &str, state: &str, ready: bool| -> Pod {
            let container = json!({"name": "muc-node", "ready": ready, "state": {state: {}}});
            let metadata = json!({"creationTimestamp": format!("{year}-01-01T00:00:00Z")});
            let status = json!({"podIP": ip, "containerStatuses": [container]});
            serde_json::from_value(json!({"metadata": metadata, "status": status})).unwrap()
        };
        let pods = [
            pod(2020, "fd00::9", "running", false),
            pod(2021, "fd00::2", "running", false),
            pod(2022, "fd00::3", "running", true),
            pod(2023, "fd00::4", "waiting", false),
        ];
        assert_eq!(newest_unready(&pods), Some("[fd00::2]:9180".parse().unwrap()));
        assert_eq!(newest_unready(&pods[2..]), None);
    }

    async fn failure_for(body: &str) -> Option<PodFailure> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let respond = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            assert!(socket.read(&mut [0; 100]).await.unwrap() > 0);
            socket.write_all(format!("HTTP/1.0 503 Service Unavailable\r\n\r\n{body}\n").as_bytes()).await.unwrap();
        };
        tokio::join!(database_wait(listener.local_addr().unwrap()), respond).0
    }

    #[tokio::test]
    async fn cause_is_taken_from_the_readiness_response() {
        let failure =
            failure_for("store: waiting for the database: db:5432/rooms: refused\nmanifests: x").await.unwrap();
        assert_eq!(failure.reason, Reason::AwaitingDatabase);
        assert!(failure.message.ends_with(": db:5432/rooms: refused"), "{failure:?}");
        assert_eq!(failure_for("store: not open yet").await, None);
    }
}
