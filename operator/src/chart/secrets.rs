//! Generates the Secrets of a Helm release in the cluster, so that the charts render no random values.
//!
//! A value is generated once and never replaced. Annotations stop Helm and Argo CD from deleting the Secrets, because
//! the data volumes outlive the release and still need the same passwords.

use std::collections::BTreeMap;
use std::io::{self, Write};

use anyhow::{Context, bail, ensure};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::{ByteString, DeepMerge};
use kube::api::{ObjectMeta, Patch, PatchParams};
use kube::{Api, Client};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use crate::certificates;

const FIELD_MANAGER: &str = "warren-chart-secrets";
const USER_PASSWORD_CHARS: usize = 16;
const SERVICE_PASSWORD_CHARS: usize = 32;
const TOKEN_KEY_CHARS: usize = 48;
/// In the Secret for direct clients, the key of an account's password is this prefix followed by the account's name.
const PASSWORD_KEY_PREFIX: &str = "password.";
/// The maximum number of attempts to update a Secret that another writer changes at the same time.
const MAX_ATTEMPTS: usize = 5;

/// The arguments of `warren-operator chart secrets`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Name of the Helm release, for the Secrets' label
    #[arg(long, value_name = "NAME")]
    release: String,
    /// Secret for the XMPP server's component secret and self-signed certificate
    #[arg(long, value_name = "NAME", requires = "domain", group = "site")]
    server_secret: Option<String>,
    /// Secret for direct clients: the accounts, a self-signed certificate and the key for refresh tokens
    #[arg(long, value_name = "NAME", requires = "domain", groups = ["site", "passwords"])]
    clients_secret: Option<String>,
    /// Domain of the users. A change is refused
    #[arg(long, value_name = "DOMAIN", requires = "site")]
    domain: Option<String>,
    /// Kind of database that the chart selected by itself. A change is refused
    #[arg(long, value_name = "KIND", requires = "site")]
    detected_database: Option<String>,
    /// Secret for the accounts' passwords. Keys that no --user names are removed
    #[arg(long, value_name = "NAME", group = "passwords")]
    users_secret: Option<String>,
    /// Name of an account; may be repeated
    #[arg(long, value_name = "NAME", requires = "passwords")]
    user: Vec<String>,
    /// Secret for the password and connection string of the PostgreSQL Service with the same name
    #[arg(long, value_name = "NAME")]
    database_secret: Option<String>,
    /// StatefulSet of an XMPP server that the release lacks only by default. Its existence is refused
    #[arg(long, value_name = "NAME")]
    absent_server: Option<String>,
    /// Further labels and annotations of the Secrets, such as {"labels": {"team": "chat"}}
    #[arg(long, value_name = "JSON", env = "WARREN_SECRET_METADATA", default_value = "{}")]
    metadata: String,
}

type Data = BTreeMap<String, ByteString>;

pub(super) async fn run(args: &Args, client: Client) -> anyhow::Result<()> {
    if let Some(name) = &args.absent_server {
        ensure!(
            read_stateful_set(client.clone(), name).await?.is_none(),
            "server.enabled: this release has its accounts on the chart's Prosody, which is not installed by default. To \
             keep it, set server.enabled=true. To serve users from the nodes instead, set \
             clients.enabled=true,server.enabled=false (docs/install.md#replacing-prosody)"
        );
    }
    let api = Api::default_namespaced(client.clone());
    // The Secret of the server or of the clients can refuse a change of domain or database. Update it first, so that a
    // refusal leaves the other Secrets untouched.
    let database = args.detected_database.as_deref();
    if let (Some(name), Some(domain)) = (&args.server_secret, &args.domain) {
        update(&api, args, name, |data| complete_server(data, domain, database)).await?;
    }
    if let (Some(name), Some(domain)) = (&args.clients_secret, &args.domain) {
        update(&api, args, name, |data| complete_clients(data, domain, database, &args.user)).await?;
    }
    if let Some(name) = &args.users_secret {
        update(&api, args, name, |data| complete_users(data, &args.user)).await?;
    }
    if let Some(name) = &args.database_secret {
        let is_running = is_database_running(client, name).await?;
        let complete = |data: &mut Data| {
            ensure!(!is_running || data.get("password").is_some_and(|value| !value.0.is_empty()), lost_password(name));
            complete_database(data, name)
        };
        update(&api, args, name, complete).await?;
    }
    Ok(())
}

