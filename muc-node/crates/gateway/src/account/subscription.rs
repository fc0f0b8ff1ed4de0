//! Explicit subscriptions to the nodes of the own account (XEP-0060 section 6.1).
//!
//! Like those from entity capabilities, they last until the session is unavailable, so the account stores nothing.

use bytes::Bytes;
use jid::Jid;
use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, IqType, Stanza, ns, result_reply};

use super::{EVENT_NODES, PUBSUB_ERRORS, Refusal, pep};
use crate::presence::PresenceState;

fn pubsub_children(iq: &Stanza) -> Content {
    let pubsub = iq.content.find("pubsub", ns::PUBSUB).filter(|_| iq.head.type_ == IqType::Set);
    pubsub.map_or_default(|pubsub| pubsub.children())
}

fn request_in(children: &Content) -> Option<ChildRef<'_>> {
    children.find("subscribe", ns::PUBSUB).or_else(|| children.find("unsubscribe", ns::PUBSUB))
}

pub(crate) fn is_request(iq: &Stanza) -> bool {
    request_in(&pubsub_children(iq)).is_some()
}

/// Returns the response, and the node if the subscription is new.
pub(crate) fn handle(iq: &Stanza, presence: &mut PresenceState) -> (Option<Bytes>, Option<&'static str>) {
    let children = pubsub_children(iq);
    let Some(request) = request_in(&children) else { return (None, None) };
    let name = request.attr("node");
    let Some(node) = EVENT_NODES.into_iter().find(|node| name.as_deref() == Some(node)) else {
        return (pep::no_such_node().reply_to(iq), None);
    };
    let subscriber = request.attr("jid").and_then(|jid| Jid::new(&jid).ok());
    let Some(subscriber) = subscriber.filter(|jid| [&iq.head.from, &iq.head.to].contains(&&Some(jid.clone()))) else {
        let refusal = Refusal::new(ErrorType::Modify, Condition::BadRequest, "a session can subscribe only itself");
        return (refusal.with_detail(El::ns("invalid-jid", PUBSUB_ERRORS)).reply_to(iq), None);
    };
    let subscribes = request.name == "subscribe";
    let is_new = subscribes && !presence.is_subscribed(node);
    presence.set_subscribed(node, subscribes);
    let state = El::new("subscription")
        .attr("node", node)
        .attr("jid", subscriber.as_str())
        .attr("subscription", if subscribes { "subscribed" } else { "none" });
    (result_reply(&iq.head, Some(El::ns("pubsub", ns::PUBSUB).child(state))), is_new.then_some(node))
}
