//! Tests the `warren-site` chart without Prosody, where the nodes serve the users themselves.

use anyhow::{Context, Result, ensure};
use data_encoding::BASE64;
use serde_json::{Value, json};

use super::{
    CERT_MANAGER, DIRECT, GATEWAY_API, OPERATOR, PROSODY, SERVER, SITE, STANDALONE, find,
    lifecycle::{oldest, released},
    release::{Releases, scenario},
    render, site, try_render,
};

const PUBLIC: &str = "clients.publicUrl=https://chat.example.org,certificate.issuer=public";
const FILES: &str = "service.files.enabled=true";

fn direct(set: &str) -> Vec<(String, Value)> {
    site(&[CERT_MANAGER, GATEWAY_API, "--set", DIRECT, "--set", set])
}

fn service(set: &str) -> Value {
    find(&direct(set), "MucService warren")["spec"].clone()
}

#[test]
fn default_site_has_accounts_a_bookmarked_room_and_no_server() {
    let all = site(&[]);
    assert!(all.iter().all(|(name, _)| !name.contains("warren-server")));
    let expected = json!({
        "domain": "example.org", "publicUrl": "http://localhost:8080", "networking": {"serviceType": "ClusterIP"},
        "accountsSecretRef": {"name": "warren-clients", "key": "accounts"}, "tls": {"secretName": "warren-clients"},
    });
    let spec = &find(&all, "MucService warren")["spec"];
    assert_eq!((&spec["clients"], spec.get("transport")), (&expected, None));
    assert_eq!(find(&all, "FederatedRoom lobby")["spec"]["bookmark"], true);
    let args = &find(&all, "Pod warren-talk")["spec"]["containers"][0]["args"];
    assert_eq!(
        args,
        &json!(["--jid=alice@example.org", "--room=lobby@rooms.example.org", "--server=warren-clients:5222"])
    );
}

#[test]
fn no_page_loads_a_script_that_the_administrator_has_not_chosen() {
    let page = |set: &str| {
        let all = site(&["--set", PROSODY, "--set", set]);
        find(&all, "ConfigMap warren-server")["data"]["index.html"].to_string()
    };
    // `helm upgrade --reuse-values` carries the former default over.
    for set in ["replicas=2", "server.webClient=https://cdn.conversejs.org/12.0.0/dist"] {
        assert!(!page(set).contains("<script"), "{set}");
    }
    assert!(page("server.webClient=https://own.lit/dist").contains("https://own.lit/dist/converse.min.js"));
    assert!(!render(&[STANDALONE, SERVER]).contains("<script"));
}

#[test]
fn values_that_may_rely_on_prosody_need_a_choice_without_a_cluster() {
    for arg in [
        "--is-upgrade",
        "--set=server.users={ann}",
        "--set=server.image=prosody:13",
        "--set=clients.enabled=false",
        "--set=secrets.generate=false",
    ] {
        let error = try_render(SITE, &[OPERATOR, arg]).expect_err(arg);
        assert!(error.contains("set server.enabled=true"), "{arg}: {error}");
        site(&[arg, "--set", PROSODY]);
    }
}

#[test]
fn upgrade_that_relied_on_prosody_stops_and_deletes_nothing() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.helm(&["install", "chat", &released("warren-site")]).await?;
        let before = releases.list("statefulsets,mucs,secrets").await?;
        for flag in ["--reset-values", "--reset-then-reuse-values"] {
            let error = releases.helm(&["upgrade", "chat", SITE, flag]).await.expect_err(flag);
            ensure!(error.to_string().contains("set server.enabled=true"), "{error}");
        }
        // Argo CD renders without the cluster, and runs the Job before it applies anything.
        releases.apply(&releases.template(SITE, &["-s", "templates/secrets.yaml"]).await?).await?;
        let error = releases.run_jobs().await.expect_err("the release has Prosody");
        ensure!(error.to_string().contains("set server.enabled=true"), "{error}");
        assert_eq!(releases.list("statefulsets,mucs,secrets").await?, before);

        releases.kubectl(&["delete", "jobs,roles,rolebindings,serviceaccounts", "--all"]).await?;
        releases.helm(&["upgrade", "chat", SITE, "--set", PROSODY]).await?;
        ensure!(releases.list("statefulsets").await?.contains_key("StatefulSet chat-server"));
        Ok(())
    });
}

#[test]
fn company_login_has_a_token_key_and_no_default_accounts() {
    let oidc = "clients.oidc.issuer=https://login.example.org,clients.oidc.clientId=chat";
    let all = direct(oidc);
    let clients = &find(&all, "MucService warren")["spec"]["clients"];
    assert_eq!(clients["oidc"]["tokenKeySecretRef"], json!({"name": "warren-clients", "key": "token-key"}));
    assert_eq!(clients.get("accountsSecretRef"), None, "a local alice would lock the company's alice out");
    assert_eq!(find(&all, "Pod warren-test")["spec"]["containers"][0]["args"][1], "test");
    assert!(service(&format!("{oidc},clients.users={{admin}}"))["clients"]["accountsSecretRef"].is_object());
}

