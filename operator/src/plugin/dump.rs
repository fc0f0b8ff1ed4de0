//! `backup` for a PostgreSQL database in the service's namespace. The nodes have no `pg_dump`, so `kubectl exec` runs
//! the one in the database's pod, which also has the server's version.

use std::ffi::OsString;
use std::process::Stdio;

use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, future, stream};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use kube::api::ListParams;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};
use warren_admin::{Error, ErrorKind, Outcome, Replies, Reply, Request, Service};
use warren_crds::MucService;

use super::{Args, Target, plain};
use crate::gateway::client::GatewayClient;

const CHUNK_BYTES: u64 = 256 << 10;
/// Follows a complete dump, because the exit status of `kubectl exec` does not prove that all output has arrived.
const TRAILER: &str = "end-of-warren-dump";

/// Answers [`Request::Backup`] with a dump, and passes all other requests to the nodes.
pub(super) struct Dumper {
    kubectl_args: Vec<OsString>,
    /// A dump needs neither the operator nor a node.
    gateway: Result<GatewayClient, Error>,
}

impl Dumper {
    /// Finds the database's pod. Returns `None` if the service does not use PostgreSQL.
    pub(super) async fn find(args: &Args, target: &Target, service: &MucService) -> anyhow::Result<Option<Self>> {
        let Some(postgres) = service.spec.store.as_ref().and_then(|store| store.postgres.as_ref()) else {
            return Ok(None);
        };
        let reference = &postgres.dsn_secret_ref;
        let secret = target.api::<Secret>().get(&reference.name).await.map_err(plain);
        let secret = secret.context("cannot read the database's connection string")?;
        let uri = secret.data.unwrap_or_default().remove(&reference.key).unwrap_or_default();
        let uri = String::from_utf8_lossy(&uri.0);
        let (selector, database) = locate(uri.trim(), &target.namespace).context(
            "the database is neither the site chart's nor a CloudNativePG cluster in this namespace; back it up with \
             `pg_dump --format=custom --file=FILE DATABASE_URL` while the nodes keep running (see docs/backup.md)",
        )?;
        let running = ListParams::default().labels(&selector).fields("status.phase=Running");
        let pods = target.api::<Pod>().list(&running).await.map_err(plain)?;
        let pod = pods.items.first().with_context(|| {
            format!("no running pod has the labels {selector}; start the database, or back it up with pg_dump")
        })?;

        let mut kubectl_args = connection_flags(args);
        let script = format!("pg_dump --format=custom --dbname={database} && printf {TRAILER}");
        let pod = pod.name_any();
        let exec = ["exec", "-n", &target.namespace, &pod, "-c", "postgres", "--", "sh", "-c", &script];
        kubectl_args.extend(exec.map(OsString::from));
        Ok(Some(Self { kubectl_args, gateway: GatewayClient::new(target.client.clone(), service) }))
    }
}

impl Service for Dumper {
    fn call(&self, request: Request) -> Replies {
        match (request, &self.gateway) {
            (Request::Backup, _) => stream_dump(Command::new("kubectl").args(&self.kubectl_args)),
            (request, Ok(gateway)) => gateway.call(request),
            (_, Err(error)) => stream::iter([Err(error.clone())]).boxed(),
        }
    }
}

/// The flags that make kubectl use the same cluster and user as this command.
fn connection_flags(args: &Args) -> Vec<OsString> {
    let mut flags = Vec::new();
    if let Some(path) = &args.kubeconfig {
        flags.extend(["--kubeconfig".into(), path.into()]);
    }
    flags.extend(args.context.iter().map(|context| OsString::from(format!("--context={context}"))));
    flags.extend(args.as_user.iter().map(|user| OsString::from(format!("--as={user}"))));
    flags.extend(args.as_group.iter().map(|group| OsString::from(format!("--as-group={group}"))));
    flags
}

