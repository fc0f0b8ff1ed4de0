//! The directory in which `muc-node dev` keeps its files.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use data_encoding::HEXLOWER;

use crate::entropy;

/// A private directory. If it is temporary, dropping this value deletes it.
pub(super) struct DataDirectory {
    path: PathBuf,
    is_temporary: bool,
}

impl DataDirectory {
    /// Opens or creates `path`. Without a path, creates a temporary directory.
    pub fn open(path: Option<&Path>) -> anyhow::Result<Self> {
        let is_temporary = path.is_none();
        let path = match path {
            Some(path) => path.to_owned(),
            None => std::env::temp_dir().join(format!("warren-dev-{}", HEXLOWER.encode(&entropy::bytes::<4>()?))),
        };
        // Without `recursive`, a directory that another user has created under the same name is an error.
        let created = DirBuilder::new().mode(0o700).recursive(!is_temporary).create(&path);
        created.with_context(|| format!("cannot create {}: choose another directory with --data", path.display()))?;
        Ok(Self { path, is_temporary })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn log_file(&self) -> PathBuf {
        self.path.join("muc-node.log")
    }
}

impl Drop for DataDirectory {
    fn drop(&mut self) {
        if self.is_temporary
            && let Err(error) = fs::remove_dir_all(&self.path)
        {
            eprintln!("muc-node: cannot delete {}: {error}", self.path.display());
        }
    }
}
