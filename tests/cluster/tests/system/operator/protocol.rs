//! Tests how the operator treats nodes with another protocol number, and how it replaces them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::sleep;
use warren_cluster::eventually;
use warren_control::grpc::tls::ServerSide;
use warren_control::grpc::{Handler, Page, serve};
use warren_control::{Applied, ApplyOutcome, CallError, RoomDeletion};
use warren_model::grants::Grants;
use warren_model::{Object, ObjectName};
use warren_test_postgres::Server;
use warren_testkit::acceptor::Acceptor;
use warren_testkit::node::Serve;

use super::world::{
    REQUIRED_CAPABILITIES, SECRET, WAIT_TIMEOUT, World, condition, free_addr, nth_slice, room, scenario,
};

/// A node that states no protocol number, and counts the changes that it is sent.
#[derive(Default)]
struct EarlierNode(AtomicUsize);

impl Handler for EarlierNode {
    async fn apply(&self, _: Object, _: Option<String>) -> Result<ApplyOutcome, CallError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(ApplyOutcome::Done(Applied::New))
    }
    async fn remove(&self, _: ObjectName, _: String, _: RoomDeletion) -> Result<bool, CallError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(true)
    }
    async fn restrict(&self, _: ObjectName, _: Grants) -> Result<bool, CallError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(false)
    }
    async fn page(&self, _: Option<ObjectName>, _: usize) -> Result<Page, CallError> {
        Ok(Page::default())
    }
    fn protocol(&self) -> u32 {
        0
    }
}

#[test]
fn node_with_another_protocol_gets_nothing_and_the_conditions_say_so() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "protocol").await?;
        let acceptor = Acceptor::bind(SECRET).await?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let control = listener.local_addr()?;
        let earlier = Arc::new(EarlierNode::default());
        let security = ServerSide::plaintext(control)?;
        let server = tokio::spawn(serve(listener, security, earlier.clone(), "old".into(), 1, std::future::pending()));
        let _operator = world.operator("operator", false)?;
        world.service(&acceptor, control).await?;
        world.apply(&room("tea", &json!({}))).await?;
        for (kind, name) in [("mucs", "chat"), ("froom", "tea")] {
            eventually("the conditions name the protocol", async || {
                let object = world.get(kind, name).await?;
                for found in ["Programmed", "Ready", "Reconciling"].map(|type_| condition(&object, type_)) {
                    ensure!(found["reason"] == "ProtocolMismatch", "{found}");
                    ensure!(found["message"].to_string().contains("protocol 0"), "{found}");
                }
                Ok(())
            })
            .await?;
        }

        // A new pod needs its configuration to become ready, so the old one must not hide it.
        let control = free_addr()?;
        let _node = world.node("node", control)?;
        world.apply(&nth_slice("chat", 2, control.port())).await?;
        let _link = acceptor.accept(WAIT_TIMEOUT).await?;
        world.wait_for_condition("froom", "tea", "Ready", "True").await?;
        ensure!(earlier.0.load(Ordering::Relaxed) == 0, "the earlier node was sent a change");
        server.abort();
        Ok(())
    });
}

/// Writes what the Deployment's controller and a kubelet would, after the operator has applied `image`.
async fn start_pod(world: &World, name: &str, image: &str, status: &Value) -> Result<()> {
    let deployment = eventually("the Deployment has the image", async || {
        let deployment = world.get("deployment", "chat").await?;
        ensure!(deployment["spec"]["template"]["spec"]["containers"][0]["image"] == image);
        Ok(deployment)
    })
    .await?;
    let mut metadata = deployment["spec"]["template"]["metadata"].clone();
    metadata["name"] = json!(name);
    metadata["labels"]["pod-template-hash"] = json!(name);
    let spec = json!({"automountServiceAccountToken": false, "containers": [{"name": "muc-node", "image": image}]});
    world.apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})).await?;
    set_status(world, &format!("pod/{name}"), status).await?;
    // This covers the operator's later writes too.
    let rolling = json!({"observedGeneration": 99, "replicas": 4, "updatedReplicas": 1});
    set_status(world, "deployment/chat", &rolling).await
}

async fn set_status(world: &World, object: &str, status: &Value) -> Result<()> {
    let patch = json!({"status": status}).to_string();
    let args = ["patch", object, "-n", world.name(), "--subresource=status", "--type=merge", "-p", &patch];
    world.kubectl.run(&args).await.map(drop)
}

fn unready_container(state: &Value) -> Value {
    json!([{"name": "muc-node", "image": "x", "imageID": "", "ready": false, "restartCount": 0, "state": state}])
}

