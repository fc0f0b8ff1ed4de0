//! Tests of the client against real servers on Unix sockets and on loopback.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Response, Status};
use warren_tls::{ClientSide, ServerSide};

use super::proto::admin_server::{Admin, AdminServer};
use super::proto::call_response::Item;
use super::*;
use crate::{Error, ErrorKind, Replies, Reply, Request, Service};

const TIMEOUT: Duration = Duration::from_secs(20);

struct Script<F>(F);

impl<F: Fn(Caller, Request) -> Replies + Send + Sync + 'static> Handler for Script<F> {
    fn call(&self, caller: Caller, request: Request) -> Replies {
        self.0(caller, request)
    }
}

fn script(call: impl Fn(Caller, Request) -> Replies + Send + Sync + 'static) -> Arc<impl Handler> {
    Arc::new(Script(call))
}

fn echo_caller() -> Arc<impl Handler> {
    script(|caller, _| stream::iter([Ok(Reply::Note(format!("{caller:?}")))]).boxed())
}

async fn listen(routes: Routes) -> (SocketAddr, ClientSide) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let incoming = ServerSide::plaintext(addr).unwrap().incoming(listener, "test");
    tokio::spawn(tonic::transport::Server::builder().add_routes(routes).serve_with_incoming(incoming));
    (addr, ClientSide::plaintext(addr).unwrap())
}

async fn tcp_client(routes: Routes) -> Client {
    let (addr, security) = listen(routes).await;
    Client::tcp(addr, security)
}

fn unix_client(path: &Path, handler: Arc<impl Handler>) -> Client {
    tokio::spawn(serve_unix(UnixListener::bind(ShortPath::new(path).unwrap().as_path()).unwrap(), handler));
    Client::unix(path)
}

/// Makes a call, and returns the text of each `Note` reply or the kind of the call's error.
async fn notes(client: &Client, request: Request) -> Vec<Result<String, ErrorKind>> {
    let note = |reply: Result<Reply, Error>| match reply {
        Ok(Reply::Note(note)) => Ok(note),
        Ok(other) => panic!("{other:?}"),
        Err(error) => Err(error.kind),
    };
    timeout(TIMEOUT, client.call(request).map(note).collect()).await.unwrap()
}

#[tokio::test]
async fn replies_arrive_in_order_and_an_error_ends_the_call() {
    let note = |text: &str| Ok(Reply::Note(text.to_owned()));
    let handler = script(move |_, request| {
        stream::iter([note(request.name()), Err(Error::new(ErrorKind::NotFound, "gone")), note("late")]).boxed()
    });
    let client = tcp_client(routes(handler)).await;
    assert_eq!(notes(&client, Request::Peers).await, [Ok("peers".to_owned()), Err(ErrorKind::NotFound)]);
}

#[tokio::test]
async fn remote_client_names_its_caller() {
    let client = tcp_client(routes(echo_caller())).await;
    for (client, name) in [(client.on_behalf_of("alice"), Some("alice".to_owned())), (client, None)] {
        assert_eq!(notes(&client, Request::Status).await, [Ok(format!("{:?}", Caller::Remote { name }))]);
    }
}

#[tokio::test]
async fn unix_socket_uses_peer_credentials_and_supports_long_paths() {
    let dir = tempfile::tempdir().unwrap();
    let long = dir.path().join("d".repeat(200));
    std::fs::create_dir(&long).unwrap();
    let client = unix_client(&long.join("admin.sock"), echo_caller()).on_behalf_of("mallory");
    let caller = Caller::Local { uid: long.metadata().unwrap().uid(), pid: std::process::id().try_into().ok() };
    assert_eq!(notes(&client, Request::Status).await, [Ok(format!("{caller:?}"))]);
}

#[tokio::test]
async fn missing_socket_is_named_in_the_error() {
    let dir = tempfile::tempdir().unwrap();
    let error = Client::unix(dir.path().join("absent.sock")).call(Request::Status).next().await.unwrap().unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable);
    assert!(error.message.contains("absent.sock (No such file"), "{error}");
}

#[tokio::test]
async fn client_with_another_protocol_number_is_refused_before_its_command_runs() {
    let (addr, security) = listen(routes(script(|_, _| panic!("the command has run")))).await;
    let target = Arc::new(connect::Target::Tcp(addr.to_string(), security));
    let request = proto::CallRequest { request: serde_json::to_vec(&Request::Status).unwrap(), caller: String::new() };
    let response = proto::admin_client::AdminClient::new(target.channel()).call(request).await.unwrap();
    let Some(Item::Error(json)) = response.into_inner().message().await.unwrap().unwrap().item else { panic!() };
    assert!(codec::decode_error(&json).message.starts_with("this program has protocol 0, and the service "));
}

