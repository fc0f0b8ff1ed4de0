//! Durations and quantities in the notation of Kubernetes: parsers, schema patterns and serde adapters.

use std::time::Duration;

use schemars::Schema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// The pattern of a duration: Go's notation without a sign, such as `1h30m`, extended by the unit `d` (24 hours).
pub(crate) const DURATION: &str = r"^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$";
/// The pattern of a size in bytes: a Kubernetes quantity without a sign, such as `10Mi`. The fractional suffixes `n`,
/// `u` and `m` are excluded, because `10m` is a common mistake for `10M`.
pub(crate) const BYTE_QUANTITY: &str = r"^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$";
/// The pattern of any Kubernetes quantity without a sign, such as `500m` or `512Mi`.
pub(crate) const QUANTITY: &str = r"^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$";
/// The longest duration or quantity, in characters.
pub(crate) const MAX_LENGTH: usize = 32;

/// A non-negative decimal number, as an exact fraction.
struct Decimal {
    numerator: u128,
    denominator: u128,
}

impl Decimal {
    /// Splits a leading number such as `5`, `1.5` or `.5` from the rest of `text`.
    fn split(text: &str) -> Option<(Self, &str)> {
        let (number, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let numerator = format!("{whole}{fraction}").parse().ok()?;
        let denominator = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
        Some((Self { numerator, denominator }, rest))
    }

    /// Multiplies the number by `factor` and rounds up. On overflow, returns `u128::MAX`, which is out of range for
    /// every field.
    fn times(&self, factor: u128) -> u128 {
        self.numerator.checked_mul(factor).map_or(u128::MAX, |product| product.div_ceil(self.denominator))
    }
}

/// Parses a duration in the notation of manifests, such as `1h30m` or `7d`, and rounds it up to milliseconds. Returns
/// `None` for any other text, or if the number of milliseconds does not fit in 64 bits.
pub fn parse_duration(text: &str) -> Option<Duration> {
    const SECOND: u128 = 1_000_000_000;
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let (mut nanoseconds, mut rest) = (0_u128, text);
    loop {
        let (number, tail) = Decimal::split(rest)?;
        let (unit, tail) = tail.split_at(tail.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(tail.len()));
        let factor = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => SECOND,
            "m" => 60 * SECOND,
            "h" => 3_600 * SECOND,
            "d" => 86_400 * SECOND,
            _ => return None,
        };
        nanoseconds = nanoseconds.checked_add(number.times(factor))?;
        if tail.is_empty() {
            return nanoseconds.div_ceil(1_000_000).try_into().ok().map(Duration::from_millis);
        }
        rest = tail;
    }
}

/// Writes a duration in the largest unit that needs no fraction.
pub(crate) fn format_duration(ms: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000)];
    match units.into_iter().find(|(_, millis)| ms > 0 && ms.is_multiple_of(*millis)) {
        Some((unit, millis)) => format!("{}{unit}", ms / millis),
        None if ms.is_multiple_of(1000) => format!("{}s", ms / 1000),
        None => format!("{ms}ms"),
    }
}

/// Parses text that matches [`BYTE_QUANTITY`]. Like Kubernetes, it rounds up to a whole number.
pub(crate) fn parse_bytes(text: &str) -> Option<u128> {
    let (number, suffix) = Decimal::split(text)?;
    let power = |suffixes: [&str; 6]| (1..).zip(suffixes).find(|(_, known)| *known == suffix).map(|(power, _)| power);
    let factor = if suffix.is_empty() {
        1
    } else if let Some(power) = power(["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]) {
        1024_u128.pow(power)
    } else if let Some(power) = power(["k", "M", "G", "T", "P", "E"]) {
        1000_u128.pow(power)
    } else {
        10_u128.saturating_pow(suffix.strip_prefix(['e', 'E'])?.parse().ok()?)
    };
    Some(number.times(factor))
}

/// Writes a size as a quantity, in the largest binary unit that divides it.
pub(crate) fn format_bytes(bytes: u64) -> String {
    let units = [("Pi", 50), ("Ti", 40), ("Gi", 30), ("Mi", 20), ("Ki", 10)];
    match units.into_iter().find(|(_, shift)| bytes > 0 && bytes.trailing_zeros() >= *shift) {
        Some((unit, shift)) => format!("{}{unit}", bytes >> shift),
        None => bytes.to_string(),
    }
}

/// Whether `text` matches [`QUANTITY`].
pub(crate) fn is_quantity(text: &str) -> bool {
    let is_fraction = |suffix: &str| {
        let exponent = suffix.strip_prefix("e-").or_else(|| suffix.strip_prefix("E-"));
        matches!(suffix, "n" | "u" | "m") || exponent.is_some_and(|digits| digits.parse::<u32>().is_ok())
    };
    parse_bytes(text).is_some() || Decimal::split(text).is_some_and(|(_, suffix)| is_fraction(suffix))
}

/// The value of an `x-kubernetes-int-or-string` field.
#[derive(Deserialize)]
#[serde(untagged, expecting = "an integer or a string")]
enum IntOrString {
    Int(i64),
    String(String),
}

impl From<IntOrString> for String {
    fn from(value: IntOrString) -> Self {
        match value {
            IntOrString::Int(number) => number.to_string(),
            IntOrString::String(text) => text,
        }
    }
}

/// Deserializes an integer or a string as text.
pub(crate) fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    IntOrString::deserialize(deserializer).map(String::from)
}