#[test]
fn ntfy_address_and_token_reach_the_service() {
    let values = ["url=http://ntfy.ntfy.svc", "tokenSecretRef.name=ntfy", "tokenSecretRef.key=token"];
    let spec = service(&values.map(|value| format!("service.clients.notifications.ntfy.{value}")).join(","));
    let ntfy = json!({"url": "http://ntfy.ntfy.svc", "tokenSecretRef": {"name": "ntfy", "key": "token"}});
    assert_eq!(spec["clients"]["notifications"], json!({"ntfy": ntfy}));
}

#[test]
fn certificate_enables_s2s_unless_that_is_switched_off() {
    let spec = service(PUBLIC);
    assert_eq!([&spec["clients"]["tls"], &spec["transport"]["s2s"]["tls"]], [&json!({"secretName": "warren-tls"}); 2]);
    assert_eq!(service(&format!("{PUBLIC},clients.s2s=false,ipFamilyPolicy=PreferDualStack")).get("transport"), None);
}

#[test]
fn service_clients_is_merged_with_the_generated_fields() {
    let own = "service.clients.requireTls=false,service.clients.networking.externalTrafficPolicy=Local";
    let clients = service(&format!("serviceType=LoadBalancer,{own}"))["clients"].take();
    assert_eq!(clients["networking"], json!({"serviceType": "LoadBalancer", "externalTrafficPolicy": "Local"}));
    assert_eq!((&clients["requireTls"], &clients["domain"]), (&json!(false), &json!("example.org")));
}

