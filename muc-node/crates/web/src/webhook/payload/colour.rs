//! Turns the colour of an attachment or an embed into a mark. Many senders tell a failure from a success only by it.

use serde_json::Value;

/// A colour whose channels differ by less is a shade of grey.
const MIN_CHROMA: i32 = 48;

/// Returns the mark, or nothing for a colour that has no common meaning.
pub(super) fn mark(colour: &Value) -> &'static str {
    let rgb = match colour.as_str().map(str::to_lowercase).as_deref() {
        Some("good" | "green") => Some(0x00_ff_00),
        Some("warning" | "yellow" | "orange") => Some(0xff_cc_00),
        Some("danger" | "red") => Some(0xff_00_00),
        Some(text) => from_hex(text.trim_start_matches('#')).or_else(|| text.parse().ok()),
        None => colour.as_u64().and_then(|number| u32::try_from(number).ok()),
    };
    match rgb.and_then(hue) {
        Some(0..20 | 330..) => "🔴",
        Some(20..70) => "🟡",
        Some(70..175) => "🟢",
        _ => "",
    }
}

fn from_hex(digits: &str) -> Option<u32> {
    let doubled: String = digits.chars().flat_map(|digit| [digit, digit]).collect();
    let full = [digits, &doubled].into_iter().find(|text| text.len() == 6)?;
    u32::from_str_radix(full, 16).ok()
}

/// In degrees from red.
fn hue(rgb: u32) -> Option<i32> {
    let [_, red, green, blue] = rgb.to_be_bytes().map(i32::from);
    let max = red.max(green).max(blue);
    let chroma = max - red.min(green).min(blue);
    let (sector, difference) = match max {
        _ if chroma < MIN_CHROMA => return None,
        _ if max == red => (0, green - blue),
        _ if max == green => (120, blue - red),
        _ => (240, red - green),
    };
    Some((sector + 60 * difference / chroma).rem_euclid(360))
}
