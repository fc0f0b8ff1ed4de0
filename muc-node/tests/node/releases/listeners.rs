//! The ports of a restored site that serves direct clients, and its OpenID provider.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use warren_testkit::direct::Connector;
use warren_testkit::peers::Port;

use crate::web::client::http;

/// The domain of the accounts in all fixtures.
pub const DOMAIN: &str = "people.wonderland.lit";
/// The host of `publicUrl` in all fixtures.
const HOST: &str = "chat.wonderland.lit";

pub struct Listeners {
    c2s: Port,
    http: Port,
    /// The address of a provider that serves its metadata and keys, and responds to each token request with 503.
    pub issuer: String,
    /// The forms of all token requests so far, which include the node's probes of the provider.
    pub token_request: watch::Receiver<String>,
}

impl Listeners {
    /// `keys` is the provider's JSON Web Key Set.
    pub async fn new(keys: Value) -> Self {
        let provider = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", provider.local_addr().unwrap());
        let metadata = json!({
            "issuer": issuer,
            "authorization_endpoint": format!("{issuer}/authorize"),
            "token_endpoint": format!("{issuer}/token"),
            "jwks_uri": format!("{issuer}/keys"),
        });
        let (forms, token_request) = watch::channel(String::new());
        tokio::spawn(async move {
            while let Ok((socket, _)) = provider.accept().await {
                // A node that is being stopped can reset its connection.
                drop(respond(socket, &metadata, &keys, &forms).await);
            }
        });
        Self { c2s: Port::reserve().unwrap(), http: Port::reserve().unwrap(), issuer, token_request }
    }

    pub fn flags(&self) -> [String; 2] {
        [format!("--c2s={}", self.c2s.addr()), format!("--http={}", self.http.addr())]
    }

    pub fn connector(&self) -> Connector {
        Connector::plain(self.c2s.addr(), DOMAIN)
    }

    pub async fn is_ready(&self) -> bool {
        matches!(warren_testkit::node::get(self.http.addr(), "/healthz").await, Ok((200, _)))
    }

    /// Sends a request such as `GET /` with one further header line, and returns the status and the body.
    pub async fn http(&self, request: &str, header: &str, body: &str) -> (u16, String) {
        let origin = format!("http://{HOST}");
        let headers = [("Host", HOST), ("Origin", &origin), header.split_once(": ").unwrap()];
        let response = http(self.http.addr(), request, &headers, body).await;
        (response.status, response.body)
    }
}

async fn respond(
    socket: TcpStream,
    metadata: &Value,
    keys: &Value,
    forms: &watch::Sender<String>,
) -> std::io::Result<()> {
    let mut socket = BufReader::new(socket);
    let mut head = String::new();
    while socket.read_line(&mut head).await? > "\r\n".len() {}
    let (status, body) = if head.starts_with("POST /token") {
        let head = head.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        let mut form = vec![0; length.parse().unwrap()];
        socket.read_exact(&mut form).await?;
        forms.send_modify(|forms| forms.push_str(&String::from_utf8(form).unwrap()));
        ("503 Service Unavailable", String::new())
    } else if head.starts_with("GET /keys") {
        ("200 OK", keys.to_string())
    } else {
        ("200 OK", metadata.to_string())
    };
    let headers = format!("Content-Type: application/json\r\nContent-Length: {}\r\nConnection: close", body.len());
    socket.write_all(format!("HTTP/1.1 {status}\r\n{headers}\r\n\r\n{body}").as_bytes()).await
}
