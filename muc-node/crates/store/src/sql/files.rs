//! The queries of the file tables, and the changes that rooms make to them. [`crate::files`] describes the tables.

mod read;
mod write;

use warren_model::files::{FileId, Manifest};

pub use self::read::{decode, statements};
pub use self::write::{LOCK_USAGE, USED_BYTES, change};
use super::{Field, Value};

impl Field for FileId {
    const TYPE: &str = "text";

    fn value(&self) -> Value<'_> {
        Value::Text(self.to_string().into())
    }

    fn read(value: Value<'_>) -> Result<Self, String> {
        String::read(value)?.parse()
    }
}

impl Field for Manifest {
    const TYPE: &str = "text";

    fn value(&self) -> Value<'_> {
        Value::Text(serde_json::to_string(self).expect("a manifest consists of strings and numbers").into())
    }

    fn read(value: Value<'_>) -> Result<Self, String> {
        serde_json::from_str(&String::read(value)?).map_err(|error| error.to_string())
    }
}
