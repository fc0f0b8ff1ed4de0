//! Tests of the session handshake, for both the server and the client.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use prost::Message as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tonic::transport::Endpoint;
use tonic::transport::server::TcpIncoming;
use tonic::{Code, Request, Response, Status, Streaming};
use warren_mesh::grpc::Event;
use warren_mesh::grpc::proto::mesh_client::MeshClient;
use warren_mesh::grpc::proto::mesh_server::{Mesh, MeshServer};
use warren_mesh::grpc::proto::{self, frame::What};
use warren_model::Incarnation;
use warren_model::cluster::NODE_PROTOCOL;

use crate::common::*;

fn hello(me: Incarnation, to: Incarnation) -> proto::Hello {
    let bytes = |incarnation: Incarnation| Bytes::copy_from_slice(&incarnation.0.to_be_bytes());
    proto::Hello {
        protocol: NODE_PROTOCOL,
        incarnation: bytes(me),
        node: "somebody".to_owned(),
        site: SITE.to_owned(),
        to: bytes(to),
    }
}

fn hello_frame(hello: proto::Hello) -> proto::Frame {
    proto::Frame { what: Some(What::Hello(hello)) }
}

/// Adds [`LOW`] as a peer, with an address that accepts connections so that no `Refused` event occurs.
fn expect_low(node: &Node) -> std::net::TcpListener {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    node.peers.set(BTreeMap::from([(LOW, listener.local_addr().unwrap().to_string())]));
    listener
}

type FrameSender = mpsc::UnboundedSender<proto::Frame>;

/// Opens a session with a bare gRPC client, and sends `first`.
async fn dial(node: &Node, first: proto::Frame) -> Result<(FrameSender, Streaming<proto::Frame>), Status> {
    let channel = Endpoint::from_shared(format!("http://{}", node.addr)).unwrap().connect().await.unwrap();
    let (sender, mut frames) = mpsc::unbounded_channel();
    sender.send(first).unwrap();
    let frames = futures::stream::poll_fn(move |cx| frames.poll_recv(cx));
    let response = MeshClient::new(channel).session(frames).await?;
    Ok((sender, response.into_inner()))
}

#[tokio::test]
async fn invalid_hello_is_rejected_with_a_reason() {
    let mut node = start(HIGH);
    let _listener = expect_low(&node);
    let good = || hello(LOW, HIGH);
    let higher = Incarnation(HIGH.0 + 1);
    for (first, text) in [
        (frame(1, 1), "not a hello"),
        (proto::Frame { what: None }, "not a hello"),
        (hello_frame(proto::Hello { protocol: NODE_PROTOCOL + 1, ..good() }), "but this node has protocol"),
        (hello_frame(proto::Hello { protocol: 0, ..good() }), "the node has protocol 0"),
        (hello_frame(proto::Hello { site: "chat.elsewhere.lit".to_owned(), ..good() }), "belongs to site"),
        (hello_frame(proto::Hello { incarnation: Bytes::from_static(b"short"), ..good() }), "16 bytes"),
        (hello_frame(hello(LOW, LOW)), "is addressed to"),
        (hello_frame(hello(higher, HIGH)), "only the lower incarnation may dial"),
        (hello_frame(hello(HIGH, HIGH)), "only the lower incarnation may dial"),
    ] {
        let status = dial(&node, first).await.map(drop).unwrap_err();
        assert_eq!(status.code(), Code::FailedPrecondition, "{status}");
        assert!(status.message().contains(text), "{text}: {}", status.message());
    }
    node.expect_no_event(Duration::from_millis(100)).await;
    let (_sender, mut inbound) = dial(&node, hello_frame(good())).await.unwrap();
    node.expect_connected(LOW).await;
    assert!(matches!(inbound.message().await, Ok(Some(proto::Frame { what: Some(What::Hello(_)) }))));
}

#[tokio::test]
async fn unknown_client_waits_until_it_becomes_a_peer() {
    let mut node = start(HIGH);
    let since = Instant::now();
    let status = dial(&node, hello_frame(hello(LOW, HIGH))).await.map(drop).unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    assert!(since.elapsed() >= Duration::from_secs(2), "{:?}", since.elapsed());
    let (result, _listener) = tokio::join!(dial(&node, hello_frame(hello(LOW, HIGH))), async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        expect_low(&node)
    });
    result.unwrap();
    node.expect_connected(LOW).await;
}

