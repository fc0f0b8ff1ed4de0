//! Makes retention visible: a forecast before `import` and `restore` write, and a record of what a running node deletes.

mod forecast;
mod record;

use warren_model::Retention;

pub use forecast::{Declarations, Forecast};
pub use record::{DeletionLog, DeletionTotals};

/// The limits under the names of the `spec.archive` fields.
pub fn describe(retention: &Retention) -> String {
    let limits = [
        retention.max_messages.map(|count| format!("maxMessages {count}")),
        retention.max_bytes.map(|bytes| format!("maxBytes {bytes}")),
        retention.max_age.map(|age| format!("maxAge {}s", age.as_secs())),
    ];
    let limits: Vec<String> = limits.into_iter().flatten().collect();
    if limits.is_empty() { "unlimited".to_owned() } else { limits.join(", ") }
}
