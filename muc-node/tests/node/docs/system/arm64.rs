//! Runs the arm64 release under qemu-user.

use warren_test_netns::Lan;

use super::machine::Machine;
use super::two_machines;

/// The page size of a Raspberry Pi 5. jemalloc refuses to start if it was built for smaller pages than the kernel's.
const PAGE_BYTES: u32 = 16_384;

#[tokio::test]
#[ignore = "needs a release for arm64: make test-arm64"]
async fn arm64_ship_with_large_pages_pairs_with_this_machine() {
    let releases = std::env::var("WARREN_RELEASES").expect("run `make test-arm64`");
    let lan = Lan::new().unwrap();
    let mut ship = Machine::new(&lan);
    // The program comes from the package, and its libraries from the image.
    let platform = ship.run(&format!(
        r#"release=$(echo {releases}/warren-*-arm64); mkdir image root bin
           dpkg-deb --extract $release/muc-node.deb package
           tar -xf $release/images/muc-node.tar -C image
           tar -xf image/blobs/sha256/$(ls -S image/blobs/sha256 | head -n 1) -C root
           printf '#!/bin/sh\nexec qemu-aarch64 -p {PAGE_BYTES} -L %s %s "$@"\n' $PWD/root $PWD/package/usr/bin/muc-node > bin/muc-node
           chmod +x bin/muc-node; PATH=$PWD/bin:$PATH
           dpkg-deb --field $release/muc-node.deb Architecture; grep -o '"architecture":"[^"]*"' image/index.json"#
    ));
    assert_eq!(platform, "arm64\n\"architecture\":\"arm64\"\n");
    let allocator = ship.run("QEMU_SET_ENV=LD_SHOW_AUXV=1 _RJEM_MALLOC_CONF=stats_print:true muc-node --version");
    let page_size = allocator.lines().find_map(|line| line.strip_prefix("AT_PAGESZ:"));
    assert_eq!(page_size.map(str::trim), Some(&*PAGE_BYTES.to_string()), "{allocator}");
    assert!(allocator.contains("Page size: 65536"), "{allocator}");

    two_machines::follow_page(&mut Machine::new(&lan), &mut ship).await;
}
