//! A user who keeps writing in the background.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, ensure};
use tokio::{sync::oneshot, task::JoinHandle};
use warren_testkit::{
    direct::DirectClient,
    peers::{body_of, error_of, notice_type},
};

use super::chat::key;

const INTERVAL: Duration = Duration::from_secs(2);

/// Stops when it is dropped.
pub struct Writer {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<BTreeSet<String>>>,
}

impl Writer {
    /// `client` is in `room`, and `label` makes its messages unique.
    pub fn start(mut client: DirectClient, room: String, label: String) -> Self {
        let (stop, mut stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            let mut messages = BTreeSet::new();
            while stopped.try_recv() == Err(oneshot::error::TryRecvError::Empty) {
                let text = format!("text {label} {}", messages.len());
                client.send_groupchat(&room, &text).await?;
                messages.insert(text);
                for stanza in client.collect(INTERVAL).await? {
                    let is_fault =
                        error_of(&stanza).is_some() || notice_type(&stanza).is_some_and(|kind| kind == "gap");
                    ensure!(!is_fault, "{label} has received {}", String::from(&stanza));
                    messages.extend(body_of(&stanza).and_then(|body| key(&body)));
                }
                ensure!(!client.is_ended(), "{label} was disconnected");
            }
            Ok(messages)
        });
        Self { stop, task }
    }

    /// Returns the keys of the messages that the user has sent or seen.
    pub async fn finish(self) -> Result<BTreeSet<String>> {
        drop(self.stop);
        self.task.await?
    }
}
