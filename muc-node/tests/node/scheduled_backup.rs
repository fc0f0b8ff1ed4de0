//! Tests of the script that the package's timer runs, and of the report of an overdue backup.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tokio::process::Command;
use warren_testkit::site::{SERVICE_FILE, Site};

use crate::common::{CommandOutput, eventually, get, output_of};

/// One of them is from a time when the clock was wrong.
const EARLIER_FILES: [&str; 3] = ["warren-20200101T030000Z.db", "warren-29990101T030000Z.dump", "warren-manual.db"];

async fn run_script(site: &Site, keep: &str) -> CommandOutput {
    let programs = Path::new(site.binary).parent().unwrap();
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../packages/muc-node-backup"));
    script.env_clear().env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
    script.env("WARREN_STORE", &site.store).env("WARREN_SOCKET", site.path("admin.sock"));
    output_of(script.env("BACKUP_DIR", site.path("backups")).env("BACKUP_KEEP", keep), "").await
}

fn files(site: &Site) -> Vec<String> {
    let entries = fs::read_dir(site.path("backups")).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

async fn last_success(site: &Site) -> Option<u64> {
    let (_, metrics) = get(site.ports.admin.addr(), "/metrics").await;
    metrics.lines().find_map(|line| line.strip_prefix("warren_backup_last_success_timestamp_seconds ")?.parse().ok())
}

/// Starts the site, and returns a backup with the message "saved".
async fn check_schedule(site: &mut Site) -> PathBuf {
    assert!(run_script(site, "2").await.err.contains("change BACKUP_DIR"));
    fs::create_dir(site.path("backups")).unwrap();
    for name in EARLIER_FILES {
        fs::write(site.path("backups").join(name), "").unwrap();
    }
    assert_ne!(run_script(site, "1").await.code, 0, "the store does not exist yet");
    assert!(run_script(site, "0").await.err.contains("at least 1"));
    assert_eq!(files(site), EARLIER_FILES);

    site.start().await;
    site.say("saved").await;
    assert_eq!(last_success(site).await, None);
    site.edit(SERVICE_FILE, "  transport:", "  backup: {maxAge: 1s}\n  transport:");
    site.ok("reload").await;
    site.wait_for("status --output json", "no backup has ever succeeded").await;
    assert_eq!(last_success(site).await, Some(0));

    let output = run_script(site, "2").await;
    assert_eq!(output.code, 0, "{}", output.err);
    let names = files(site);
    assert_eq!(names[1..], EARLIER_FILES[1..]);
    let backup = site.path("backups").join(&names[0]);
    assert_eq!(backup.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    eventually("the metric has the backup's time", async || last_success(site).await > Some(0)).await;
    site.wait_for("status --output json", "the last one was at").await;

    site.edit(SERVICE_FILE, "maxAge: 1s", "maxAge: 26h");
    site.ok("reload").await;
    site.wait_until("status", |status| !status.contains("BackupTooOld")).await;
    backup
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sqlite_backup_is_rotated_reported_and_restorable() {
    let mut site = Site::hub("hq.fleet.example").await;
    let backup = check_schedule(&mut site).await;
    fs::rename(backup, site.path("backup.db")).unwrap();
    site.lose_store().await;
    site.expect_once("ops", &["saved"]).await;
}

mod system {
    use warren_test_postgres::{Durability, Server};

    use super::*;
    use crate::docs::markdown::Page;

    /// Runs the block of the manual that contains `text`, and switches the site to the database that it has filled.
    async fn move_as_documented(site: &mut Site, text: &str) {
        let page = Page::read("docs/backup.md");
        let block = page.blocks.iter().find(|block| block.text.contains(text)).unwrap();
        let new_store = Server::shared().database_url().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-ec", &block.text]).current_dir(site.dir.path());
        let output = output_of(shell.env("WARREN_STORE", &site.store).env("NEW_STORE", &new_store), "").await;
        assert_eq!(output.code, 0, "{}", output.err);
        site.store = new_store;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn backup_passes_over_a_read_only_host() {
        let mut site = Site::hub("hq.fleet.example").await;
        site.store = Server::shared().database_url().unwrap();
        site.start().await;
        let (primary, replica) = (Server::shared().addr(), Server::start(Durability::Memory).unwrap());
        let database = site.store.rsplit('/').next().unwrap().split('?').next().unwrap();
        replica.sql("postgres", &format!("CREATE DATABASE {database}")).unwrap();
        replica.sql("postgres", &format!("ALTER DATABASE {database} SET default_transaction_read_only = on")).unwrap();
        let both = site.store.replace(&primary.to_string(), &format!("{},{primary}", replica.addr()));
        assert_ne!(both, site.store);
        site.store = both;
        fs::create_dir(site.path("backups")).unwrap();
        let output = run_script(&site, "1").await;
        assert_eq!((output.code, files(&site).len()), (0, 1), "{}", output.err);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn postgres_backup_is_rotated_reported_restorable_and_movable() {
        let mut site = Site::hub("hq.fleet.example").await;
        site.store = Server::shared().database_url().unwrap();
        let backup = check_schedule(&mut site).await;
        site.kill().await;
        fs::rename(backup, site.path("warren.dump")).unwrap();
        move_as_documented(&mut site, "pg_restore").await;
        move_as_documented(&mut site, "| pg_restore").await;
        site.start().await;
        site.say("restored").await;
        site.expect_once("ops", &["saved", "restored"]).await;
    }
}
