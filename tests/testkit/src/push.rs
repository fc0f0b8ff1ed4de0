//! A mock push service on loopback. It accepts both Web Push requests and posts to ntfy.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::agreement::{ECDH_P256, PrivateKey, UnparsedPublicKey, agree};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::hmac;
use data_encoding::BASE64URL_NOPAD;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const AUTH_SECRET: &[u8; 16] = b"sixteen bytes ok";
const TIMEOUT: Duration = Duration::from_secs(20);

/// How the service responds.
#[derive(Clone, Debug)]
pub enum Response {
    /// This status code.
    Status(u16),
    /// 429, with a number of seconds.
    RetryAfter(u64),
    /// 307, with a URL.
    Redirect(String),
    /// This status code, after a delay.
    Late(Duration, u16),
    /// The connection stays open without a response.
    Never,
}

/// A request, whichever response it got.
#[derive(Debug)]
pub struct Received {
    /// The name of the subscription, or the ntfy topic.
    pub recipient: String,
    /// The JSON, after any decryption. A request that clears a notification has its sequence id under `clear`.
    pub payload: Value,
    /// The names are in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body as it was sent.
    pub body: Vec<u8>,
}

/// The running service. Dropping it closes the port and all connections.
pub struct PushService {
    origin: String,
    response: watch::Sender<Response>,
    received: Mutex<mpsc::UnboundedReceiver<Result<Received>>>,
    _listener: JoinSet<()>,
}

impl PushService {
    /// Starts a service that responds with 201.
    pub async fn start() -> Self {
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let origin = format!("http://{}", socket.local_addr().expect("a bound socket"));
        let (response, responses) = watch::channel(Response::Status(201));
        let (requests, received) = mpsc::unbounded_channel();
        let mut listener = JoinSet::new();
        listener.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = socket.accept().await {
                connections.spawn(serve(BufReader::new(stream), responses.clone(), requests.clone()));
            }
        });
        Self { origin, response, received: Mutex::new(received), _listener: listener }
    }

    /// The value for `pushOrigins` or `ntfy.url`.
    pub fn origin(&self) -> String {
        self.origin.clone()
    }

    /// The result of `PushSubscription.toJSON()` in a browser.
    pub fn subscription(&self, name: &str) -> Value {
        let public = key_of(name).compute_public_key().expect("a valid key");
        let keys =
            json!({"p256dh": BASE64URL_NOPAD.encode(public.as_ref()), "auth": BASE64URL_NOPAD.encode(AUTH_SECRET)});
        json!({"endpoint": format!("{}/push/{name}", self.origin), "expirationTime": null, "keys": keys})
    }

    /// Sets the response to all further requests.
    pub fn respond(&self, response: Response) {
        self.response.send_replace(response);
    }

    /// Waits for the next request, and panics if none arrives.
    pub async fn next(&self) -> Received {
        self.next_within(TIMEOUT).await.expect("a push notification")
    }

    /// Returns the next request, if it arrives in time.
    pub async fn next_within(&self, wait: Duration) -> Option<Received> {
        let received = timeout(wait, self.received.lock().await.recv()).await.ok()??;
        Some(received.expect("a well-formed push notification"))
    }
}

async fn serve(
    mut stream: BufReader<TcpStream>,
    responses: watch::Receiver<Response>,
    requests: mpsc::UnboundedSender<Result<Received>>,
) -> Result<()> {
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(stream.read_line(&mut head).await? > 0, "the connection is closed");
        }
        let fields = head.lines().filter_map(|line| line.split_once(": "));
        let headers: BTreeMap<_, _> = fields.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
        let mut body = vec![0; headers.get("content-length").map_or(Ok(0), |length| length.parse())?];
        stream.read_exact(&mut body).await?;
        let response = responses.borrow().clone();
        requests.send(decode(head.split(' ').nth(1).unwrap_or_default(), headers, body))?;
        let status = match response {
            Response::Status(code) => format!("{code} Mock"),
            Response::RetryAfter(seconds) => format!("429 Mock\r\nRetry-After: {seconds}"),
            Response::Redirect(url) => format!("307 Mock\r\nLocation: {url}"),
            Response::Late(delay, code) => {
                sleep(delay).await;
                format!("{code} Mock")
            }
            Response::Never => continue,
        };
        stream.write_all(format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").as_bytes()).await?;
    }
}

fn decode(path: &str, headers: BTreeMap<String, String>, body: Vec<u8>) -> Result<Received> {
    if let Some((topic, sequence)) = path.strip_suffix("/clear").and_then(|path| path[1..].split_once('/')) {
        return Ok(Received { recipient: topic.to_owned(), payload: json!({"clear": sequence}), headers, body });
    }
    let name = path.strip_prefix("/push/");
    let payload: Value = match name {
        Some(name) => serde_json::from_slice(&decrypt(&key_of(name), &body)?)?,
        None => serde_json::from_slice(&body)?,
    };
    let recipient = name.or(payload["topic"].as_str()).context("the post has no topic")?.to_owned();
    Ok(Received { recipient, payload, headers, body })
}

fn key_of(name: &str) -> PrivateKey {
    PrivateKey::from_private_key(&ECDH_P256, &mac(AUTH_SECRET, name.as_bytes())).expect("a valid scalar")
}

fn mac(key: &[u8], data: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data).as_ref().to_vec()
}

/// Follows RFC 8291 section 3.4.
fn decrypt(key: &PrivateKey, body: &[u8]) -> Result<Vec<u8>> {
    let (header, record) = body.split_at_checked(86).context("the body is too short")?;
    let salt = &header[..16];
    let sender = &header[21..];
    let secret =
        agree(key, UnparsedPublicKey::new(&ECDH_P256, sender), Unspecified, |shared| Ok(mac(AUTH_SECRET, shared)))?;
    let info = [b"WebPush: info\0".as_slice(), key.compute_public_key()?.as_ref(), sender, &[1]].concat();
    let secret = mac(salt, &mac(&secret, &info));
    let key = UnboundKey::new(&AES_128_GCM, &mac(&secret, b"Content-Encoding: aes128gcm\0\x01")[..16])?;
    let nonce = Nonce::try_assume_unique_for_key(&mac(&secret, b"Content-Encoding: nonce\0\x01")[..12])?;
    let mut record = record.to_vec();
    let plaintext = LessSafeKey::new(key).open_in_place(nonce, Aad::empty(), &mut record)?;
    Ok(plaintext.strip_suffix(&[2]).context("the delimiter is missing")?.to_vec())
}
