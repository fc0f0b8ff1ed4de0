//! The problems that a single node on SQLite reports.

use anyhow::{Context, ensure};
use warren_admin::{Problem, Severity, Status};
use warren_testkit::acceptor::Acceptor;
use warren_testkit::direct::{DirectConfig, files};
use warren_testkit::peers::Port;

use crate::common::{ComponentSite, NodeProcess, SECRET, TIMEOUT, get, manifest, retry, run};

/// Starts a node whose socket is `admin.sock` in the site's directory. `options` is appended to the store's URL.
fn serve(site: &ComponentSite, options: &str) -> NodeProcess {
    site.command().store(&(site.store_url() + options)).path("socket", site.dir.path().join("admin.sock")).spawn()
}

/// Waits until the problems that `muc-node status` reports have exactly the reasons `expected`, and returns those
/// problems.
async fn await_problems(site: &ComponentSite, expected: &[&str]) -> Vec<Problem> {
    retry(async || {
        let output = run(&["status", "--socket", "admin.sock", "--output", "json"], site.dir.path()).await;
        // Ignore the warning about a nearly full disk, because it depends on the machine that runs the test.
        let status = serde_json::from_str(&output.out).ok().map(|mut status: Status| {
            status.problems.retain(|problem| !problem.message.contains("disk is almost full"));
            status
        });
        let status = status.filter(|it| it.problems.iter().map(|problem| &problem.reason).eq(expected));
        let status = status.with_context(|| format!("expected {expected:?}: {}{}", output.out, output.err))?;
        assert_eq!(output.code, i32::from(status.users_affected()));
        Ok(status.problems)
    })
    .await
}

#[tokio::test]
async fn locked_store_is_reported_and_logged_while_the_node_stays_ready() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = serve(&site, "");
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    await_problems(&site, &[]).await;

    let shell = rusqlite::Connection::open(site.store_path()).unwrap();
    shell.execute_batch("BEGIN IMMEDIATE").unwrap();
    let problems = await_problems(&site, &["StoreUnavailable"]).await;
    assert!(problems[0].message.contains("locked by another program"), "{problems:?}");
    let admin = node.wait_for_admin().await;
    assert_eq!(get(admin, "/ready").await, (200, "ready\n".to_owned()));
    assert!(get(admin, "/metrics").await.1.contains("\nwarren_store_available 0\n"));
    node.wait_for_log("locked by another program").await;

    shell.execute_batch("ROLLBACK").unwrap();
    await_problems(&site, &[]).await;
    node.wait_for_log("problem resolved").await;
}

#[tokio::test]
async fn store_at_its_size_limit_is_reported_before_a_write_fails() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut node = serve(&site, "");
    drop(acceptor.accept(TIMEOUT).await.unwrap());
    node.signal("TERM");
    node.wait_for_exit().await;

    let pages = std::fs::metadata(site.store_path()).unwrap().len() / 4096 + 4;
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    site.write_manifest("site.yaml", &manifest(acceptor.addr().unwrap()));
    let _node = serve(&site, &format!("?max_page_count={pages}"));
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    let problems = await_problems(&site, &["StoreFull"]).await;
    assert!(problems[0].message.contains("max_page_count"), "{problems:?}");
}

#[tokio::test]
async fn refused_component_secret_is_reported_with_its_cause() {
    let acceptor = Acceptor::bind("another secret").await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let _node = serve(&site, "");
    let refuse_all = async {
        loop {
            drop(acceptor.accept(TIMEOUT).await);
        }
    };
    let reported = async {
        loop {
            let problems = await_problems(&site, &["LinkDown"]).await;
            assert_eq!(problems[0].severity, Severity::Error);
            if problems[0].message.contains("secret") {
                return;
            }
        }
    };
    tokio::select! {
        () = refuse_all => {}
        reported = tokio::time::timeout(TIMEOUT * 5, reported) => reported.unwrap(),
    }
}

#[tokio::test]
async fn nearly_full_file_quota_is_a_warning_in_the_status_and_the_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let http = Port::reserve().unwrap();
    let mut config = DirectConfig::default().uploads(&http, "siteQuotaBytes: 100Ki");
    config.args.extend(["--socket".into(), dir.path().join("admin.sock").into_os_string()]);
    let node = config.start().await.unwrap();
    let mut alice = node.login("alice").await.unwrap();
    alice.upload("survey.bin", &files::noise(95 << 10, 1)).await.unwrap();

    let output = retry(async || {
        let output = run(&["status", "--socket", "admin.sock"], dir.path()).await;
        ensure!(output.out.contains("! 95.0 KiB of 100.0 KiB used by 1 file\n"), "{}{}", output.out, output.err);
        Ok(output)
    })
    .await;
    assert!(output.code == 0 && output.out.contains("FileQuotaAlmostFull (files)"), "{}", output.out);
    let (_, metrics) = get(node.admin(), "/metrics").await;
    for expected in [
        "warren_files 1",
        "warren_files_used_bytes 97280",
        "warren_files_quota_bytes 102400",
        r#"warren_problems{reason="FileQuotaAlmostFull",severity="warning"} 1"#,
    ] {
        assert!(metrics.lines().any(|line| line == expected), "{expected} is missing: {metrics}");
    }
}
