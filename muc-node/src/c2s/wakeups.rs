//! Lets one task poll many sockets: each socket's waker records which one has become ready.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

use tokio::sync::Notify;
use warren_gateway::StreamId;

#[derive(Default)]
pub(super) struct Wakeups {
    woken: Mutex<Vec<StreamId>>,
    notify: Notify,
}

impl Wakeups {
    pub fn waker(self: &Arc<Self>, id: StreamId) -> Waker {
        Arc::new(StreamWaker { wakeups: self.clone(), id }).into()
    }

    /// Moves the woken streams to `streams`. A stream may occur twice, or may have ended.
    pub fn take(&self, streams: &mut Vec<StreamId>) {
        streams.append(&mut self.woken());
    }

    pub fn is_empty(&self) -> bool {
        self.woken().is_empty()
    }

    /// Waits until a stream has been woken. Cancel-safe.
    pub async fn wait(&self) {
        while self.is_empty() {
            self.notify.notified().await;
        }
    }

    fn woken(&self) -> MutexGuard<'_, Vec<StreamId>> {
        self.woken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct StreamWaker {
    wakeups: Arc<Wakeups>,
    id: StreamId,
}

impl Wake for StreamWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.wakeups.woken().push(self.id);
        self.wakeups.notify.notify_one();
    }
}