/// Whether the database has started, and so has a password. Its mere existence would not show that, because `kubectl
/// apply` creates it together with this Job.
async fn is_database_running(client: Client, name: &str) -> anyhow::Result<bool> {
    let found = read_stateful_set(client, name).await?;
    Ok(found.and_then(|database| database.status?.ready_replicas).is_some_and(|ready| ready > 0))
}

async fn read_stateful_set(client: Client, name: &str) -> anyhow::Result<Option<StatefulSet>> {
    Api::default_namespaced(client).get_opt(name).await.with_context(|| format!("cannot read the StatefulSet {name}"))
}

fn lost_password(name: &str) -> String {
    format!(
        "the password of the existing database is missing, and a generated one would lock the nodes out. Restore the \
         Secret, or set a new password in both places:\n  kubectl create secret generic {name} \
         --from-literal=password=NEW --dry-run=client -o yaml | kubectl apply -f -\n  kubectl exec {name}-0 -- psql -c \
         \"ALTER USER postgres PASSWORD 'NEW'\""
    )
}

/// Creates the Secret if it is missing, and changes its data with `complete`.
async fn update(
    api: &Api<Secret>,
    args: &Args,
    name: &str,
    complete: impl Fn(&mut Data) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut metadata: ObjectMeta =
        serde_json::from_str(&args.metadata).context("--metadata must be a JSON object with labels and annotations")?;
    metadata.merge_from(serde_json::from_value(json!({
        "name": name,
        "labels": {"app.kubernetes.io/instance": args.release, "app.kubernetes.io/part-of": "warren"},
        "annotations": {
            "warren.chat/generated": "true",
            "helm.sh/resource-policy": "keep",
            "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
            "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
        },
    }))?);
    let metadata = Patch::Apply(Secret { metadata, ..Secret::default() });
    let merge = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    for _ in 0..MAX_ATTEMPTS {
        // Create the Secret with server-side apply, because RBAC can restrict a patch to one name, but not a create
        // request.
        let secret = api.patch(name, &PatchParams::apply(FIELD_MANAGER).force(), &metadata).await;
        let secret = secret.with_context(|| format!("cannot create or annotate the Secret {name}"))?;
        let before = secret.data.unwrap_or_default();
        let mut after = before.clone();
        complete(&mut after).with_context(|| format!("Secret {name}"))?;
        let keys = before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key));
        let changes: BTreeMap<_, _> = keys.map(|key| (key.as_str(), after.get(key))).collect();
        if changes.is_empty() {
            writeln!(io::stdout(), "Secret {name} is complete")?;
            return Ok(());
        }
        let patch = json!({"metadata": {"resourceVersion": secret.metadata.resource_version}, "data": changes});
        match api.patch(name, &merge, &Patch::Merge(patch)).await {
            Ok(_) => {
                writeln!(
                    io::stdout(),
                    "Secret {name}: updated {}",
                    changes.into_keys().collect::<Vec<_>>().join(", ")
                )?;
                return Ok(());
            }
            Err(kube::Error::Api(status)) if status.code == 409 => {}
            Err(error) => return Err(error).with_context(|| format!("cannot update the Secret {name}")),
        }
    }
    bail!("another writer keeps changing the Secret {name}; if a controller manages it, set secrets.generate=false")
}

/// Records the site's domain and the kind of its database, and refuses a change of either.
fn record_site(data: &mut Data, domain: &str, detected_database: Option<&str>) -> anyhow::Result<()> {
    let recorded = get_or_insert(data, "domain", || Ok(domain.to_owned()))?;
    ensure!(
        recorded == domain,
        "the accounts and rooms of this release belong to {recorded}. To use {domain}, install a release with another name"
    );
    if let Some(detected) = detected_database {
        let recorded = get_or_insert(data, "database", || Ok(detected.to_owned()))?;
        ensure!(
            recorded == detected,
            "the rooms are stored in a database of the kind {recorded}, but the chart now selects {detected}, which \
             would be empty. Set database.kind={recorded}"
        );
    }
    Ok(())
}

