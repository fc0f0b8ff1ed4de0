//! QR codes, with which a phone opens a link that a computer shows.

use std::fmt::Write;

use askama::filters::Safe;
use qrcodegen::{QrCode, QrCodeEcc};

const QUIET_ZONE_MODULES: i32 = 4;

/// An `<svg>` element. It is empty if the URL is too long.
pub(super) fn image(url: impl AsRef<str>) -> Safe<String> {
    let Ok(code) = QrCode::encode_text(url.as_ref(), QrCodeEcc::Low) else { return Safe(String::new()) };
    let mut path = String::new();
    for y in 0..code.size() {
        for x in (0..code.size()).filter(|x| code.get_module(*x, y)) {
            let _ = write!(path, "M{} {}h1v1h-1z", x + QUIET_ZONE_MODULES, y + QUIET_ZONE_MODULES);
        }
    }
    let side = code.size() + 2 * QUIET_ZONE_MODULES;
    Safe(format!(
        r#"<svg class="qr" viewBox="0 0 {side} {side}" role="img" aria-label="QR code"><path d="{path}"/></svg>"#
    ))
}
