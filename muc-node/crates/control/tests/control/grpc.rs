//! Tests of the control protocol and its mutual authentication over real sockets.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[path = "../../../tls/tests/authority/mod.rs"]
mod authority;

use authority::Authority;
use futures::StreamExt;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use warren_control::grpc::tls::{ClientSide, Files, ServerSide};
use warren_control::grpc::{Client, Handler, Page, serve};
use warren_control::{Applied, ApplyOutcome, CallError, ObjectReport, Registry, RoomDeletion};
use warren_model::grants::Grants;
use warren_model::{Address, Body, Generation, Object, ObjectKind, ObjectName, PeerConfig, PeerRooms, Vouch};

#[derive(Default)]
struct Node {
    registry: Mutex<Registry>,
    /// Simulates a period in which no node is responsible for the service.
    unavailable: Mutex<bool>,
}

impl Handler for Node {
    async fn apply(&self, object: Object, _: Option<String>) -> Result<ApplyOutcome, CallError> {
        if *self.unavailable.lock().unwrap() {
            return Err(CallError::Unavailable("no owner".to_owned()));
        }
        Ok(match self.registry.lock().unwrap().apply(object) {
            Ok(applied) => ApplyOutcome::Done(applied),
            Err(refused) => ApplyOutcome::Refused(refused.into()),
        })
    }

    async fn remove(&self, name: ObjectName, uid: String, _: RoomDeletion) -> Result<bool, CallError> {
        Ok(self.registry.lock().unwrap().remove(&name, &uid).is_some())
    }

    async fn restrict(&self, _: ObjectName, _: Grants) -> Result<bool, CallError> {
        Ok(false)
    }

    async fn page(&self, after: Option<ObjectName>, max: usize) -> Result<Page, CallError> {
        let registry = self.registry.lock().unwrap();
        let mut remaining = registry.objects_after(after.as_ref());
        let objects = remaining.by_ref().take(max).map(|o| ObjectReport {
            name: o.name.clone(),
            uid: o.uid.clone(),
            generation: o.generation,
            digest: o.digest.clone(),
            peerings: Vec::new(),
            occupied: false,
            connected: false,
            connection_error: String::new(),
            undeclared_owners: None,
            paging: None,
            exceeds_permission: false,
            shard: o.address.shard(),
        });
        Ok(Page { objects: objects.collect(), more: remaining.next().is_some() })
    }
}

fn peer(name: &str, generation: i64) -> Object {
    Object {
        name: ObjectName { kind: ObjectKind::FederationPeer, namespace: "chat".to_owned(), name: name.to_owned() },
        uid: format!("uid-{name}"),
        generation: Generation(generation),
        digest: format!("{generation}"),
        body: Body::Peer(PeerConfig {
            domain: format!("{name}.lit").into(),
            vouch: Vouch::Any,
            rooms: PeerRooms::All,
            ..PeerConfig::default()
        }),
    }
}

