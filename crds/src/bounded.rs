//! Field types with a range. A field's type states the range once, for the schema, its CEL rule and the validator.

use std::borrow::Cow;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::problem::{Findings, Reason};
use crate::units;

/// The units of a [`Period`]'s bounds, in milliseconds.
pub(crate) const SECOND: u64 = 1_000;
pub(crate) const MINUTE: u64 = 60 * SECOND;
pub(crate) const HOUR: u64 = 60 * MINUTE;
pub(crate) const DAY: u64 = 24 * HOUR;

/// How long to wait for a response.
pub type Timeout = Period<100, { 10 * MINUTE }>;
/// How long occupants outlast their connection.
pub type Grace = Period<0, DAY>;
/// The size of a room's archive. A smaller one might not hold even one message.
pub type ArchiveSize = Size<100_000, 2_000_000_000, true>;

/// The value of a field whose type has a range.
pub(crate) trait Bounded {
    type Value;

    /// Returns the value, or reports that `field` is out of bounds.
    fn check(&self, field: &str, finding: &mut Findings) -> Option<Self::Value>;
}

impl<T: Bounded> Bounded for Option<T> {
    type Value = T::Value;

    fn check(&self, field: &str, finding: &mut Findings) -> Option<T::Value> {
        self.as_ref()?.check(field, finding)
    }
}

/// An integer from `MIN` to `MAX`. It is signed, because the API server warns about the format `uint32`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Count<const MIN: u32, const MAX: u32>(pub i32);

impl<const MIN: u32, const MAX: u32> Bounded for Count<MIN, MAX> {
    type Value = u32;

    fn check(&self, field: &str, finding: &mut Findings) -> Option<u32> {
        let count = u32::try_from(self.0).ok().filter(|count| (MIN..=MAX).contains(count));
        if count.is_none() {
            let message = format!("{} is out of bounds", self.0);
            finding.refuse(field, Reason::InvalidObject, message, format!("write {MIN} to {MAX}"));
        }
        count
    }
}

impl<const MIN: u32, const MAX: u32> JsonSchema for Count<MIN, MAX> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Count".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "integer", "format": "int32", "minimum": MIN, "maximum": MAX})
    }
}

/// A size from `MIN` to `MAX` bytes, written as an integer or as a quantity such as `10Mi`. With `OR_ZERO`, it may also
/// be 0 for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Size<const MIN: u64, const MAX: u64, const OR_ZERO: bool = false>(
    #[serde(deserialize_with = "units::bytes")] pub i64,
);

impl<const MIN: u64, const MAX: u64, const OR_ZERO: bool> Size<MIN, MAX, OR_ZERO> {
    fn range() -> String {
        let text = |bytes: u64| if bytes.is_multiple_of(1000) { bytes.to_string() } else { units::format_bytes(bytes) };
        range(&text(MIN), &text(MAX), OR_ZERO)
    }
}

impl<const MIN: u64, const MAX: u64, const OR_ZERO: bool> Bounded for Size<MIN, MAX, OR_ZERO> {
    type Value = u64;

    fn check(&self, field: &str, finding: &mut Findings) -> Option<u64> {
        let bytes = u64::try_from(self.0).ok().filter(|bytes| (MIN..=MAX).contains(bytes) || OR_ZERO && *bytes == 0);
        if bytes.is_none() {
            let remedy = format!("write {}", Self::range());
            finding.refuse(field, Reason::InvalidObject, "the size is out of bounds", remedy);
        }
        bytes
    }
}

impl<const MIN: u64, const MAX: u64, const OR_ZERO: bool> JsonSchema for Size<MIN, MAX, OR_ZERO> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Size".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        // The validator rounds up to bytes. The half byte allows for the error of a double.
        let rule = range_rule(&cel_bytes("self"), &format!("n + 1.0 > {MIN}.0 && n <= {MAX}.5"), OR_ZERO);
        let message = format!("out of bounds: write a size from {}", Self::range());
        let minimum = if OR_ZERO { 0 } else { MIN };
        let mut schema = json_schema!({"minimum": minimum, "maximum": MAX});
        schema.insert(RULES.to_owned(), json!([{"rule": rule, "message": message}]));
        units::bytes_schema(&mut schema);
        schema
    }
}

