//! `backup`: saves the database that the service sends, without ever exposing a partial or world-readable file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context, bail, ensure};
use futures::TryStreamExt;
use tokio::signal::unix::{SignalKind, signal};
use warren_admin::{Outcome, Reply, Request, Service};

use crate::args::BackupArgs;
use crate::call::{Call, INCOMPLETE};
use crate::console::Console;

pub async fn run(args: &BackupArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    if args.file == Path::new("-") {
        ensure!(!args.output.is_json(), "standard output cannot carry both the backup and --output json; name a file");
        to_standard_output(service, console).await?;
        return record(service, console).await;
    }
    // Handle the signals, because their default action would end the process before it deletes the temporary file.
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let outcome = tokio::select! {
        saved = to_file(&args.file, args.force, service, console) => saved?,
        _ = interrupt.recv() => bail!("interrupted; no backup was written"),
        _ = terminate.recv() => bail!("terminated; no backup was written"),
    };
    record(service, console).await?;
    if args.output.is_json() { console.json(&outcome) } else { console.line(outcome.message) }
}

/// Tells the service that the backup is saved. The backup is valid even if this fails, as it may on a full store.
async fn record(service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    match service.call(Request::RecordBackup).try_collect::<Vec<_>>().await {
        Ok(_) => Ok(()),
        Err(error) => {
            console.note(format!("The backup is complete, but the service has not recorded its time: {error}"))
        }
    }
}

async fn to_standard_output(service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    ensure!(!console.is_output_terminal(), "a backup is binary; name a file, or redirect standard output");
    // Other commands tolerate a closed pipe. This one must fail, because a truncated backup is useless.
    let ensure_open = |console: &Console| {
        ensure!(!console.is_output_closed(), "standard output was closed, so the backup is incomplete");
        Ok(())
    };
    receive(service, console, |data, console| console.binary(data).and_then(|()| ensure_open(console))).await?;
    console.flush()?;
    ensure_open(console)
}

async fn to_file(path: &Path, force: bool, service: &dyn Service, console: &mut Console) -> anyhow::Result<Outcome> {
    check_destination(path, force)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let cannot_write = || format!("cannot write {}", path.display());
    // The file is created with mode 0600, and is deleted when it is dropped.
    let temporary = tempfile::Builder::new().prefix(".warren-backup-").suffix(".partial").tempfile_in(directory);
    let mut temporary = temporary.with_context(cannot_write)?;
    let outcome = receive(service, console, |data, _| temporary.write_all(data).with_context(cannot_write)).await?;
    temporary.as_file().sync_all().with_context(cannot_write)?;
    let renamed = if force { temporary.persist(path) } else { temporary.persist_noclobber(path) };
    renamed.map_err(|failure| failure.error).with_context(cannot_write)?;
    File::open(directory).and_then(|directory| directory.sync_all()).with_context(cannot_write)?;
    Ok(outcome)
}

fn check_destination(path: &Path, force: bool) -> anyhow::Result<()> {
    let name = path.display();
    // If the backup took the name of a database that has a write-ahead log, SQLite would apply that log to the backup.
    let mut wal = path.as_os_str().to_owned();
    wal.push("-wal");
    ensure!(
        !Path::new(&wal).exists(),
        "{name} has a write-ahead log ({name}-wal), so it may be a database in use; choose another name"
    );
    match fs::symlink_metadata(path) {
        Ok(existing) if !existing.is_file() => bail!("{name} is not a regular file; name the file to create"),
        Ok(_) if !force => bail!("{name} already exists; choose another name, or add --force to replace it"),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error).context(format!("cannot write {name}")),
        _ => Ok(()),
    }
}

