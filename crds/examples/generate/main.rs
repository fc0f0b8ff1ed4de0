//! Writes the repository's generated files: `crds/yaml/*.yaml`, `docs/reference/api.md`, the schemas of the manifest
//! reader, and parts of the Helm charts.

mod charts;
mod values_schema;

use std::error::Error;
use std::fs;
use std::path::Path;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

fn main() -> Result<()> {
    let root = Path::new(REPOSITORY);
    for (name, text) in warren_crds::crd_files()? {
        fs::write(root.join("crds/yaml").join(name), text)?;
    }
    fs::write(root.join("crds/src/manifests/field_schemas.json"), warren_crds::field_schemas_file()?)?;
    fs::write(root.join("docs/reference/api.md"), warren_crds::reference())?;
    for (path, contents) in charts::stale_files(root)? {
        match contents {
            Some(text) => fs::write(path, text)?,
            None => fs::remove_file(path)?,
        }
    }
    Ok(())
}
