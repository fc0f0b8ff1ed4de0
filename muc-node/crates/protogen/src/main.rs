//! Copies the generated gRPC code next to each `.proto` file. It is committed, so that building a node does not build the
//! generators.

use std::{fs, io};

const CRATES: [&str; 3] = ["admin", "control", "mesh"];

fn generated_path(name: &str) -> String {
    format!("{}/warren.{name}.v1.rs", env!("OUT_DIR"))
}

fn committed_path(name: &str) -> String {
    format!("{}/../{name}/proto/warren.{name}.v1.rs", env!("CARGO_MANIFEST_DIR"))
}

fn main() -> io::Result<()> {
    for name in CRATES {
        fs::copy(generated_path(name), committed_path(name))?;
    }
    Ok(())
}

#[test]
fn committed_code_matches_the_proto_files() -> io::Result<()> {
    for name in CRATES {
        let is_current = fs::read(generated_path(name))? == fs::read(committed_path(name))?;
        assert!(is_current, "the code for {name}.proto is outdated: run `cargo run -p warren-protogen`");
    }
    Ok(())
}