/// Passes each part of the database to `write`. Returns the outcome once the copy is complete.
async fn receive(
    service: &dyn Service,
    console: &mut Console,
    mut write: impl FnMut(&[u8], &mut Console) -> anyhow::Result<()>,
) -> anyhow::Result<Outcome> {
    let (mut call, mut outcome) = (Call::start(service, Request::Backup), None);
    while let Some(reply) = call.next(console).await? {
        match reply {
            Reply::Data(data) => write(&data, console)?,
            Reply::Outcome(result) => outcome = Some(result),
            _ => {}
        }
    }
    outcome.context(INCOMPLETE)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use serde_json::{Value, json};

    use super::*;
    use crate::testing::Fixture;

    fn data(text: &str) -> Value {
        json!({"data": data_encoding::BASE64.encode(text.as_bytes())})
    }

    fn complete() -> Fixture {
        Fixture::replying([data("one "), data("two"), json!({"outcome": {"message": "Backed up."}})])
    }

    fn modes(directory: &Path) -> Vec<u32> {
        let entries = fs::read_dir(directory).unwrap();
        entries.map(|entry| entry.unwrap().metadata().unwrap().permissions().mode() & 0o777).collect()
    }

    #[tokio::test]
    async fn the_file_is_private_from_its_creation_and_named_only_when_complete() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rooms.backup");
        let watched = path.clone();
        let fixture = complete().before_each_reply(move || {
            assert!(!watched.exists());
            assert_eq!(modes(watched.parent().unwrap()), [0o600]);
        });
        let run = fixture.run(&format!("backup {}", path.display())).await;
        assert_eq!(run.output, "Backed up.\n");
        assert_eq!((fs::read_to_string(&path).unwrap(), modes(directory.path())), ("one two".to_owned(), vec![0o600]));
    }

    #[tokio::test]
    async fn an_incomplete_backup_leaves_the_previous_one_and_no_other_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rooms.backup");
        fs::write(&path, "previous").unwrap();
        for (fixture, expected) in
            [(Fixture::replying([data("one ")]), INCOMPLETE), (complete().then_failing("disk full"), "disk full")]
        {
            assert_eq!(fixture.run(&format!("backup --force {}", path.display())).await.failure(), expected);
            assert_eq!((fs::read_to_string(&path).unwrap().as_str(), modes(directory.path()).len()), ("previous", 1));
        }
    }

    #[tokio::test]
    async fn only_a_saved_backup_is_recorded() {
        assert_eq!(complete().run("backup -").await.requests, [Request::Backup, Request::RecordBackup]);
        assert_eq!(complete().with_closed_output().run("backup -").await.requests, [Request::Backup]);
    }

    #[tokio::test]
    async fn only_force_replaces_a_file_even_if_it_appears_during_the_backup() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rooms.backup");
        let (command, rival) = (format!("backup {}", path.display()), path.clone());
        let raced = complete().before_each_reply(move || fs::write(&rival, "rival").unwrap()).run(&command).await;
        assert!(raced.failure().contains("exists"), "{raced:?}");
        let refused = complete().run(&command).await;
        assert!(refused.failure().contains("add --force") && refused.requests.is_empty(), "{refused:?}");
        assert_eq!(fs::read_to_string(&path).unwrap(), "rival");

        assert!(complete().run(&format!("{command} --force")).await.succeeded());
        assert_eq!((fs::read_to_string(&path).unwrap(), modes(directory.path())), ("one two".to_owned(), vec![0o600]));
    }

    #[tokio::test]
    async fn force_replaces_neither_a_database_in_use_nor_a_special_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::write(path("rooms.db"), "live").unwrap();
        fs::write(path("rooms.db-wal"), "").unwrap();
        std::os::unix::fs::symlink(path("rooms.db"), path("link")).unwrap();
        for (name, expected) in [("rooms.db", "a database in use"), ("link", "not a regular file")] {
            let run = complete().run(&format!("backup --force {}", path(name).display())).await;
            assert!(run.failure().contains(expected), "{run:?}");
        }
        assert_eq!(fs::read_to_string(path("link")).unwrap(), "live");
    }

    #[tokio::test]
    async fn standard_output_gets_only_the_database_and_must_take_all_of_it() {
        assert_eq!(complete().run("backup -").await.output, "one two");
        assert!(complete().with_closed_output().run("backup -").await.failure().contains("incomplete"));
        assert!(complete().on_terminal("").run("backup -").await.failure().contains("binary"));
    }
}