#[test]
fn old_pods_are_stopped_only_while_a_new_pod_reports_another_protocol() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "recreate").await?;
        let _operator = world.operator("operator", false)?;
        world.kubectl.run(&["create", "serviceaccount", "default", "-n", world.name()]).await?;
        let mut chat = world.workload("chat", "postgres://warren:one@db.chat/rooms").await?;
        let strategy = async || anyhow::Ok(world.get("deployment", "chat").await?["spec"]["strategy"]["type"].take());
        let expect_strategy = async |expected: &str| {
            eventually(expected, async || {
                ensure!(strategy().await? == expected);
                Ok(())
            })
            .await
        };

        // A store of protocol 0, on which a node is running.
        let url = Server::shared().database_url()?;
        let database = url.rsplit(['/', '?']).nth(1).context("the URL names no database")?;
        let sql = |statement| Server::shared().sql(database, statement);
        Serve::new(&url).member("first").controlled().spawn().wait_for_log("the control listener is up").await;
        sql("ALTER TABLE pod DROP COLUMN protocol; UPDATE meta SET schema = 38, oldest = 1; \
             INSERT INTO pod VALUES (repeat('7', 32), 'old', 'here', 0, false)")?;
        // The operator knows the admin port, so each run of the test needs a loopback address of its own.
        let [high, low] = free_addr()?.port().to_be_bytes();
        let admin = SocketAddr::from(([127, 91, high, low], 9180));
        let new = Serve::new(&url).member("new").controlled().flag("ttl", "5m").admin(admin).spawn();
        eventually("the new node waits", async || {
            sql("UPDATE pod SET beat = beat + 1")?;
            ensure!(new.log().contains("another protocol"), "{}", new.log());
            Ok(())
        })
        .await?;

        chat["spec"]["image"] = json!("warren:next");
        world.apply(&chat).await?;
        let running = unready_container(&json!({"running": {}}));
        start_pod(&world, "next", "warren:next", &json!({"podIP": admin.ip(), "containerStatuses": running})).await?;
        expect_strategy("Recreate").await?;

        // The waiting pod says nothing about a mistyped image.
        sleep(Duration::from_millis(1100)).await; // creation timestamps have a resolution of one second
        set_status(&world, "deployment/chat", &json!({"observedGeneration": 1})).await?;
        chat["spec"]["image"] = json!("warren:nxet");
        world.apply(&chat).await?;
        let missing = unready_container(&json!({"waiting": {"reason": "ErrImagePull"}}));
        start_pod(&world, "typo", "warren:nxet", &json!({"containerStatuses": missing})).await?;
        eventually("the image is reported", async || {
            ensure!(condition(&world.get("mucs", "chat").await?, "Degraded")["reason"] == "ImagePullFailed");
            Ok(())
        })
        .await?;
        sleep(Duration::from_secs(1)).await;
        ensure!(strategy().await? == "RollingUpdate", "the old pods would be stopped for a mistyped image");

        world.kubectl.run(&["delete", "pod", "typo", "-n", world.name(), "--force"]).await?;
        chat["spec"]["image"] = json!("warren:next");
        world.apply(&chat).await?;
        expect_strategy("Recreate").await?;
        sql("UPDATE pod SET gone = true")?;
        new.wait_for_log("migrated the store").await;
        expect_strategy("RollingUpdate").await
    });
}

#[test]
fn pod_on_sqlite_is_stopped_only_for_an_image_that_runs() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "trial").await?;
        let _operator = world.operator("operator", false)?;
        world.kubectl.run(&["create", "serviceaccount", "default", "-n", world.name()]).await?;
        let mut chat = world.workload("chat", "unused").await?;
        chat["spec"]["store"] = json!({"sqlite": {"claimName": "rooms"}});
        chat["spec"]["replicas"] = json!(1);
        let expect = async |strategy: &str, has_volume: bool| {
            eventually(strategy, async || {
                let spec = world.get("deployment", "chat").await?["spec"].take();
                ensure!(spec["strategy"]["type"] == strategy, "{spec}");
                ensure!(spec["template"].to_string().contains("claimName") == has_volume, "{spec}");
                Ok(())
            })
            .await
        };
        for (name, state, strategy) in [
            ("first", json!({"running": {}}), "Recreate"),
            ("typo", json!({"waiting": {"reason": "ErrImagePull"}}), "RollingUpdate"),
            ("other", json!({"terminated": {"exitCode": 2}}), "RollingUpdate"),
            ("next", json!({"terminated": {"exitCode": 0}}), "Recreate"),
        ] {
            chat["spec"]["image"] = json!(name);
            world.apply(&chat).await?;
            start_pod(&world, name, name, &json!({"containerStatuses": unready_container(&state)})).await?;
            sleep(Duration::from_secs(1)).await;
            expect(strategy, strategy == "Recreate").await?;
        }
        Ok(())
    });
}

#[test]
fn new_image_waits_until_each_peer_has_chosen_its_authentication() {
    scenario(async |cluster| {
        cluster.require(REQUIRED_CAPABILITIES)?;
        let world = World::new(cluster, "dialback").await?;
        let _operator = world.operator("operator", false)?;
        let mut chat = world.workload("chat", "postgres://warren:one@db.chat/rooms").await?;
        let expect_image = async |expected: &str| {
            eventually(expected, async || {
                let deployment = world.get("deployment", "chat").await?;
                ensure!(deployment["spec"]["template"]["spec"]["containers"][0]["image"] == expected);
                Ok(())
            })
            .await
        };
        chat["spec"]["transport"] = json!({"s2s": {}});
        chat["spec"]["image"] = json!("warren:old");
        world.apply(&chat).await?;
        expect_image("warren:old").await?;
        let mut peer = json!({"apiVersion": "warren.chat/v1", "kind": "FederationPeer", "metadata": {"name": "ship"},
            "spec": {"domain": "rooms.ship.lit", "vouch": {"domains": ["ship.lit"]}}});
        world.apply(&peer).await?;
        world.wait_for_condition("fpeer", "ship", "Accepted", "False").await?;

        chat["spec"]["image"] = json!("warren:next");
        world.apply(&chat).await?;
        eventually("the service says why it waits", async || {
            let service = world.get("mucs", "chat").await?;
            ensure!(service["status"]["conditions"].to_string().contains("AuthUndecided"), "{service}");
            Ok(())
        })
        .await?;
        expect_image("warren:old").await?;

        peer["spec"]["auth"] = json!({"mechanism": "Dialback"});
        world.apply(&peer).await?;
        expect_image("warren:next").await
    });
}
