//! Property tests: arbitrary stanzas in both directions, split at arbitrary bytes, and corrupted frames.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::{Index, select};
use warren_model::UnixMs;
use warren_xmpp::{El, escape_attr, ns};

use crate::check;
use crate::support::{Chat, DOMAINS, Pair, acknowledgement, message_id};

/// The names include all that the encoder treats specially.
const ELEMENTS: &[&str] =
    &["body", "status", "c", "error", "fmuc", "presence-session", "resumed", "s", "delay", "item", "é"];
const ATTRIBUTES: &[&str] =
    &["from", "id", "session", "by", "t", "stamp", "type", "role", "hash", "node", "ver", "p", "h", "xml:lang"];
const NAMESPACES: &[&str] = &[ns::CLIENT, ns::FMUC, ns::WARREN_FMUC, "", "u:&T'/='<"];

/// Values of every form that has a placeholder, near misses, and few enough distinct ones that they repeat.
fn value() -> impl Strategy<Value = String> {
    prop_oneof![
        "[a-cT&<>'\"/@= \t\r\né\u{1f600}-]{0,8}",
        "(ann|bob|ops)(@(a|b)\\.example)?(/(ann|x/y@z))?",
        "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{11}[0-9a-fA-]",
        "[0-9A-F]{8}(-[0-9A-F]{4}){3}-[0-9A-F]{12}",
        "[0-9a-f]{15,33}|[0-9A-F]{16}|[a-z2-7]{26}|[a-z2-7]{42}|[A-Za-z0-9_-]{20,23}|([A-Za-z0-9+/]{15}[A=]){1,2}",
        "ping[ab]-[0-9]{0,2}",
        "( the| message|&T){0,90}",
        (0..2_usize, 0..6_u64, "-{0,2}").prop_map(|(side, n, hyphens)| message_id(side, n) + &hyphens),
        (0..253_402_300_800_000_u64).prop_map(|ms| UnixMs(ms).to_string()),
        "(1969|2026|9999)-12-31T23:59:(59|60)(\\.000|\\.5|\\.999)?(Z|-01:00)",
    ]
}

fn element() -> impl Strategy<Value = El> {
    let leaf = || {
        let attributes = prop::collection::btree_map(select(ATTRIBUTES), value(), 0..4);
        (select(ELEMENTS), prop::option::of(select(NAMESPACES)), attributes).prop_map(|(name, ns, attributes)| {
            let element = ns.map_or_else(|| El::new(name), |ns| El::ns(name, ns));
            attributes.iter().fold(element, |element, (name, value)| element.attr(name, value))
        })
    };
    leaf().boxed().prop_recursive(3, 12, 3, move |inner| {
        let content = prop::collection::vec((prop::option::of(value()), prop::option::of(inner)), 0..3);
        (leaf(), content).prop_map(|(element, content)| {
            content
                .into_iter()
                .fold(element, |element, (text, child)| element.text(&text.unwrap_or_default()).children(child))
        })
    })
}

/// A stanza in which `FROM_DOMAIN` and `TO_DOMAIN` stand for the domains.
fn stanza() -> impl Strategy<Value = String> {
    let address = |domain: &'static str| {
        (select(&["", "ops@", "é@"][..]), select(&["", "/ann", "/a&T'<@/"][..]))
            .prop_map(move |(localpart, resource)| escape_attr(&[localpart, domain, resource].concat()).into_owned())
    };
    let type_ = prop_oneof![value(), "groupchat|unavailable|error|get|result"];
    let head = (type_, prop::collection::btree_map(select(&["id", "xml:lang"][..]), value(), 0..3));
    let children = || prop::collection::vec(element(), 0..3);
    let fmuc = prop::option::of((value(), children(), children()));
    let repeats = prop_oneof![9 => Just(1_usize), 1 => 2..30_usize];
    let kind = select(&["message", "presence", "iq"][..]);
    (kind, address("FROM_DOMAIN"), address("TO_DOMAIN"), head, children(), repeats, fmuc).prop_map(
        |(kind, from, to, (type_, mut head), payload, repeats, fmuc): (_, _, _, (_, BTreeMap<_, _>), _, _, _)| {
            head.insert("type", type_);
            let head: Vec<_> = head.iter().map(|(name, value)| format!(" {name}='{}'", escape_attr(value))).collect();
            let mut children = vec![payload; repeats].concat();
            if let Some((user, inner, after)) = fmuc {
                children.push(El::ns("fmuc", ns::FMUC).attr("from", user).children(inner));
                children.extend(after);
            }
            let children = children.iter().flat_map(El::to_bytes).collect();
            format!(
                "<{kind} from='{from}' to='{to}'{}>{}</{kind}>",
                head.concat(),
                String::from_utf8(children).unwrap()
            )
        },
    )
}

fn addressed(stanza: &str, side: usize) -> String {
    stanza.replace("FROM_DOMAIN", DOMAINS[side]).replace("TO_DOMAIN", DOMAINS[1 - side])
}

/// The frames of a typical conversation from side 0.
fn typical_frames(extra: &str) -> Vec<u8> {
    let [mut sender, _] = check::connect_with_entries();
    let chat = |n| Chat { n, ..Chat::FIRST }.xml();
    let mut bytes = Vec::new();
    for xml in [chat(1), chat(2), acknowledgement(0, 0), addressed(extra, 0), chat(3)] {
        sender.encode_xml(xml.as_bytes(), &mut bytes).unwrap();
    }
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// Each step sends one of a few stanzas, so that they repeat, and then delivers part of either direction.
    #[test]
    fn stanzas_arrive_unchanged_despite_splits_and_crossing_traffic(
        stanzas in prop::collection::vec(stanza(), 1..6),
        steps in prop::collection::vec((any::<Index>(), 0..2_usize, 0..2_usize, 0..300_usize), 1..24),
    ) {
        let mut pair = Pair::new();
        for (stanza, sender, delivered_side, bytes) in steps {
            pair.queue(sender, &addressed(stanza.get::<String>(&stanzas), sender));
            pair.deliver(delivered_side, bytes);
        }
        pair.deliver(0, usize::MAX);
        pair.deliver(1, usize::MAX);
    }

    #[test]
    fn corrupted_frames_yield_an_error_or_a_valid_stanza(
        extra in stanza(),
        edits in prop::collection::vec((any::<Index>(), prop::collection::vec(any::<u8>(), 0..3)), 1..4),
    ) {
        let mut bytes = typical_frames(&extra);
        for (at, replacement) in edits {
            let at = at.index(bytes.len());
            bytes.splice(at..=at, replacement);
        }
        check::frames(&bytes);
    }

    #[test]
    fn prefixed_attributes_and_references_round_trip(value in value(), namespace in "u:[a&T]{1,3}") {
        let (value, namespace) = (escape_attr(&value), escape_attr(&namespace));
        let xml = format!("<p:a xmlns:p='{namespace}' p:id='{value}' id='&#x54;'><![CDATA[&T]]>{value}<b/>x</p:a>");
        prop_assert!(warren_xmpp::Content::parse(xml.as_bytes()).is_ok());
        check::round_trip(xml.as_bytes());
    }
}