/// A duration from `MIN_MS` to `MAX_MS` in the notation of Kubernetes, such as `1h30m`, with the additional unit `d`. With
/// `OR_ZERO`, it may also be 0 for no limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Period<const MIN_MS: u64, const MAX_MS: u64, const OR_ZERO: bool = false>(
    #[serde(deserialize_with = "units::text")] pub String,
);

impl<const MIN_MS: u64, const MAX_MS: u64, const OR_ZERO: bool> Period<MIN_MS, MAX_MS, OR_ZERO> {
    fn range() -> String {
        range(&units::format_duration(MIN_MS), &units::format_duration(MAX_MS), OR_ZERO)
    }
}

impl<const MIN_MS: u64, const MAX_MS: u64, const OR_ZERO: bool> Bounded for Period<MIN_MS, MAX_MS, OR_ZERO> {
    type Value = Duration;

    fn check(&self, field: &str, finding: &mut Findings) -> Option<Duration> {
        let text = &self.0;
        let bounds = Duration::from_millis(MIN_MS)..=Duration::from_millis(MAX_MS);
        let (message, remedy) = match units::parse_duration(text) {
            Some(duration) if bounds.contains(&duration) || OR_ZERO && duration.is_zero() => return Some(duration),
            Some(_) => (format!("{text} is out of bounds"), "write a duration from"),
            None if text.parse::<u64>().is_ok() => (format!("{text} has no unit"), "add one of ms, s, m, h, d:"),
            None => (
                format!("{text:?} is not a duration"),
                "write numbers with the units ms, s, m, h or d and no spaces, such as 1h30m:",
            ),
        };
        finding.refuse(field, Reason::InvalidObject, message, format!("{remedy} {}", Self::range()));
        None
    }
}

impl<const MIN_MS: u64, const MAX_MS: u64, const OR_ZERO: bool> JsonSchema for Period<MIN_MS, MAX_MS, OR_ZERO> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Period".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        // CEL has no unit `d`. Reading it once as `h` and once as `ns` counts the days 24 times and the rest once, and
        // falls short by 23 ns a day. Splitting the text would exceed the cost limit of Kubernetes 1.33, whose estimate
        // ignores the `maxLength` of such a field.
        const NANOSECONDS: &str = "type(self) == int ? 0 : \
            24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))";
        let [min, max] = [MIN_MS, MAX_MS].map(|ms| i128::from(ms) * 1_000_000);
        // The validator rounds up to milliseconds.
        let rule = range_rule(NANOSECONDS, &format!("n > {} && n <= {max}", min - 1_000_000), OR_ZERO);
        // A very long duration overflows, and the API server does not ratchet an error of evaluation.
        let rule = format!("oldSelf.hasValue() && oldSelf.value() == self || {rule}");
        let message = format!("out of bounds: write a duration from {}", Self::range());
        // These bounds apply only to integers. They allow just 0, the only duration that needs no unit.
        let mut schema = json_schema!({"minimum": 0, "maximum": 0});
        schema.insert(RULES.to_owned(), json!([{"rule": rule, "message": message, "optionalOldSelf": true}]));
        units::int_or_string(&mut schema, units::DURATION);
        schema
    }
}

const RULES: &str = "x-kubernetes-validations";

/// The schema transform that leaves the range of a quantity to the validator.
pub(crate) fn without_rules(schema: &mut Schema) {
    schema.remove(RULES);
}

/// The CEL expression for the bytes in a [`Size`], as a double.
pub(crate) fn cel_bytes(field: &str) -> String {
    format!("(type({field}) == int ? double({field}) : quantity({field}).asApproximateFloat())")
}

/// A CEL rule that binds `value` to `n`, and tests `condition`.
fn range_rule(value: &str, condition: &str, or_zero: bool) -> String {
    format!("[{value}].all(n, {condition}{})", if or_zero { " || double(n) == 0.0" } else { "" })
}

fn range(from: &str, to: &str, or_zero: bool) -> String {
    format!("{from} to {to}{}", if or_zero { ", or 0 for no limit" } else { "" })
}
