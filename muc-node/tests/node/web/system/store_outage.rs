//! A webhook's post while PostgreSQL is down.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use warren_test_postgres::{Durability, Server};

use crate::web::site::{TOKEN, WebSite};

const DOCUMENTED_WAIT: Duration = Duration::from_secs(30);

#[tokio::test]
async fn post_is_refused_within_the_documented_time() {
    let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
    let site = WebSite::on_postgres(postgres.database_url().unwrap(), "requireTls: false").await;
    postgres.kill().unwrap();

    let mut socket = TcpStream::connect(site.addr).await.unwrap();
    let request = format!("POST /hooks/ops/alerts/{TOKEN} HTTP/1.0\r\nContent-Length: 2\r\n\r\nhi");
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    timeout(DOCUMENTED_WAIT, socket.read_to_string(&mut response)).await.expect("a response in time").unwrap();
    assert!(response.starts_with("HTTP/1.0 503") && response.contains("post it again"), "{response}");
}
