//! Many small rooms whose users wait for each message, so that the delay of a commit limits the throughput.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use super::load::{Layout, Throughput, Users};
use super::server::{Product, Server};
use crate::{Bound, Limit};

const LAYOUT: Layout = Layout { rooms: 100, size: 5 };
const TIME: Duration = Duration::from_secs(10);

pub async fn against_ejabberd() -> Result<Bound> {
    let allowed = sched_getaffinity(None)?;
    let cores: Vec<_> = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect();
    let [server_core, client_core, ..] = cores[..] else {
        bail!("this benchmark needs one core for the server, and another for the clients");
    };
    let warren = measure(Product::Warren, server_core, client_core).await?;
    let ejabberd = measure(Product::Ejabberd, server_core, client_core).await?;
    sched_setaffinity(None, &allowed)?;
    let describe =
        |it: &Throughput| format!("{:.0} at {:.0} % CPU", it.per_second, 100.0 * it.per_second / it.per_cpu_second);
    Ok(Bound {
        label: "deliveries per second, 100 x 5, one core, node : ejabberd",
        ratio: warren.per_second / ejabberd.per_second,
        limit: Limit::AtLeast(1.0),
        figures: format!("Warren {}, ejabberd {}", describe(&warren), describe(&ejabberd)),
    })
}

async fn measure(product: Product, server_core: usize, client_core: usize) -> Result<Throughput> {
    // A server inherits the affinity, and chooses its number of threads by it.
    pin_thread(server_core)?;
    let server = Server::start(product).await?;
    pin_thread(client_core)?;
    let mut users = Users::join(&server, LAYOUT).await.with_context(|| format!("joining {product}"))?;
    users.send_one_per_room(TIME).await.with_context(|| product.to_string())
}

fn pin_thread(core: usize) -> Result<()> {
    let mut set = CpuSet::new();
    set.set(core);
    Ok(sched_setaffinity(None, &set)?)
}
