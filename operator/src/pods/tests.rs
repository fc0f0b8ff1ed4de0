//! Tests endpoint discovery and failover, with fake pods on loopback that start, terminate and hang.

use std::sync::atomic::{AtomicUsize, Ordering};

use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::{Value, json};
use tokio::time::sleep;
use warren_control::grpc::tls::ServerSide;
use warren_control::grpc::{Handler, Page, serve};
use warren_control::{Applied, ObjectReport};
use warren_model::grants::Grants;
use warren_model::{Body, Generation, ObjectKind, PeerConfig, Shard, Vouch};

use super::endpoint::choose;
use super::*;
use crate::CONTROL_LABEL;

#[allow(clippy::needless_pass_by_value, reason = "callers pass a json! literal")]
fn slice(namespace: &str, service: &str, ports: Value, endpoints: Value) -> EndpointSlice {
    serde_json::from_value(json!({
        "metadata": {"namespace": namespace, "labels": {CONTROL_LABEL: service}},
        "addressType": "IPv4", "ports": ports, "endpoints": endpoints,
    }))
    .unwrap()
}

#[test]
fn endpoints_exclude_other_services_and_terminating_pods() {
    let two = json!([{"name": "admin", "port": 1}, {"name": "control", "port": 2}]);
    let slices = [
        slice("a", "chat", two.clone(), json!([{"addresses": ["10.0.0.1"], "conditions": {"ready": false}}])),
        slice("a", "chat", two.clone(), json!([{"addresses": ["10.0.0.2"], "conditions": {"terminating": true}}])),
        slice("a", "other", two.clone(), json!([{"addresses": ["10.0.0.3"]}])),
        slice("b", "chat", two, json!([{"addresses": ["10.0.0.4"]}])),
        slice("a", "chat", json!([{"port": 9}]), json!([{"addresses": ["pod.localhost"]}])),
        slice("a", "chat", json!([{"name": "x", "port": 9}, {"name": "y", "port": 8}]), json!([])),
    ];
    let found: Vec<_> = endpoints(&slices, &("a".to_owned(), "chat".to_owned())).into_iter().collect();
    let expected = [("10.0.0.1", 2), ("pod.localhost", 9)];
    assert_eq!(found, expected.map(|(host, port)| Endpoint { host: host.to_owned(), port }));
}

#[test]
fn endpoints_are_tried_round_robin_once_per_round() {
    let all: BTreeSet<_> = (1..=3).map(|port| Endpoint { host: "pod".to_owned(), port }).collect();
    let pick = |tried: &[u16], last| {
        let tried = tried.iter().map(|port| Endpoint { host: "pod".to_owned(), port: *port }).collect();
        let last = Endpoint { host: "pod".to_owned(), port: last };
        choose(&all, &tried, Some(&last)).map(|endpoint| endpoint.port)
    };
    assert_eq!(pick(&[1], 1), Some(2));
    assert_eq!(pick(&[3], 3), Some(1), "wraps around");
    assert_eq!(pick(&[3, 1], 1), Some(2));
    assert_eq!(pick(&[1, 2, 3], 2), None);
    assert_eq!(pick(&[9], 9), Some(1), "the last endpoint was removed");
    let first: BTreeSet<_> = (0..100).filter_map(|_| choose(&all, &BTreeSet::new(), None)).collect();
    assert_eq!(first, all, "any endpoint can be chosen first");
}

/// A fake pod that reports one object. It accepts every apply call, or never responds to one if `hangs` is set.
struct Pod {
    name: ObjectName,
    hangs: bool,
    calls: AtomicUsize,
}

impl Handler for Pod {
    async fn apply(&self, _: Object, _: Option<String>) -> Result<ApplyOutcome, CallError> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        if self.hangs {
            std::future::pending::<()>().await;
        }
        Ok(ApplyOutcome::Done(Applied::Changed))
    }
    async fn remove(&self, _: ObjectName, _: String, _: RoomDeletion) -> Result<bool, CallError> {
        Ok(true)
    }
    async fn restrict(&self, _: ObjectName, _: Grants) -> Result<bool, CallError> {
        Ok(false)
    }
    async fn page(&self, _: Option<ObjectName>, _: usize) -> Result<Page, CallError> {
        let report = ObjectReport {
            name: self.name.clone(),
            uid: "u".to_owned(),
            generation: Generation(1),
            digest: "d".to_owned(),
            peerings: Vec::new(),
            occupied: false,
            connected: true,
            connection_error: String::new(),
            undeclared_owners: None,
            paging: None,
            exceeds_permission: false,
            shard: Shard(0),
        };
        Ok(Page { objects: vec![report], more: false })
    }
}

