//! Tests of the gRPC control API, which configures a node that starts without manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::StreamExt;
use warren_control::grpc::Client;
use warren_control::grpc::tls::ClientSide;
use warren_control::{Applied, ApplyOutcome, CallError, RoomDeletion};
use warren_model::{
    Body, ComponentConfig, Generation, Object, ObjectKind, ObjectName, RoomConfig, RoomCreation, ServiceConfig,
    ServiceLimits, ServiceTimers, Transport,
};
use warren_testkit::acceptor::Acceptor;

use crate::common::{ALICE, ComponentSite, NodeProcess, ROOM, SECRET, TIMEOUT, run};

const DOMAIN: &str = "rooms.wonderland.lit";

fn object(kind: ObjectKind, name: &str, generation: i64, body: Body) -> Object {
    let name = ObjectName { kind, namespace: "chat".to_owned(), name: name.to_owned() };
    let digest = serde_json::to_string(&body).unwrap();
    Object { uid: format!("uid-{}", name.name), name, generation: Generation(generation), digest, body }
}

fn service(domain: &str, server: SocketAddr, generation: i64) -> Object {
    let config = ServiceConfig {
        domain: domain.into(),
        home_domains: BTreeSet::from(["wonderland.lit".into()]),
        transport: Transport::Component(ComponentConfig {
            host: server.ip().to_string(),
            port: server.port(),
            secret: SECRET.to_owned(),
        }),
        timers: ServiceTimers::default(),
        limits: ServiceLimits::default(),
        room_creation: RoomCreation::Nobody,
        retention: warren_model::Retention::default(),
        archive_disabled: false,
        unset: warren_model::Unset::default(),
        staff: warren_model::Staff::default(),
        maintenance_until: None,
        backup_max_age: None,
        tenants: None,
        equal_sites: None,
        display_name: None,
        recovery: None,
        identity: None,
        files: None,
        clients: None,
    };
    object(ObjectKind::MucService, domain, generation, Body::Service(config))
}

pub fn room(address: &str, generation: i64, title: &str) -> Object {
    let config = RoomConfig { title: title.to_owned(), affiliations: BTreeMap::new(), ..RoomConfig::default() };
    let body = Body::Room { jid: jid::BareJid::new(address).unwrap(), config, destroy_on_delete: false };
    object(ObjectKind::FederatedRoom, address.split('@').next().unwrap(), generation, body)
}

pub async fn client(node: &NodeProcess) -> Client {
    let line = node.wait_for_log("the control listener is up").await;
    let addr = line.split("\"addr\":\"").nth(1).unwrap().split('"').next().unwrap().parse().unwrap();
    Client::new(addr, ClientSide::plaintext(addr).unwrap())
}

fn refusal_reason(answer: Result<ApplyOutcome, CallError>) -> String {
    match answer {
        Ok(ApplyOutcome::Refused(refusal)) => refusal.reason,
        other => panic!("{other:?}"),
    }
}