#[test]
fn unknown_command_is_reported_as_unsupported() {
    assert_eq!(codec::decode_request(br#"{"command":"defragment"}"#).unwrap_err().kind, ErrorKind::Unsupported);
}

/// A server that sends the given metadata and items, whatever the request.
struct Raw(MetadataMap, Vec<Option<Item>>);

#[tonic::async_trait]
impl Admin for Raw {
    type CallStream = BoxStream<'static, Result<proto::CallResponse, Status>>;

    async fn call(&self, _: tonic::Request<proto::CallRequest>) -> Result<Response<Self::CallStream>, Status> {
        let items = stream::iter(self.1.clone()).map(|item| Ok(proto::CallResponse { item }));
        Ok(Response::from_parts(self.0.clone(), items.boxed(), Extensions::new()))
    }
}

async fn receive(items: Vec<Option<Item>>) -> Vec<Result<String, ErrorKind>> {
    let mut metadata = MetadataMap::new();
    protocol::state(&mut metadata);
    notes(&tcp_client(Routes::new(AdminServer::new(Raw(metadata, items)))).await, Request::Status).await
}

fn reply(json: &str) -> Item {
    Item::Reply(json.into())
}

#[tokio::test]
async fn client_warns_of_a_server_with_another_protocol_number() {
    let server = Raw(MetadataMap::new(), vec![Some(reply(r#"{"note":"a"}"#)), Some(Item::Done(proto::Done {}))]);
    let notes = notes(&tcp_client(Routes::new(AdminServer::new(server))).await, Request::Status).await;
    assert!(matches!(&notes[..], [Ok(warning), Ok(_)] if warning.contains("and the service 0")), "{notes:?}");
}

#[tokio::test]
async fn malformed_reply_is_an_error() {
    let items = vec![Some(reply(r#"{"room":{"title":1}}"#)), Some(Item::Done(proto::Done {}))];
    assert_eq!(receive(items).await, [Err(ErrorKind::Internal)]);
}

#[tokio::test]
async fn truncated_call_is_an_error() {
    assert_eq!(receive(vec![Some(reply(r#"{"note":"a"}"#))]).await, [Ok("a".to_owned()), Err(ErrorKind::Unavailable)]);
}

#[tokio::test]
async fn oversized_messages_are_refused() {
    let handler = script(|_, _| stream::iter([Ok(Reply::Note("x".repeat(MAX_REPLY_BYTES)))]).boxed());
    let client = tcp_client(routes(handler)).await;
    let announce = Request::Announce { room: None, text: "x".repeat(MAX_REQUEST_BYTES) };
    for (request, expected) in [(announce, "the request has"), (Request::Status, "the reply has")] {
        let error = client.call(request).next().await.unwrap().unwrap_err();
        assert!(error.message.starts_with(expected), "{error}");
    }
}

#[tokio::test]
async fn unread_calls_pause_their_handlers_and_dropping_cancels_them() {
    const CALLS: usize = 8;
    const REPLY_BYTES: usize = 16 << 10;
    let produced = Arc::new(AtomicUsize::new(0));
    let (alive, mut handlers) = mpsc::channel::<()>(1);
    let (counter, weak) = (produced.clone(), alive.downgrade());
    let handler = script(move |_, request| {
        let (counter, alive) = (counter.clone(), weak.upgrade());
        let notes = stream::repeat_with(move || {
            let _alive = &alive;
            counter.fetch_add(REPLY_BYTES, Ordering::Relaxed);
            Ok(Reply::Note("x".repeat(REPLY_BYTES)))
        });
        notes.take(if request == Request::Status { 1 } else { usize::MAX }).boxed()
    });
    let client = tcp_client(routes(handler)).await;
    let mut calls: Vec<_> = (0..CALLS).map(|_| client.call(Request::Rooms)).collect();
    for call in &mut calls {
        call.next().await.unwrap().unwrap();
    }
    let mut before = 0;
    while before != produced.load(Ordering::Relaxed) {
        before = produced.load(Ordering::Relaxed);
        assert!(before < CALLS << 20, "the handlers have produced {before} bytes");
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(notes(&client, Request::Status).await.len(), 1, "the connection still carries other calls");
    drop((calls, alive));
    assert_eq!(timeout(TIMEOUT, handlers.recv()).await, Ok(None));
}

struct Reverse;

impl TaskHandler for Reverse {
    fn run(&self, name: String, input: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, Error>> {
        let output = input.into_iter().rev().collect();
        Box::pin(async move { if name == "reverse" { Ok(output) } else { Err(Error::new(ErrorKind::NotFound, name)) } })
    }
}

#[tokio::test]
async fn task_returns_its_output_or_its_error() {
    let (addr, security) = listen(task_routes(Reverse)).await;
    let client = TaskClient::new(&format!("localhost:{}", addr.port()), security);
    assert_eq!(client.run("reverse", vec![1, 2]).await, Ok(vec![2, 1]));
    assert_eq!(client.run("other", Vec::new()).await, Err(Error::new(ErrorKind::NotFound, "other")));
}