fn complete_server(data: &mut Data, domain: &str, detected_database: Option<&str>) -> anyhow::Result<()> {
    record_site(data, domain, detected_database)?;
    let secret = get_or_insert(data, "component", || password(SERVICE_PASSWORD_CHARS))?;
    // A node that runs without the operator reads the component secret from a Secret manifest in a file, so store that
    // form too.
    let is_plain = secret.chars().all(|c| c.is_ascii_alphanumeric());
    let scalar = if is_plain { secret } else { json!(secret).to_string() };
    let manifest =
        format!("apiVersion: v1\nkind: Secret\nmetadata: {{name: server}}\nstringData: {{component: {scalar}}}\n");
    set(data, "component.yaml", manifest);
    complete_certificate(data, domain)
}

fn complete_clients(
    data: &mut Data,
    domain: &str,
    detected_database: Option<&str>,
    users: &[String],
) -> anyhow::Result<()> {
    record_site(data, domain, detected_database)?;
    get_or_insert(data, "token-key", || password(TOKEN_KEY_CHARS))?;
    data.retain(|key, _| key.strip_prefix(PASSWORD_KEY_PREFIX).is_none_or(|name| users.iter().any(|u| u == name)));
    let mut accounts = String::new();
    for name in users {
        let key = format!("{PASSWORD_KEY_PREFIX}{name}");
        let password = get_or_insert(data, &key, || password(USER_PASSWORD_CHARS))?;
        // A line break would end the account's line, and could declare another account.
        ensure!(!password.contains(char::is_control), "the key {key} must hold one line, without a line break");
        accounts.extend([name.as_str(), ":", &password, "\n"]);
    }
    set(data, "accounts", accounts);
    complete_certificate(data, domain)
}

fn complete_certificate(data: &mut Data, domain: &str) -> anyhow::Result<()> {
    match (data.contains_key("tls.crt"), data.contains_key("tls.key")) {
        (true, true) => {}
        (false, false) => {
            let (certificate, key) = certificates::self_signed(domain, &format!("rooms.{domain}"))?;
            set(data, "tls.crt", certificate);
            set(data, "tls.key", key);
        }
        _ => bail!("only one of tls.crt and tls.key is present; add the other, or remove both to have them generated"),
    }
    Ok(())
}

fn complete_users(data: &mut Data, users: &[String]) -> anyhow::Result<()> {
    data.retain(|name, _| users.contains(name));
    users.iter().try_for_each(|name| get_or_insert(data, name, || password(USER_PASSWORD_CHARS)).map(drop))
}

fn complete_database(data: &mut Data, host: &str) -> anyhow::Result<()> {
    let password = get_or_insert(data, "password", || password(SERVICE_PASSWORD_CHARS))?;
    let password = utf8_percent_encode(&password, NON_ALPHANUMERIC);
    set(data, "uri", format!("postgres://postgres:{password}@{host}/postgres?sslmode=disable"));
    Ok(())
}

/// Returns the text under `key`, which `generate` supplies if it is missing or empty.
fn get_or_insert(
    data: &mut Data,
    key: &str,
    generate: impl FnOnce() -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    if let Some(ByteString(bytes)) = data.get(key).filter(|value| !value.0.is_empty()) {
        return String::from_utf8(bytes.clone()).ok().with_context(|| format!("the key {key} must hold UTF-8 text"));
    }
    let text = generate()?;
    set(data, key, text.clone());
    Ok(text)
}

fn set(data: &mut Data, key: &str, text: String) {
    data.insert(key.to_owned(), ByteString(text.into_bytes()));
}