/// Until then, the rooms would run without the service's settings.
#[tokio::test]
async fn node_connects_only_after_its_service_is_stored() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve_controlled();
    let control = client(&node).await;
    assert_eq!(control.list(&[]).await, Ok(vec![]));
    let service = service(DOMAIN, acceptor.addr().unwrap(), 1);

    let shell = rusqlite::Connection::open(site.store_path()).unwrap();
    shell.execute_batch("BEGIN IMMEDIATE").unwrap();
    let unlock = async {
        assert!(acceptor.accept(Duration::from_secs(1)).await.is_err());
        shell.execute_batch("ROLLBACK").unwrap();
    };
    // On a busy machine, the first write can time out.
    let (_, ()) = tokio::join!(control.apply(&service), unlock);
    assert!(matches!(control.apply(&service).await, Ok(ApplyOutcome::Done(_))));
    acceptor.accept(TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn applied_objects_take_effect_and_survive_a_restart() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let server = acceptor.addr().unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut node = site.serve_controlled();
    let control = client(&node).await;
    // The node cannot accept a room before it has a MucService.
    let early = control.apply(&room(ROOM, 1, "Tea")).await;
    assert!(matches!(early, Err(CallError::Unavailable(_))), "{early:?}");
    assert_eq!(control.list(&[]).await, Ok(vec![]));

    assert_eq!(control.apply(&service(DOMAIN, server, 1)).await, Ok(ApplyOutcome::Done(Applied::New)));
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    assert_eq!(control.apply(&room(ROOM, 1, "Tea")).await, Ok(ApplyOutcome::Done(Applied::New)));
    assert_eq!(control.apply(&room(ROOM, 1, "Tea")).await, Ok(ApplyOutcome::Done(Applied::Unchanged)));
    assert_eq!(control.apply(&room(ROOM, 3, "More tea")).await, Ok(ApplyOutcome::Done(Applied::Changed)));
    assert_eq!(refusal_reason(control.apply(&room(ROOM, 2, "Tea")).await), "LowerGeneration");
    assert_eq!(refusal_reason(control.apply(&room("lobby@other.lit", 1, "")).await), "OtherService");
    assert_eq!(refusal_reason(control.apply(&service("other.lit", server, 1)).await), "OtherService");

    // The watch stream reports that the room is occupied.
    let mut watch = Box::pin(control.watch().await.unwrap());
    let mut occupied = None;
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while occupied != Some(true) {
        assert!(Instant::now() < deadline, "the room was never reported as occupied");
        let report = watch.next().await.unwrap().unwrap();
        for object in report.objects {
            match object.name.kind {
                ObjectKind::MucService => assert!(object.connected),
                _ => occupied = Some(object.occupied),
            }
        }
    }

    // The objects are stored, so the restarted node serves them without another Apply.
    node.signal("TERM");
    drop(link);
    assert!(node.wait_for_exit().await.success(), "{}", node.log());
    let node = site.serve_controlled();
    let control = client(&node).await;
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let listed: Vec<_> = control.list(&[]).await.unwrap().into_iter().map(|(name, _, g, _)| (name.name, g.0)).collect();
    assert_eq!(listed, [(DOMAIN.to_owned(), 1), ("lobby".to_owned(), 3)]);
    link.join("bob@wonderland.lit/laptop", &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();

    // Changing the server's address moves the component connection.
    let other = Acceptor::bind(SECRET).await.unwrap();
    assert_eq!(
        control.apply(&service(DOMAIN, other.addr().unwrap(), 2)).await,
        Ok(ApplyOutcome::Done(Applied::Changed))
    );
    other.accept(TIMEOUT).await.unwrap();

    let removed = room(ROOM, 3, "");
    assert_eq!(control.remove(&removed.name, "uid-of-another", RoomDeletion::AsDeclared).await, Ok(false));
    assert_eq!(control.remove(&removed.name, &removed.uid, RoomDeletion::AsDeclared).await, Ok(true));
    assert_eq!(control.list(&[]).await.unwrap().len(), 1);
    node.kill().await;
}

#[tokio::test]
async fn insecure_or_conflicting_control_flags_are_rejected() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let store = site.store_url();
    let serve = ["serve", "--store", &store, "--admin", "off", "--control"];
    for (flags, expected) in [
        (&["127.0.0.1:0"][..], "use --control-plaintext instead"),
        (&["0.0.0.0:0", "--control-plaintext"], "is for loopback"),
        (
            &["127.0.0.1:0", "--tls-cert", "nowhere.crt", "--tls-key", "nowhere.key", "--tls-ca", "nowhere.ca"],
            "nowhere.crt",
        ),
        (&["127.0.0.1:0", "--control-plaintext", "--manifests", "manifests"], "use only one of them"),
    ] {
        let output = run(&[&serve, flags].concat(), site.dir.path()).await;
        assert!(output.code == 1 && output.err.contains(expected), "{}", output.err);
    }
}
