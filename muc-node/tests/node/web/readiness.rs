//! How the HTTP listener affects `/ready`.

use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::{sleep, timeout};
use warren_testkit::direct::DirectConfig;
use warren_testkit::node::get;
use warren_testkit::peers::Port;

use crate::common::TIMEOUT;

/// The listener and the probe run on different threads, so a single start proves little.
const RESTARTS: usize = 40;

#[tokio::test]
async fn node_accepts_http_connections_as_soon_as_it_is_ready() -> Result<()> {
    let port = Port::reserve()?;
    let mut node = DirectConfig::default().uploads(&port, "").start().await?;
    let admin = node.admin();
    for restart in 1..=RESTARTS {
        node.kill9().await?;
        let connect_when_ready = async {
            loop {
                match get(admin, "/ready").await {
                    Ok((200, _)) => break,
                    // The admin listener is up, so the node is about to become ready.
                    Ok(_) => {}
                    Err(_) => sleep(Duration::from_millis(1)).await,
                }
            }
            TcpStream::connect(port.addr())
        };
        let (started, connected) = tokio::join!(node.start_again(), timeout(TIMEOUT, connect_when_ready));
        started?;
        connected?.with_context(|| format!("restart {restart}"))?;
    }
    Ok(())
}

#[tokio::test]
async fn node_is_ready_while_its_http_port_is_in_use_and_binds_it_later() -> Result<()> {
    let port = Port::reserve()?;
    let other_program = port.listen()?;
    let node = DirectConfig::default().uploads(&port, "").start().await?;
    assert!(node.is_ready().await);
    drop(other_program);
    let served = async {
        while !matches!(get(port.addr(), "/healthz").await, Ok((200, _))) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, served).await.with_context(|| node.report())
}