/// Generates random letters and digits. Rejection sampling keeps them uniformly distributed.
fn password(length: usize) -> anyhow::Result<String> {
    let mut password = String::new();
    while password.len() < length {
        let mut bytes = [0; 128];
        getrandom::fill(&mut bytes).map_err(|error| anyhow::anyhow!("cannot generate random bytes: {error}"))?;
        password.extend(bytes.into_iter().filter(u8::is_ascii_alphanumeric).map(char::from));
    }
    password.truncate(length);
    Ok(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(entries: &[(&str, &str)]) -> Data {
        entries.iter().map(|(key, text)| ((*key).to_owned(), ByteString(text.as_bytes().to_vec()))).collect()
    }

    fn text<'a>(data: &'a Data, key: &str) -> &'a str {
        std::str::from_utf8(&data[key].0).unwrap()
    }

    #[test]
    fn a_second_run_changes_nothing_and_releases_share_no_secret() {
        let generate = |mut data| complete_server(&mut data, "example.org", Some("pod")).map(|()| data).unwrap();
        let (first, other) = (generate(Data::new()), generate(Data::new()));
        assert_eq!(generate(first.clone()), first);
        assert_eq!(text(&first, "component").len(), SERVICE_PASSWORD_CHARS);
        assert!(["component", "tls.key"].iter().all(|key| first[*key] != other[*key]));
    }

    #[test]
    fn changes_that_would_abandon_data_are_refused() {
        for (existing, remedy) in [
            (("domain", "example.net"), "install a release with another name"),
            (("database", "pod"), "database.kind=pod"),
            (("tls.key", "key"), "remove both"),
        ] {
            let error = complete_server(&mut data(&[existing]), "example.org", Some("cloudnativepg")).unwrap_err();
            assert!(error.to_string().contains(remedy), "{error}");
        }
    }

    #[test]
    fn passwords_follow_the_list_of_users() {
        let mut passwords = data(&[("alice", "hers"), ("bob", "his"), ("carol", "")]);
        complete_users(&mut passwords, &["alice", "carol", "dave"].map(str::to_owned)).unwrap();
        assert_eq!(passwords.keys().collect::<Vec<_>>(), ["alice", "carol", "dave"]);
        assert_eq!(text(&passwords, "alice"), "hers");
        assert_eq!(text(&passwords, "carol").len(), USER_PASSWORD_CHARS);
        assert_ne!(passwords["carol"], passwords["dave"]);
    }

    #[test]
    fn accounts_of_direct_clients_follow_the_list_of_users() {
        let complete = |mut data, users: &[&str]| {
            let users: Vec<_> = users.iter().map(|name| (*name).to_owned()).collect();
            complete_clients(&mut data, "example.org", None, &users).map(|()| data)
        };
        let first =
            complete(data(&[("password.alice", "hers"), ("password.bob", "his")]), &["alice", "carol"]).unwrap();
        assert_eq!(text(&first, "accounts"), format!("alice:hers\ncarol:{}\n", text(&first, "password.carol")));
        let keys = ["accounts", "domain", "password.alice", "password.carol", "tls.crt", "tls.key", "token-key"];
        assert_eq!(first.keys().collect::<Vec<_>>(), keys);
        assert_eq!(complete(first.clone(), &["alice", "carol"]).unwrap(), first);
        assert!(complete(data(&[("password.alice", "hers\n")]), &["alice"]).is_err());
        assert!(complete(data(&[("domain", "example.net")]), &[]).is_err());
    }

    #[test]
    fn supplied_values_are_escaped_in_derived_keys() {
        let mut database = data(&[("password", "a@b/é")]);
        complete_database(&mut database, "db").unwrap();
        assert_eq!(text(&database, "uri"), "postgres://postgres:a%40b%2F%C3%A9@db/postgres?sslmode=disable");

        let mut server = data(&[("component", "a}: \"b")]);
        complete_server(&mut server, "example.org", None).unwrap();
        let manifest: serde_json::Value = serde_saphyr::from_str(text(&server, "component.yaml")).unwrap();
        assert_eq!(manifest["stringData"]["component"], "a}: \"b");
    }
}
