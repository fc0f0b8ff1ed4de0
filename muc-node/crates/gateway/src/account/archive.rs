//! The account's message archive (XEP-0313). It is always empty, because there are no one-to-one messages.

use warren_xmpp::form::{Field, FieldType, form};
use warren_xmpp::{ChildRef, El, ns};

use super::{Refusal, Response};

/// Returns the query form, or the result of a submitted query.
pub(super) fn query(query: &ChildRef<'_>, is_submitted: bool) -> Response {
    if !is_submitted {
        let fields = [("with", FieldType::JidSingle), ("start", FieldType::TextSingle), ("end", FieldType::TextSingle)];
        let fields = fields.map(|(var, type_)| Field::new(var, type_));
        return Ok(Some(El::ns("query", ns::MAM).child(El::typed(form(ns::MAM, fields)))));
    }
    let page = query.children().find("set", ns::RSM).map_or_default(|set| set.children());
    if page.iter().any(|bound| matches!(bound.name, "after" | "before") && !bound.text().is_empty()) {
        return Err(Refusal::not_found("the archive has no message with this id"));
    }
    let set = El::ns("set", ns::RSM).child(El::new("count").text("0"));
    Ok(Some(El::ns("fin", ns::MAM).attr("complete", "true").child(set)))
}
