//! Two sites without a server in front that nobody finds in the DNS: FederationPeer says where the other one is, and
//! which key it has. One of them begins with TLS (XEP-0368), the other one with STARTTLS.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};
use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio_rustls::rustls::server::ParsedCertificate;
use warren_faults::{RawStream, SOON, Sites, run};
use warren_testkit::peers::{Site, World};

/// What `pinnedSha256` wants of a certificate.
fn key_of(world: &World, domain: &str) -> Result<String> {
    let file = world.ca().context("no certificates")?.dir().join(format!("{domain}.crt"));
    let certificate = CertificateDer::from_pem_file(file)?;
    let key = ParsedCertificate::try_from(&certificate)?.subject_public_key_info();
    Ok(HEXLOWER.encode(&Sha256::digest(key)))
}

#[test]
fn a_site_is_found_without_dns_and_believed_by_its_key() {
    run(async {
        let world = World::builder().standalone().start().await?;
        let hidden = Site::Wonderland.rooms();
        world.dns(Site::Denmark).remove_srv("xmpp-server", hidden).await?;
        let port = world.rooms(Site::Wonderland).context("no streams")?.port();
        let wrong = "00".repeat(32);
        let way = format!(
            "  domain: {hidden}\n  endpoints: [{{host: 127.0.0.1, port: {port}, directTls: true}}]\n  auth: {{pinnedSha256: [\"{wrong}\"]}}\n"
        );
        let domain = format!("  domain: {hidden}\n");
        let mut sites = Sites::start(world, |config| match config.site() {
            Site::Denmark => config.replace(&domain, &way),
            _ => config,
        })
        .await?;
        let alice = sites.joins(Site::Wonderland, "alice").await?;
        let hamlet = sites.joins(Site::Denmark, "hamlet").await?;
        let refused = "its certificate is not one that spec.auth of its FederationPeer takes";
        let end = Instant::now() + SOON;
        while !sites.report().contains(refused) {
            ensure!(Instant::now() < end, "nobody says {refused:?}\n{}", sites.report());
            sleep(Duration::from_millis(50)).await;
        }

        let right = key_of(&sites.world, hidden)?;
        sites.node_mut(Site::Denmark).change(&wrong, &right)?;
        hamlet.say("who is there?");
        alice.reads("who is there?", SOON).await.with_context(|| sites.report())?;
        alice.say("me");
        hamlet.reads("me", SOON).await.with_context(|| sites.report())
    });
}

/// Without `spec.auth` the domain would be asked back, and the key would be `invalid`.
#[test]
fn no_dialback_is_taken_from_a_peer_that_must_show_a_certificate() {
    run(async {
        let world = World::builder().standalone().tls(false).start().await?;
        let (from, to) = (Site::Wonderland.rooms(), Site::Denmark.rooms());
        let domain = format!("  domain: {from}\n");
        let sites = Sites::start(world, |config| {
            let config = config.replace("s2s: {}", "s2s: {requireTls: false}");
            match config.site() {
                Site::Denmark => config.replace(&domain, &format!("{domain}  auth: {{mechanism: External}}\n")),
                _ => config,
            }
        })
        .await?;
        let port = sites.world.rooms(Site::Denmark).context("no streams")?;
        let mut stream = RawStream::connect([127, 0, 0, 1], port).await?;
        stream.begin(from, to).await?;
        stream.send(&format!("<db:result from='{from}' to='{to}'>00</db:result>")).await?;
        let answer = stream.until("</db:result>", SOON).await?;
        ensure!(answer.contains("type='error'") && answer.contains("<forbidden"), "{answer}");
        Ok(())
    });
}
