//! The measurements of a link to a peer, and their description in plain words.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// The network that carries a link at present.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LinkBearer {
    /// Whether it counts as slow.
    pub slow: bool,
    /// The rate of the slower direction, or 0 if only the round trip is known.
    pub bits_per_second: u64,
    /// Whether the rate is only a lower bound.
    pub at_least: bool,
}

/// The traffic on a link during one day, in estimated IP bytes of both directions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LinkUsage {
    /// The traffic so far.
    pub bytes: u64,
    /// The smaller of the two sites' budgets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget_bytes: Option<u64>,
    /// Whether a budget is used up, so that files wait for the next day.
    pub spent: bool,
}

/// Displays a value with two significant digits, a decimal prefix and a unit. Carriers state rates and volumes that way.
struct Rounded(u64, &'static str);

impl Display for Rounded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(value, unit) = *self;
        let step = 10_u64.pow(value.max(10).ilog10() - 1);
        let value = value.saturating_add(step / 2) / step * step;
        let prefixes = [("G", 1_000_000_000), ("M", 1_000_000), ("k", 1000)];
        let (prefix, scale) = prefixes.into_iter().find(|(_, scale)| value >= *scale).unwrap_or(("", 1));
        match value % scale * 10 / scale {
            0 => write!(f, "{} {prefix}{unit}", value / scale),
            tenths => write!(f, "{}.{tenths} {prefix}{unit}", value / scale),
        }
    }
}

impl Display for LinkBearer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = Rounded(self.bits_per_second, "bit/s");
        match (self.slow, self.at_least) {
            // The bearer has only just become fast, or its rate is unknown.
            (true, true) => f.write_str("slow"),
            (true, false) => write!(f, "slow, about {rate}"),
            (false, true) => write!(f, "fast, at least {rate}"),
            (false, false) => write!(f, "fast, about {rate}"),
        }
    }
}

impl Display for LinkUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Rounded(self.bytes, "B").fmt(f)?;
        if let Some(budget) = self.budget_bytes {
            write!(f, " of {}", Rounded(budget, "B"))?;
        }
        f.write_str(if self.spent { " today, so files wait until tomorrow" } else { " today" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_described_with_two_significant_digits() {
        let bearer = |slow, bits_per_second, at_least| LinkBearer { slow, bits_per_second, at_least }.to_string();
        assert_eq!(bearer(true, 2_140, false), "slow, about 2.1 kbit/s");
        assert_eq!(bearer(true, 264, false), "slow, about 260 bit/s");
        assert_eq!(bearer(true, 0, true), "slow");
        assert_eq!(bearer(false, 996_000, true), "fast, at least 1 Mbit/s");
        let usage = |bytes, budget_bytes, spent| LinkUsage { bytes, budget_bytes, spent }.to_string();
        assert_eq!(usage(0, None, false), "0 B today");
        assert_eq!(usage(2_060_000, Some(2_000_000), true), "2.1 MB of 2 MB today, so files wait until tomorrow");
        assert!(usage(u64::MAX, None, false).ends_with(" GB today"));
    }
}
