//! Tests what the commands say about a site whose users connect directly.

use anyhow::{Result, ensure};
use warren_testkit::direct::{DirectConfig, DirectNode, ROOM};
use warren_testkit::peers::Port;

use crate::common::{CommandOutput, retry, run_on};

async fn command(node: &DirectNode, line: &str) -> CommandOutput {
    run_on(&node.store(), line).await
}

#[tokio::test]
async fn status_reports_a_weak_password_until_it_is_removed() -> Result<()> {
    // The fixture appends its password to each entry, which here ends in a comment.
    let mut node =
        DirectConfig { accounts: vec!["alice".to_owned(), "hare:x\n    #".to_owned()], ..DirectConfig::default() }
            .start()
            .await?;
    let status = await_status(&node, "WeakPassword").await;
    assert!(status.out.contains("line 2 of"), "{}", status.out);
    node.reconfigure(|config| config.accounts.truncate(1))?;
    assert_eq!(command(&node, "reload").await.code, 0);
    let status = command(&node, "status -o json").await;
    assert!(status.code == 0 && !status.out.contains("WeakPassword"), "{}{}", status.out, status.err);
    Ok(())
}

#[tokio::test]
async fn ban_warns_if_it_misses_the_account() -> Result<()> {
    let accounts = ["alice", "white.rabbit"].map(str::to_owned).into();
    let node = DirectConfig { accounts, ..DirectConfig::default() }.start().await?;
    node.login("alice").await?;
    for (line, warning) in [
        ("ban alcie@wonderland.lit --all-rooms", Some("there is no account alcie@wonderland.lit")),
        ("ban alcie --room rabbithole", Some("there is no account alcie@wonderland.lit")),
        ("ban white.rabbit --all-rooms", Some("write white.rabbit@wonderland.lit")),
        ("ban alice --all-rooms", None),
        ("ban alcie@denmark.lit --all-rooms", None),
        ("ban denmark.lit --all-rooms", None),
    ] {
        let output = command(&node, line).await;
        assert!(output.out.starts_with("Banned "), "{line}: {}", output.err);
        assert_eq!(output.out.contains("Warning"), warning.is_some(), "{line}: {}", output.out);
        assert!(warning.is_none_or(|warning| output.out.contains(warning)), "{line}: {}", output.out);
    }
    Ok(())
}

#[tokio::test]
async fn export_refuses_a_name_that_a_room_and_a_user_share() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    assert!(command(&node, "export rabbithole").await.out.contains(ROOM));
    crate::accounts::run(&crate::accounts::store_of(&node), "account add rabbithole").await?;
    let refused = command(&node, "export rabbithole").await;
    assert!(refused.out.is_empty() && refused.err.contains("both a room and a user"), "{}", refused.err);
    Ok(())
}

/// Waits until the status contains `text`.
async fn await_status(node: &DirectNode, text: &str) -> CommandOutput {
    retry(async || {
        let status = command(node, "status -o json").await;
        ensure!(status.out.contains(text), "no {text:?} in {}{}", status.out, status.err);
        Ok(status)
    })
    .await
}

#[tokio::test]
async fn status_names_each_host_that_the_certificate_for_clients_lacks() -> Result<()> {
    let https = Port::reserve()?;
    let mut config = DirectConfig::default().clients("publicUrl: https://chat.wonderland.lit");
    config.args.push(format!("--https={}", https.addr()).into());
    let node = config.start().await?;
    let status = await_status(&node, "not valid for chat.wonderland.lit, so browsers refuse it").await;
    assert!(status.code == 1 && !status.out.contains("XMPP clients refuse it"), "{}", status.out);

    let other = node.ca().issue(&["chat.wonderland.lit"])?;
    for extension in ["crt", "key"] {
        std::fs::rename(other.with_extension(extension), node.ca().dir().join(format!("wonderland.lit.{extension}")))?;
    }
    let status = await_status(&node, "not valid for wonderland.lit, so XMPP clients refuse it").await;
    assert!(!status.out.contains("browsers refuse it"), "{}", status.out);
    Ok(())
}

#[tokio::test]
async fn status_reports_a_missing_web_client_until_it_is_installed() -> Result<()> {
    let http = Port::reserve()?;
    let web_client = tempfile::tempdir()?;
    let mut config = DirectConfig::default().clients("publicUrl: https://chat.wonderland.lit");
    config.args.push(format!("--http={}", http.addr()).into());
    config.args.push(format!("--web-client={}", web_client.path().display()).into());
    let node = config.start().await?;
    await_status(&node, "WebClientMissing").await;
    std::fs::write(web_client.path().join("sw.js"), "")?;
    let status = command(&node, "status -o json").await;
    assert!(status.code == 0 && !status.out.contains("WebClientMissing"), "{}{}", status.out, status.err);
    Ok(())
}
