//! The protocol number that Warren sites share (docs/internals/protocol.md). Sites with different numbers exchange
//! nothing.
//!
//! The elements that start an exchange state the number. Everything else answers one of them, or needs a sync.

use warren_xmpp::{ChildRef, El, IqType, PresenceType, Stanza, ns};

/// Raise it with each change that the previous build cannot ignore. A Warren site that states no number has 0.
pub const NUMBER: u32 = 1;

const ATTRIBUTE: &str = "protocol";
/// With the number, a feature of the service.
const FEATURE_PREFIX: &str = "urn:warren:protocol:";
/// The children of `<fmuc/>` that state the number.
const ROOM_OPENINGS: [&str; 4] = ["peering", "resumed", "resync", "offer"];
/// The requests between services that state it.
const SERVICE_OPENINGS: [(IqType, &str); 3] =
    [(IqType::Set, "subscribe"), (IqType::Get, "health"), (IqType::Get, "holdings")];

/// Builds an element that starts an exchange.
pub fn opening(name: &str) -> El {
    El::ns(name, ns::WARREN_FMUC).attr(ATTRIBUTE, NUMBER.to_string())
}

/// The number that a stanza from a peer's domain states, if the stanza starts an exchange.
pub fn stated_in(stanza: &Stanza) -> Option<u32> {
    let head = &stanza.head;
    let number = |element: ChildRef<'_>| element.attr(ATTRIBUTE).and_then(|text| text.parse().ok()).unwrap_or(0);
    if head.type_ == PresenceType::Available {
        let children = stanza.content.find("fmuc", ns::FMUC)?.children();
        return children.iter().find(|it| it.ns == ns::WARREN_FMUC && ROOM_OPENINGS.contains(&it.name)).map(number);
    }
    // A room relays its occupants' requests with any payload.
    if head.from.as_ref()?.node().is_some() {
        return None;
    }
    let mut openings = SERVICE_OPENINGS.into_iter().filter(|(type_, _)| head.type_ == *type_);
    openings.find_map(|(_, name)| stanza.content.find(name, ns::WARREN_FMUC)).map(number)
}

/// The feature with which a service states its number.
pub fn feature(number: u32) -> String {
    format!("{FEATURE_PREFIX}{number}")
}

/// The number in a service's disco#info `query`, or `None` for other software.
pub fn advertised_in(query: &ChildRef<'_>) -> Option<u32> {
    let children = query.children();
    let number = |feature: &str| match feature.strip_prefix(FEATURE_PREFIX) {
        Some(number) => number.parse().ok(),
        None => feature.starts_with("urn:warren:").then_some(0),
    };
    children.iter().filter(|child| child.name == "feature").filter_map(|child| number(&child.attr("var")?)).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_openings_state_a_number() {
        let stated = |xml: String| stated_in(&Stanza::parse(xml.as_bytes()).unwrap());
        let presence = |type_: &str, child: &str| {
            let fmuc = format!("<fmuc xmlns='{}'><{child} xmlns='{}'/></fmuc>", ns::FMUC, ns::WARREN_FMUC);
            stated(format!("<presence from='r@peer' to='r@here' {type_}>{fmuc}</presence>"))
        };
        assert_eq!(presence("", "peering protocol='7'"), Some(7));
        assert_eq!(presence("", "offer"), Some(0));
        assert_eq!(presence("", "synced"), None);
        assert_eq!(presence("type='error'", "peering protocol='1'"), None, "an error repeats this site's own join");
        let request = |from: &str| {
            stated(format!(
                "<iq type='set' id='1' from='{from}' to='here'><subscribe xmlns='{}'/></iq>",
                ns::WARREN_FMUC
            ))
        };
        assert_eq!(request("peer"), Some(0));
        assert_eq!(request("r@peer/occupant"), None);
    }
}
