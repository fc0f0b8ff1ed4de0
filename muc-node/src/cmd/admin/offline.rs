//! Answers the administration calls that need no running node, directly from the store.

use anyhow::{Context, bail};
use futures::{StreamExt, future, stream};
use tokio::sync::mpsc;
use warren_admin::{Domains, Error, ErrorKind, Replies, Reply, Request, Service};

use crate::inspect::{self, Catalog, Export, RoomLog};
use crate::store::{StoreUrl, erase, queries};

/// The number of replies that may wait to be printed.
const QUEUE_LENGTH: usize = 256;

/// A store that this process opens itself.
pub struct Offline {
    store: StoreUrl,
}

impl Offline {
    pub fn new(store: StoreUrl) -> Self {
        Self { store }
    }
}

impl Service for Offline {
    fn call(&self, request: Request) -> Replies {
        let (sender, mut receiver) = mpsc::channel(QUEUE_LENGTH);
        let store = self.store.clone();
        let task = tokio::task::spawn_blocking(move || {
            execute(&store, request, &mut |reply| Ok(sender.blocking_send(reply)?))
        });
        let failure = async {
            let error = task.await.unwrap_or_else(|panic| Err(panic.into())).err()?;
            Some(Err(Error::new(ErrorKind::Internal, format!("{error:#}"))))
        };
        let replies = stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok);
        replies.chain(stream::once(failure).filter_map(future::ready)).boxed()
    }
}

fn execute(url: &StoreUrl, request: Request, emit: &mut dyn FnMut(Reply) -> anyhow::Result<()>) -> anyhow::Result<()> {
    match request {
        Request::Domains => {
            let service = queries::service(&mut *url.reader()?)?;
            let service = service.context("this store has no MucService yet: write the whole address")?;
            let users = service.clients.map(|clients| clients.domain.to_string());
            emit(Reply::Domains(Domains { rooms: service.domain.into(), users }))
        }
        Request::Rooms => {
            let catalog = Catalog::read(&mut *url.reader()?)?;
            emit(Reply::Note("no node on this machine runs on the store, so occupants are not counted".to_owned()))?;
            catalog.into_rooms().map(Reply::Room).try_for_each(emit)
        }
        Request::Log { room, after, since, follow: false } => {
            let mut store = url.reader()?;
            inspect::for_each(RoomLog::open(&mut *store, url, &room, after, since, None)?, &mut *store, emit)
        }
        Request::Search { room, text, after, since, follow: false } => {
            let mut store = url.reader()?;
            inspect::for_each(RoomLog::open(&mut *store, url, &room, after, since, Some(&text))?, &mut *store, emit)
        }
        Request::Export { jid } => {
            let mut store = url.reader()?;
            inspect::for_each(Export::open(&mut *store, url, &jid)?, &mut *store, emit)
        }
        Request::Erase { user, dry_run } => erase::run(url, &user, dry_run, emit),
        request => bail!("{} needs a running node", request.name()),
    }
}