/// [`text`] for an optional field.
pub(crate) fn optional_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<IntOrString>::deserialize(deserializer)?.map(String::from))
}

/// Deserializes a size in bytes. A size that does not fit becomes `i64::MAX` instead of an error, so that validation can
/// reject it with a message that gives the field's range.
pub(crate) fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    match IntOrString::deserialize(deserializer)? {
        IntOrString::Int(bytes) => Ok(bytes),
        IntOrString::String(text) => match parse_bytes(&text) {
            Some(bytes) => Ok(bytes.try_into().unwrap_or(i64::MAX)),
            None => Err(D::Error::custom(format!("{text:?} is not a size in bytes"))),
        },
    }
}

/// Makes a schema accept an integer, or a string that matches `pattern`. The API server applies `minimum` and
/// `maximum` only to integers, so `validate` must check the range of a value that is written as a string.
pub(crate) fn int_or_string(schema: &mut Schema, pattern: &str) {
    schema.remove("type");
    schema.remove("format");
    schema.insert("x-kubernetes-int-or-string".to_owned(), true.into());
    schema.insert("pattern".to_owned(), pattern.into());
    schema.insert("maxLength".to_owned(), MAX_LENGTH.into());
}

/// The schema transform for a size in bytes.
pub(crate) fn bytes_schema(schema: &mut Schema) {
    int_or_string(schema, BYTE_QUANTITY);
}

/// The schema transform for a quantity that is passed on to Kubernetes.
pub(crate) fn quantity_schema(schema: &mut Schema) {
    int_or_string(schema, QUANTITY);
    schema.insert("minimum".to_owned(), 0.into());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_durations_and_days_are_parsed() {
        for (text, milliseconds) in [
            ("0", 0),
            ("0s", 0),
            ("1500ms", 1_500),
            ("1.5s", 1_500),
            (".5s", 500),
            ("1h30m", 5_400_000),
            ("30m1h", 5_400_000),
            ("720h0m0s", 2_592_000_000),
            ("1d12h", 129_600_000),
            ("1.5d", 129_600_000),
            ("250000us", 250),
            ("250000µs", 250),
            ("1ns", 1),
        ] {
            assert_eq!(parse_duration(text), Some(Duration::from_millis(milliseconds)), "{text}");
        }
    }

    #[test]
    fn durations_are_written_without_fractions() {
        for text in ["0s", "500ms", "1500ms", "35s", "10m", "90s", "36h", "2d"] {
            assert_eq!(format_duration(parse_duration(text).unwrap().as_millis().try_into().unwrap()), text);
        }
    }

    #[test]
    fn malformed_and_overflowing_durations_are_rejected() {
        let huge = "9".repeat(38) + "d";
        for text in
            ["", "s", ".s", "35", "35 s", "-1s", "1w", "1h30", "1H", "1.2.3s", "1,5h", "99999999999999999999s", &huge]
        {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn byte_quantities_are_parsed() {
        for (text, bytes) in [
            ("0", 0),
            ("100000", 100_000),
            ("10Mi", 10 << 20),
            ("1.5Gi", 3 << 29),
            ("256k", 256_000),
            ("10M", 10_000_000),
            ("1e6", 1_000_000),
            ("1E", 1_000_000_000_000_000_000),
            ("0.1Ki", 103),
            ("1e99", u128::MAX),
        ] {
            assert_eq!(parse_bytes(text), Some(bytes), "{text}");
        }
        for text in ["", "Mi", "10m", "10K", "10MB", "10MiB", "10 Mi", "-1", "1e", "1e-3"] {
            assert_eq!(parse_bytes(text), None, "{text}");
        }
    }

    #[test]
    fn general_quantities_may_be_fractions() {
        assert!(["500m", "2", "0.5", "1e-1", "512Mi"].into_iter().all(is_quantity));
        assert!(!["", "m", "512MB", "two"].into_iter().any(is_quantity));
    }
}
