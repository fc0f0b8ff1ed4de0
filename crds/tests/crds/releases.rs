//! Checks that the manifests in the release fixtures still load. From f0494a09 on, `init` and pairing wrote most of them.

use std::fs;
use std::path::{Path, PathBuf};

use warren_crds::manifests;

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path())
}

#[test]
fn manifests_of_every_release_load() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/releases");
    let releases: Vec<_> = entries(&fixtures).filter(|path| path.join("postgres").is_dir()).collect();
    assert!(releases.len() >= 7, "{releases:?}");
    for release in releases {
        let stores = entries(&release).flat_map(|stores| entries(&stores));
        let sites: Vec<_> = stores.filter(|path| path.extension().is_some_and(|it| it == "sql")).collect();
        assert!(sites.len() >= 2, "{}", release.display());
        for site in sites {
            let mut text = fs::read_to_string(site.with_extension("yaml")).unwrap();
            if release.ends_with("83d0614") {
                // The changelog's upgrade step. This release had no `init`.
                text = text.replace("sync: WhenOccupied, ", "");
            }
            if site.parent().unwrap().to_string_lossy().contains("/equal-") {
                text += CA_SECRET;
            }
            let errors = manifests::parse(&[(site, text.into())]).into_objects().err();
            assert_eq!(errors, None);
        }
    }
}

/// The fixtures of equal sites omit their CA.
const CA_SECRET: &str = "---\n{apiVersion: v1, kind: Secret, metadata: {name: ca, namespace: warren}, \
    stringData: {pem: '-----BEGIN CERTIFICATE-----'}}";
