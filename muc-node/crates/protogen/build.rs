//! Generates the gRPC code with protox, so protoc is not needed. As build dependencies, the generators are compiled
//! without optimisation, and add no features to the workspace's other dependencies.

use tonic_prost_build::configure;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The mesh decodes `bytes` fields as `Bytes`, which shares the receive buffer instead of copying it.
    for (name, builder) in [("admin", configure()), ("control", configure()), ("mesh", configure().bytes("."))] {
        let directory = format!("../{name}/proto");
        println!("cargo:rerun-if-changed={directory}/{name}.proto");
        builder.compile_fds(protox::compile([format!("{name}.proto")], [directory])?)?;
    }
    Ok(())
}