/// Returns the label selector of the pod that serves `uri`, and the database's name, which is safe in a shell command.
fn locate<'a>(uri: &'a str, namespace: &str) -> Option<(String, &'a str)> {
    let (_, address) = uri.split('?').next()?.rsplit_once('@')?;
    let (host, database) = address.split_once('/')?;
    let host = host.trim_end_matches(":5432").trim_end_matches(".cluster.local").trim_end_matches(".svc");
    let name = host.strip_suffix(&format!(".{namespace}")).unwrap_or(host);
    let is_plain = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if !is_plain(name) || !is_plain(database) {
        return None;
    }
    let selector = match name.strip_suffix("-rw") {
        Some(cluster) => format!("cnpg.io/cluster={cluster},cnpg.io/instanceRole=primary"),
        None if name.ends_with("-database") => {
            format!("app.kubernetes.io/name=postgres,statefulset.kubernetes.io/pod-name={name}-0")
        }
        None => return None,
    };
    Some((selector, database))
}

fn stream_dump(command: &mut Command) -> Replies {
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn();
    let replies = |child| {
        stream::try_unfold(Some(Transfer { child, tail: Vec::new(), bytes: 0 }), |transfer| async move {
            match transfer {
                Some(transfer) => transfer.next_reply().await.map(Some),
                None => Ok(None),
            }
        })
    };
    stream::once(future::ready(child.context("cannot run kubectl, which must be on the PATH")))
        .map_ok(replies)
        .try_flatten()
        .map_err(|error| Error::new(ErrorKind::Unavailable, format!("{error:#}")))
        .boxed()
}

struct Transfer {
    child: Child,
    /// The last bytes of the output so far, which may be the trailer.
    tail: Vec<u8>,
    bytes: usize,
}

impl Transfer {
    /// Returns the next reply, and the transfer unless it is complete.
    async fn next_reply(mut self) -> anyhow::Result<(Reply, Option<Self>)> {
        let output = self.child.stdout.as_mut().context("the output of kubectl is not piped")?;
        let mut data = std::mem::take(&mut self.tail);
        if output.take(CHUNK_BYTES).read_to_end(&mut data).await? > 0 {
            self.tail = data.split_off(data.len().saturating_sub(TRAILER.len()));
            self.bytes += data.len();
            return Ok((Reply::Data(data), Some(self)));
        }
        let status = self.child.wait().await?;
        ensure!(status.success(), "kubectl exec could not run pg_dump ({status}); correct the error above");
        ensure!(data == TRAILER.as_bytes(), "the connection to the database's pod ended early; repeat the command");
        let message = format!("Backed up {} bytes with pg_dump.", self.bytes);
        Ok((Reply::Outcome(Outcome { message, ..Outcome::default() }), None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn saved_bytes(script: &str) -> Result<Vec<u8>, Error> {
        let replies: Vec<_> = stream_dump(Command::new("sh").args(["-c", script])).try_collect().await?;
        assert!(matches!(replies.last(), Some(Reply::Outcome(_))));
        let data = |reply| if let Reply::Data(data) = reply { data } else { Vec::new() };
        Ok(replies.into_iter().flat_map(data).collect())
    }

    #[tokio::test]
    async fn trailer_is_removed_even_if_it_spans_two_chunks() {
        let length = usize::try_from(CHUNK_BYTES).unwrap() - 3;
        let saved = saved_bytes(&format!("head -c {length} /dev/zero; printf {TRAILER}")).await.unwrap();
        assert_eq!(saved, vec![0; length]);
    }

    #[tokio::test]
    async fn truncated_or_failed_dump_is_an_error() {
        for (script, expected) in [("printf PGDMP", "ended early"), ("exit 1", "could not run pg_dump")] {
            assert!(saved_bytes(script).await.unwrap_err().message.contains(expected), "{script}");
        }
    }

    #[test]
    fn only_known_databases_in_the_namespace_are_located() {
        let (selector, database) = locate("postgres://u:p@chat-database/postgres?sslmode=disable", "hq").unwrap();
        assert!(selector.ends_with("=chat-database-0") && database == "postgres");
        for host in ["db-rw.hq:5432", "db-rw.hq.svc.cluster.local:5432"] {
            let primary = "cnpg.io/cluster=db,cnpg.io/instanceRole=primary".to_owned();
            assert_eq!(locate(&format!("postgresql://u:p@{host}/app"), "hq"), Some((primary, "app")));
        }
        for address in ["db-rw.other:5432/app", "db.example.org/app", "postgres/app", "db-rw/a b", "db-rw/"] {
            assert_eq!(locate(&format!("postgres://u:p@{address}"), "hq"), None, "{address}");
        }
    }
}
