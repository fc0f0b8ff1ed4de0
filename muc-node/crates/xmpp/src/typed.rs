//! Serialises the payload types of `xmpp-parsers`.
//!
//! The service builds its own responses with these types. Relayed messages and presences stay canonical bytes.

use minidom::{Element, Node};

use crate::ns;
use crate::writer::El;

impl El {
    /// The element for a typed payload, such as a data form or a service discovery result.
    pub fn typed(payload: impl Into<Element>) -> Self {
        convert(&payload.into())
    }
}

fn convert(element: &Element) -> El {
    let mut el = El::ns(element.name(), &element.ns());
    for ((namespace, name), value) in element.attrs() {
        el = match namespace.as_str() {
            ns::XML => el.attr(&format!("xml:{name}"), value),
            _ => el.attr(name, value),
        };
    }
    // `xmpp-parsers` omits the default field type, but XEP-0004 section 3.2 asks forms to state it.
    if element.is("field", ns::DATA_FORMS) && element.attr("type").is_none() {
        el = el.attr("type", "text-single");
    }
    element.nodes().fold(el, |el, node| match node {
        Node::Element(child) => el.child(convert(child)),
        Node::Text(text) => el.text(text),
    })
}

#[cfg(test)]
mod tests {
    use xmpp_parsers::data_forms::Field;
    use xmpp_parsers::disco::Identity;

    use super::*;

    #[test]
    fn a_field_states_its_default_type_and_escapes_its_value() {
        assert_eq!(
            El::typed(Field::text_single("name", "<tea>")).to_bytes(),
            "<field xmlns='jabber:x:data' var='name' type='text-single'><value>&lt;tea&gt;</value></field>"
        );
    }

    #[test]
    fn the_language_attribute_keeps_its_prefix() {
        let bytes = El::typed(Identity::new("conference", "text", "de", "Räume")).to_bytes();
        assert!(std::str::from_utf8(&bytes).unwrap().contains(" xml:lang='de'"), "{bytes:?}");
    }
}
