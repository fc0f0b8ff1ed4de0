//! Formats sizes for people.

use std::fmt::{self, Display};

/// Displays a size in the largest binary unit that it reaches, such as `1.5 KiB`.
pub struct ByteSize(pub u64);

impl Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (unit, shift) in [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)] {
            let tenths = (u128::from(self.0) * 10) >> shift;
            if tenths >= 10 {
                return write!(f, "{}.{} {unit}", tenths / 10, tenths % 10);
            }
        }
        write!(f, "{} B", self.0)
    }
}