#[test]
fn routes_lead_to_the_web_service_and_the_certificate_covers_their_host() {
    let names = |all: &[(String, Value)]| find(all, "Certificate warren-tls")["spec"]["dnsNames"].clone();
    let all = direct(&format!("{PUBLIC},clients.ingress.enabled=true"));
    let backend = json!({"service": {"name": "warren-web", "port": {"name": "http"}}});
    let expected = json!({
        "tls": [{"hosts": ["chat.example.org"], "secretName": "warren-tls"}],
        "rules": [{"host": "chat.example.org", "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}],
    });
    assert_eq!(find(&all, "Ingress warren-web")["spec"], expected);
    assert_eq!(names(&all), json!(["example.org", "rooms.example.org", "chat.example.org"]));

    let all = direct(&format!("{PUBLIC},clients.httpRoute.enabled=true,clients.httpRoute.parentRefs[0].name=public"));
    let expected = json!({"parentRefs": [{"name": "public"}], "hostnames": ["chat.example.org"],
        "rules": [{"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "backendRefs": [{"name": "warren-web", "port": 80}]}]});
    assert_eq!(find(&all, "HTTPRoute warren-web")["spec"], expected);
    for all in [all, direct("certificate.issuer=public")] {
        assert_eq!(names(&all), json!(["example.org", "rooms.example.org"]));
    }
}

#[test]
fn files_are_off_by_default_and_their_quota_follows_the_volume() {
    assert_eq!(service("replicas=2").get("files"), None);
    for (set, quota) in [
        ("storage.size=2.5Gi", json!("1024Mi")),
        ("service.files.siteQuotaBytes=5Gi", json!("5Gi")),
        ("database.secret=own,service.files.siteQuotaBytes=1Ti", json!("1Ti")),
    ] {
        assert_eq!(service(&format!("{FILES},{set}"))["files"]["siteQuotaBytes"], quota, "{set}");
    }
}

#[test]
fn nodes_know_the_capacity_of_the_charts_database() {
    for (set, capacity) in [
        ("storage.size=10Gi", json!("8192Mi")),
        ("storage.size=1Gi,service.limits.roomsPerUser=5", json!("512Mi")),
        ("service.limits.storeBytes=3Gi", json!("3Gi")),
        ("database.secret=own", Value::Null),
    ] {
        assert_eq!(service(set)["limits"]["storeBytes"], capacity, "{set}");
    }
}

#[test]
fn routes_admit_the_largest_file() {
    let ingress = format!("{PUBLIC},{FILES},clients.ingress.enabled=true");
    for (set, size) in [
        ("replicas=2", "104857600"),
        ("service.files.maxFileBytes=500000000", "500000000"),
        (r"clients.ingress.annotations.nginx\.ingress\.kubernetes\.io/proxy-body-size=2g", "2g"),
    ] {
        let all = direct(&format!("{ingress},{set}"));
        let annotations = &find(&all, "Ingress warren-web")["metadata"]["annotations"];
        assert_eq!(annotations["nginx.ingress.kubernetes.io/proxy-body-size"], size);
    }
    let all =
        direct(&format!("{PUBLIC},{FILES},clients.httpRoute.enabled=true,clients.httpRoute.parentRefs[0].name=a"));
    assert_eq!(find(&all, "HTTPRoute warren-files")["spec"]["rules"][0]["timeouts"]["request"], "1h");
}

#[test]
fn contradictory_values_are_refused_with_a_remedy() {
    let with = |more: &str| format!("{DIRECT},{more}");
    for (set, remedy) in [
        (format!("{PROSODY},clients.enabled=true"), "Set server.enabled=false too"),
        (format!("{PROSODY},clients.publicUrl=https://chat.lit"), "Set clients.enabled=true"),
        (with("clients.ingress.enabled=true"), "set clients.publicUrl to the HTTPS address"),
        (
            with("clients.publicUrl=https://chat.lit,clients.httpRoute.enabled=true"),
            "Gateway API is not in this cluster",
        ),
        (with("clients.publicUrl=https://chat.lit/path"), "publicUrl"),
        (with("clients.oidc.issuer=https://login.lit"), "clientId"),
        (format!("{PROSODY},{FILES}"), "only a site with direct clients"),
        (with(&format!("{FILES},service.files.siteQuotaBytes=6G")), "raise storage.size"),
        (with("clients.users={guest-1}"), "users"),
        (with("service.clients.publicUrl=https://chat.lit"), "set the value clients.publicUrl instead"),
        (with("peers.a.domain=rooms.a.lit,peers.a.vouch.domains={a.lit}"), "federation needs S2S mode"),
        (with("pairing.enabled=true,peers.a.domain=rooms.a.lit,peers.a.vouch.any=true"), "peers.a.auth.mechanism"),
        (
            with("clients.users={a},service.clients.accountsSecretRef.name=s,service.clients.accountsSecretRef.key=k"),
            "Remove one of the two",
        ),
    ] {
        let error = try_render(SITE, &[OPERATOR, "--set", &set]).expect_err(&set);
        assert!(error.contains(remedy), "{set}: {error}");
    }
}

/// Returns the Secret for direct clients, and the text of its key `accounts`.
async fn clients_secret(releases: &Releases<'_>) -> Result<(Value, String)> {
    let secret = releases.secrets().await?["chat-clients"].take();
    let accounts = BASE64.decode(secret["accounts"].as_str().context("there are no accounts")?.as_bytes())?;
    Ok((secret, String::from_utf8(accounts)?))
}

#[test]
fn helm_and_the_job_keep_each_others_passwords() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        let notes = releases.helm(&["install", "chat", SITE, "--set", DIRECT]).await?;
        ensure!(
            notes.contains("kubectl get secret chat-clients") && notes.contains("http://localhost:8080"),
            "{notes}"
        );
        let (first, accounts) = clients_secret(&releases).await?;
        let alice = accounts.lines().next().filter(|line| line.starts_with("alice:")).context("alice is missing")?;
        // Helm makes the first change. The Job of a render without the cluster adopts the Secret with the second.
        for (user, is_rendered) in [("carol", false), ("dave", true), ("erin", false)] {
            let users = format!("--set=clients.users={{alice,{user}}}");
            if is_rendered {
                releases.apply(&releases.template(SITE, &["-s", "templates/secrets.yaml", &users]).await?).await?;
                releases.run_jobs().await?;
            } else {
                releases.helm(&["upgrade", "chat", SITE, "--reuse-values", &users]).await?;
            }
            let (secret, accounts) = clients_secret(&releases).await?;
            let password = secret[format!("password.{user}")].as_str().context("there is no password")?;
            assert_eq!(
                accounts,
                format!("{alice}\n{user}:{}\n", String::from_utf8(BASE64.decode(password.as_bytes())?)?)
            );
            ensure!(["token-key", "tls.key"].iter().all(|key| first[key].is_string() && secret[key] == first[key]));
            ensure!(secret["password.bob"].is_null(), "{user}");
        }
        Ok(())
    });
}

#[test]
fn released_site_can_replace_prosody_with_reused_values() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.helm(&["install", "chat", &oldest("warren-site")]).await?;
        let before = releases.secrets().await?;
        releases.helm(&["upgrade", "chat", SITE, "--reuse-values", "--set", DIRECT]).await?;
        let all = releases.list("statefulsets,mucs").await?;
        assert_eq!(all.keys().collect::<Vec<_>>(), ["MucService chat", "StatefulSet chat-database"]);
        assert_eq!(all["MucService chat"]["spec"].get("transport"), None);
        ensure!(clients_secret(&releases).await?.1.starts_with("alice:"));
        assert_eq!(releases.secrets().await?["chat-database"], before["chat-database"]);
        Ok(())
    });
}

#[test]
fn install_doc_example_is_accepted_by_the_api_server() {
    scenario(async |cluster| {
        let page = include_str!("../../../../../docs/install.md");
        let mut blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
        let values = blocks.find(|block| block.contains("\nclients:")).context("docs/install.md has no such values")?;
        let (releases, file) = (Releases::new(cluster).await?, tempfile::NamedTempFile::new()?);
        std::fs::write(&file, values)?;
        let path = file.path().display().to_string();
        let args = [CERT_MANAGER, "-f", &path, "-s", "templates/rooms.yaml", "-s", "templates/web.yaml"];
        releases.apply(&releases.template(SITE, &args).await?).await?;
        assert_eq!(releases.list("mucs,froom,ingress").await?.len(), 3);
        Ok(())
    });
}
