//! Helpers that call the administration API, fill room logs and read audit lines.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures::{StreamExt, TryStreamExt};
use jid::BareJid;
use serde_json::Value;
use tokio::time::{sleep, timeout};
use warren_admin::grpc::Client;
use warren_admin::{Error, Replies, Reply, Request, Room, Service, Status};
use warren_testkit::acceptor::Link;

use crate::common::{ALICE, NodeProcess, TIMEOUT, groupchat};

/// Longer than the 30 s for which a node retries a call while the room has no available owner.
const CALL_TIMEOUT: Duration = Duration::from_mins(1);

pub fn jid(address: &str) -> BareJid {
    address.parse().unwrap()
}

/// A request for the whole log of a room.
pub fn log(room: &str) -> Request {
    Request::Log { room: jid(room), after: None, since: None, follow: false }
}

/// Sends a message as Alice, and waits until it is committed.
pub async fn send(link: &mut Link, room: &str, body: &str) {
    link.send(groupchat(ALICE, room, body, body)).await.unwrap();
    link.expect(body, TIMEOUT, |stanza| stanza.attr("id") == Some(body)).await.unwrap();
}

pub async fn socket_path(node: &NodeProcess) -> PathBuf {
    let line: Value = serde_json::from_str(&node.wait_for_log("the administration socket is up").await).unwrap();
    line["path"].as_str().unwrap().into()
}

pub async fn connect(node: &NodeProcess) -> Client {
    Client::unix(socket_path(node).await)
}

async fn try_call(api: &Client, request: Request) -> Result<Vec<Reply>, Error> {
    timeout(CALL_TIMEOUT, api.call(request).try_collect()).await.expect("the call ends")
}

/// Returns all replies of a call that must succeed.
pub async fn call(api: &Client, request: Request) -> Vec<Reply> {
    try_call(api, request).await.unwrap()
}

/// Returns the error of a call that must fail.
pub async fn error(api: &Client, request: Request) -> Error {
    try_call(api, request).await.unwrap_err()
}

pub async fn next(replies: &mut Replies) -> Reply {
    timeout(TIMEOUT, replies.next()).await.expect("a reply in time").expect("the call is open").unwrap()
}

pub async fn status(api: &Client) -> Status {
    match &call(api, Request::Status).await[..] {
        [Reply::Status(status)] => (**status).clone(),
        other => panic!("{other:?}"),
    }
}

/// Returns the room list and its notes.
pub async fn rooms(api: &Client) -> (Vec<Room>, Vec<String>) {
    let (mut rooms, mut notes) = (Vec::new(), Vec::new());
    for reply in call(api, Request::Rooms).await {
        match reply {
            Reply::Room(room) => rooms.push(room),
            Reply::Note(note) => notes.push(note),
            other => panic!("{other:?}"),
        }
    }
    (rooms, notes)
}

/// The JSON lines of the `Record` replies.
pub async fn records(api: &Client, request: Request) -> Vec<String> {
    let record = |reply| if let Reply::Record(record) = reply { Some(record.get().to_owned()) } else { None };
    call(api, request).await.into_iter().filter_map(record).collect()
}

/// Skips replies up to the next log entry that has a body, and returns that body.
pub async fn next_body(replies: &mut Replies) -> String {
    loop {
        if let Reply::Record(record) = next(replies).await
            && let Some(body) = serde_json::from_str::<Value>(record.get()).unwrap()["body"].as_str()
        {
            return body.to_owned();
        }
    }
}

/// Waits for the audit line of a command with the given result.
pub async fn audit_line(node: &NodeProcess, command: &str, result: &str) -> Value {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let log = node.log();
        let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(&line[line.find('{')?..]).ok());
        let is_wanted =
            |line: &Value| line["target"] == "audit" && line["command"] == command && line["result"] == result;
        if let Some(line) = lines.find(is_wanted) {
            return line;
        }
        assert!(Instant::now() < deadline, "no audit line with {command} and {result}:\n{log}");
        sleep(Duration::from_millis(10)).await;
    }
}