struct TestServer {
    addr: SocketAddr,
    node: Arc<Node>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

async fn start(security: impl FnOnce(SocketAddr) -> ServerSide) -> TestServer {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let node = Arc::new(Node::default());
    let (stop, stopped) = oneshot::channel::<()>();
    let serving = serve(listener, security(addr), node.clone(), "node-0".to_owned(), 7, async {
        drop(stopped.await);
    });
    let task = tokio::spawn(async { serving.await.unwrap() });
    TestServer { addr, node, stop, task }
}

async fn start_plaintext() -> (TestServer, Client) {
    let served = start(|addr| ServerSide::plaintext(addr).unwrap()).await;
    let client = Client::new(served.addr, ClientSide::plaintext(served.addr).unwrap());
    (served, client)
}

#[tokio::test]
async fn apply_and_remove_report_their_outcomes() {
    let (served, client) = start_plaintext().await;
    let first = peer("denmark", 2);
    assert_eq!(client.apply(&first).await, Ok(ApplyOutcome::Done(Applied::New)));
    assert_eq!(client.apply(&first).await, Ok(ApplyOutcome::Done(Applied::Unchanged)));
    let rotated = Object { digest: "other".to_owned(), ..first.clone() };
    assert_eq!(client.apply(&rotated).await, Ok(ApplyOutcome::Done(Applied::Changed)), "a rotated secret");
    let Ok(ApplyOutcome::Refused(refusal)) = client.apply(&peer("denmark", 1)).await else {
        panic!("accepted an older generation")
    };
    assert_eq!((refusal.reason.as_str(), refusal.field.as_str()), ("LowerGeneration", "metadata.generation"));
    let again = Object { uid: "another".to_owned(), ..first.clone() };
    let Ok(ApplyOutcome::Refused(refusal)) = client.apply(&again).await else { panic!("accepted a duplicate name") };
    assert_eq!(refusal.holder, Some((first.name.clone(), first.uid.clone())));

    *served.node.unavailable.lock().unwrap() = true;
    assert!(matches!(client.apply(&first).await, Err(CallError::Unavailable(_))));
    *served.node.unavailable.lock().unwrap() = false;

    assert_eq!(client.remove(&first.name, "another", RoomDeletion::AsDeclared).await, Ok(false));
    assert_eq!(client.remove(&first.name, &first.uid, RoomDeletion::AsDeclared).await, Ok(true));
    assert_eq!(client.remove(&first.name, &first.uid, RoomDeletion::AsDeclared).await, Ok(false));
    let mut huge = peer("huge", 1);
    huge.digest = "x".repeat(3 << 20);
    let result = client.apply(&huge).await;
    assert!(matches!(result, Err(CallError::Protocol(_))), "exceeds the size limit: {result:?}");
    served.stop.send(()).unwrap();
    served.task.await.unwrap();
    assert!(matches!(client.apply(&first).await, Err(CallError::Unavailable(_))), "the server has stopped");
}

#[tokio::test]
async fn list_returns_all_objects_and_filters_by_shard() {
    let (_served, client) = start_plaintext().await;
    for i in 0..1234 {
        client.apply(&peer(&format!("p{i}"), 1)).await.unwrap();
    }
    let all = client.list(&[]).await.unwrap();
    assert_eq!(all.len(), 1234);
    assert!(all.windows(2).all(|w| w[0].0 < w[1].0));
    let shard = Address::of(&peer("p5", 1)).shard();
    let some = client.list(&[shard]).await.unwrap();
    assert!(some.len() < 50 && some.iter().any(|(name, ..)| name.name == "p5"), "{}", some.len());
}

#[tokio::test]
async fn watch_sends_a_snapshot_and_then_changes() {
    let (served, client) = start_plaintext().await;
    for i in 0..700 {
        client.apply(&peer(&format!("p{i}"), 1)).await.unwrap();
    }
    let mut watch = Box::pin(client.watch().await.unwrap());
    let mut objects = 0;
    loop {
        let report = watch.next().await.unwrap().unwrap();
        assert_eq!((report.node.as_str(), report.incarnation), ("node-0", 7));
        objects += report.objects.len();
        if report.complete {
            break;
        }
    }
    assert_eq!(objects, 700);
    client.apply(&peer("p3", 2)).await.unwrap();
    let report = watch.next().await.unwrap().unwrap();
    assert_eq!((report.objects.len(), report.objects[0].generation), (1, Generation(2)));
    let gone = peer("p4", 1);
    client.remove(&gone.name, &gone.uid, RoomDeletion::AsDeclared).await.unwrap();
    let report = watch.next().await.unwrap().unwrap();
    assert_eq!((report.objects.len(), report.removed), (0, vec![gone.name]));
    // Stopping the server ends the watch immediately.
    served.stop.send(()).unwrap();
    assert!(matches!(watch.next().await, Some(Err(CallError::Unavailable(_)))));
    tokio::time::timeout(Duration::from_secs(5), served.task).await.unwrap().unwrap();
}

const HOST: &str = "rooms-control.chat.svc";

#[tokio::test]
async fn client_and_server_authenticate_each_other() {
    let (trusted_ca, other_ca) = (Authority::new(), Authority::new());
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let node = trusted_ca.write(dirs[0].path(), HOST);
    let served = start(|_| ServerSide::mutual(node.clone()).unwrap()).await;
    let operator = trusted_ca.write(dirs[1].path(), "operator");
    let call = |side: ClientSide| async move { Client::new(served.addr, side).apply(&peer("denmark", 1)).await };
    let mutual = |files: &Files, host: &str| ClientSide::mutual(files.clone(), host).unwrap();

    assert_eq!(call(mutual(&operator, HOST)).await, Ok(ApplyOutcome::Done(Applied::New)));
    assert!(matches!(call(mutual(&operator, "other.chat.svc")).await, Err(CallError::Unavailable(_))), "another host");
    assert!(
        matches!(call(ClientSide::plaintext(served.addr).unwrap()).await, Err(CallError::Unavailable(_))),
        "no TLS"
    );
    let mut untrusted = other_ca.write(dirs[2].path(), "operator");
    assert!(matches!(call(mutual(&untrusted, HOST)).await, Err(CallError::Unavailable(_))), "untrusted server");
    untrusted.ca = operator.ca.clone();
    assert!(matches!(call(mutual(&untrusted, HOST)).await, Err(CallError::Unavailable(_))), "untrusted client");
}