/// Starts a fake pod on loopback. Shutting down the returned runtime closes all of the pod's connections.
async fn pod(hangs: bool) -> (Endpoint, Arc<Pod>, tokio::runtime::Runtime) {
    let name = ObjectName { kind: ObjectKind::MucService, namespace: "a".to_owned(), name: "chat".to_owned() };
    let pod = Arc::new(Pod { name, hangs, calls: AtomicUsize::new(0) });
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let listener = listener.into_std().unwrap();
    let handler = pod.clone();
    runtime.spawn(async move {
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let security = ServerSide::plaintext(addr).unwrap();
        let incarnation = u64::from(addr.port());
        serve(listener, security, handler, addr.to_string(), incarnation, std::future::pending()).await.unwrap();
    });
    (Endpoint { host: addr.ip().to_string(), port: addr.port() }, pod, runtime)
}

fn object() -> Object {
    Object {
        name: ObjectName { kind: ObjectKind::FederationPeer, namespace: "a".to_owned(), name: "p".to_owned() },
        uid: "p".to_owned(),
        generation: Generation(1),
        digest: "d".to_owned(),
        body: Body::Peer(PeerConfig { domain: "denmark.lit".into(), vouch: Vouch::Any, ..PeerConfig::default() }),
    }
}

async fn connected(events: &mut mpsc::UnboundedReceiver<PodEvent>) {
    let until = async { while !matches!(events.recv().await, Some(PodEvent::Connected(_))) {} };
    timeout(Duration::from_secs(20), until).await.expect("a pod connects");
}

#[tokio::test]
async fn calls_use_one_pod_until_it_is_lost_then_fail_over() {
    let service: ServiceKey = ("a".to_owned(), "chat".to_owned());
    let mut all = Vec::new();
    for _ in 0..3 {
        all.push(pod(false).await);
    }
    let (sender, mut events) = mpsc::unbounded_channel();
    let pods = Pods::new(sender);
    let mut endpoints: BTreeSet<_> = all.iter().map(|(endpoint, ..)| endpoint.clone()).collect();
    let wanted =
        |endpoints: &BTreeSet<Endpoint>| HashMap::from([(service.clone(), (endpoints.clone(), Security::Plain))]);
    assert!(pods.apply(&service, &object()).await.is_none(), "no endpoint is known yet");
    pods.sync(wanted(&endpoints));
    for remaining in (1..=3).rev() {
        connected(&mut events).await;
        pods.sync(wanted(&endpoints));
        let view = pods.view(&service, &object());
        assert!(view.reachable && !view.current, "failover discards earlier acknowledgements: {view:?}");
        for _ in 0..5 {
            assert_eq!(pods.apply(&service, &object()).await, Some(Ok(ApplyOutcome::Done(Applied::Changed))));
        }
        assert!(pods.view(&service, &object()).current);
        assert_eq!(pods.reported(&service).len(), 1, "only one pod reports");
        let index = all
            .iter()
            .position(|(_, pod, _)| pod.calls.load(Ordering::Relaxed) == 5)
            .expect("one pod received all five calls");
        assert_eq!(all.iter().filter(|(_, pod, _)| pod.calls.load(Ordering::Relaxed) > 0).count(), 1);
        let (endpoint, _, runtime) = all.remove(index);
        if remaining == 2 {
            // The pod is terminating but still running. Failover must not wait for it to exit.
            endpoints.remove(&endpoint);
            pods.sync(wanted(&endpoints));
            std::mem::forget(runtime);
        } else {
            runtime.shutdown_background();
        }
    }
    timeout(Duration::from_secs(5), async {
        while pods.reachable(&service) {
            sleep(Duration::from_millis(10)).await;
        }
    })
    .await
    .expect("the service becomes unreachable");
    assert!(!pods.view(&service, &object()).reachable);
}

#[tokio::test]
async fn call_timeout_fails_over_to_another_pod() {
    let service: ServiceKey = ("a".to_owned(), "chat".to_owned());
    let (hanging, first, one) = pod(true).await;
    let (sender, mut events) = mpsc::unbounded_channel();
    let pods = Pods::new(sender);
    pods.sync(HashMap::from([(service.clone(), (BTreeSet::from([hanging.clone()]), Security::Plain))]));
    connected(&mut events).await;
    let (good, second, other) = pod(false).await;
    pods.sync(HashMap::from([(service.clone(), (BTreeSet::from([hanging, good]), Security::Plain))]));
    let response = pods.apply(&service, &object()).await;
    assert!(matches!(response, Some(Err(CallError::Unavailable(_)))), "{response:?}");
    connected(&mut events).await;
    assert_eq!(pods.apply(&service, &object()).await, Some(Ok(ApplyOutcome::Done(Applied::Changed))));
    assert_eq!((first.calls.load(Ordering::Relaxed), second.calls.load(Ordering::Relaxed)), (1, 1));
    one.shutdown_background();
    other.shutdown_background();
}

#[tokio::test]
async fn localhost_names_resolve_to_loopback() {
    for host in ["localhost", "pod-0.localhost", "127.0.0.1"] {
        let endpoint = Endpoint { host: host.to_owned(), port: 5 };
        assert_eq!(resolve(&endpoint).await.unwrap(), "127.0.0.1:5".parse().unwrap());
    }
}