#[tokio::test]
async fn second_session_replaces_the_first() {
    let mut node = start(HIGH);
    let _listener = expect_low(&node);
    let (first, mut inbound) = dial(&node, hello_frame(hello(LOW, HIGH))).await.unwrap();
    node.expect_connected(LOW).await;
    first.send(frame(1, 10)).unwrap();
    assert!(matches!(node.next().await, Event::Frame(..)));
    let (second, _inbound) = dial(&node, hello_frame(hello(LOW, HIGH))).await.unwrap();
    assert_eq!(node.next().await, Event::Disconnected(LOW));
    node.expect_connected(LOW).await;
    let _ = first.send(frame(2, 10));
    second.send(frame(3, 10)).unwrap();
    assert_eq!(node.next().await, Event::Frame(LOW, frame(3, 10)));
    let ended = async { while let Ok(Some(_)) = inbound.message().await {} };
    timeout(TIMEOUT, ended).await.unwrap();
}

#[tokio::test]
async fn invalid_frame_ends_the_session() {
    let mut node = start(HIGH);
    let _listener = expect_low(&node);
    let (unknown, again) = (proto::Frame { what: None }, hello_frame(hello(LOW, HIGH)));
    let truncated = proto::Frame { what: Some(What::Batch(Bytes::from_static(b"\x09\x12"))) };
    let batched = [&unknown, &again, &batch(&[frame(3, 1)])].map(|bad| batch(&[bad.clone(), frame(4, 1)]));
    for bad in [unknown, again, truncated].into_iter().chain(batched) {
        let (sender, mut inbound) = dial(&node, hello_frame(hello(LOW, HIGH))).await.unwrap();
        node.expect_connected(LOW).await;
        sender.send(frame(1, 1)).unwrap();
        sender.send(bad).unwrap();
        sender.send(frame(2, 1)).unwrap();
        assert_eq!(node.receive_until_disconnect(LOW).await, [1]);
        let ended = async { while let Ok(Some(_)) = inbound.message().await {} };
        timeout(TIMEOUT, ended).await.unwrap();
    }
}

fn batch(frames: &[proto::Frame]) -> proto::Frame {
    let bytes = frames.iter().flat_map(proto::Frame::encode_length_delimited_to_vec).collect();
    proto::Frame { what: Some(What::Batch(bytes)) }
}

#[tokio::test]
async fn small_frames_are_sent_in_batches() {
    let frames = [frame(1, 10), frame(2, 10), frame(3, 100_000), frame(4, 10)];
    let mut node = start(HIGH);
    let _listener = expect_low(&node);
    let (_sender, mut inbound) = dial(&node, hello_frame(hello(LOW, HIGH))).await.unwrap();
    node.expect_connected(LOW).await;
    node.peers.send(LOW, frames.iter().cloned().collect());
    inbound.message().await.unwrap().expect("the node's hello");
    for message in [batch(&frames[..2]), frames[2].clone(), batch(&frames[3..])] {
        assert_eq!(timeout(TIMEOUT, inbound.message()).await.unwrap().unwrap(), Some(message));
    }
}

/// A server that responds to every session with this frame.
struct FixedResponder(proto::Frame);

#[tonic::async_trait]
impl Mesh for FixedResponder {
    type SessionStream = Pin<Box<dyn Stream<Item = Result<proto::Frame, Status>> + Send>>;

    async fn session(&self, _: Request<Streaming<proto::Frame>>) -> Result<Response<Self::SessionStream>, Status> {
        let first = futures::stream::iter([Ok(self.0.clone())]);
        Ok(Response::new(Box::pin(futures::StreamExt::chain(first, futures::stream::pending()))))
    }
}

#[tokio::test]
async fn client_rejects_a_hello_from_the_wrong_node() {
    let other = Incarnation(HIGH.0 + 1);
    for (answer, good) in [
        (hello_frame(hello(other, LOW)), false),
        (hello_frame(hello(HIGH, other)), false),
        (hello_frame(proto::Hello { protocol: NODE_PROTOCOL + 1, ..hello(HIGH, LOW) }), false),
        (hello_frame(proto::Hello { site: String::new(), ..hello(HIGH, LOW) }), false),
        (frame(1, 1), false),
        (hello_frame(hello(HIGH, LOW)), true),
    ] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let server = tonic::transport::Server::builder().add_service(MeshServer::new(FixedResponder(answer)));
        let server = tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
        let mut node = start(LOW);
        node.peers.set(BTreeMap::from([(HIGH, addr.to_string())]));
        if good {
            node.expect_connected(HIGH).await;
        } else {
            node.expect_no_event(Duration::from_millis(400)).await;
        }
        server.abort();
    }
}
