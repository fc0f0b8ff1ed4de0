//! Handles one call: authenticates the caller, authorises the request and relays the node's replies.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::api::authentication::v1::UserInfo;
use tokio::sync::mpsc;
use tokio::time::sleep;
use warren_admin::{Access, Error, ErrorKind, Reply, Request};
use warren_model::cluster::NODE_PROTOCOL;

use super::protocol::{Call, Frame, digest};
use super::{Gateway, access, is_dns_label, status};

/// The interval at which a running call is authorised again, so that `log --follow` ends after a revocation.
const REAUTHORISATION_INTERVAL: Duration = Duration::from_mins(1);

/// Runs the call in `body`, and sends the response frames to `out`. The final `End` or `Error` frame is not sent here:
/// it is derived from the return value. `on_authorised` runs as soon as the user has passed the permission check.
pub(super) async fn run(
    gateway: &Gateway,
    body: &str,
    out: &mpsc::Sender<Frame>,
    on_authorised: impl FnOnce(),
) -> Result<(), Error> {
    let call = parse(body)?;
    if !gateway.watches(&call.namespace) {
        let message = format!("this operator does not watch the namespace {}; add it to --namespace", call.namespace);
        return Err(Error::new(ErrorKind::NotFound, message));
    }
    let user = if let Some(user) = gateway.sessions.caller(&call) {
        user
    } else {
        let ticket = gateway.tickets.challenge(&call.namespace).await?;
        send(out, Frame::Challenge(ticket.clone())).await?;
        let user = gateway.tickets.redeem(&call.namespace, &ticket, &digest(body)).await?;
        gateway.sessions.insert(&call, &user);
        user
    };
    access::authorise(&gateway.client, &user, &call).await?;
    let _permit = gateway.calls.admit(&call.namespace)?;
    on_authorised();
    tokio::select! {
        result = forward(gateway, &user, &call, out) => result,
        error = wait_for_revocation(gateway, &user, &call) => Err(error),
    }
}

fn parse(body: &str) -> Result<Call, Error> {
    let call: Call = serde_json::from_str(body).map_err(|error| {
        let message = format!("the operator cannot parse the call: {error}; use the plugin of the operator's release");
        Error::new(ErrorKind::Unsupported, message)
    })?;
    if call.protocol != NODE_PROTOCOL {
        let remedy = "use the plugin of the operator's release";
        let message =
            format!("the plugin has protocol {} and the operator has {NODE_PROTOCOL}; {remedy}", call.protocol);
        return Err(Error::new(ErrorKind::Unsupported, message));
    }
    // The namespace becomes part of the URLs of the operator's own requests.
    if !is_dns_label(&call.namespace) {
        return Err(Error::new(ErrorKind::Invalid, "the namespace is not a valid DNS label"));
    }
    Ok(call)
}

async fn forward(gateway: &Gateway, user: &UserInfo, call: &Call, out: &mpsc::Sender<Frame>) -> Result<(), Error> {
    let key = (call.namespace.clone(), call.service.clone());
    let service = gateway.service(&key)?;
    let nodes = gateway.nodes(&key, &service).await;
    if call.request == Request::Status {
        let reported = async { nodes?.status().await }.await;
        let status = status::complete(reported, &service, status::refused_resources(&gateway.stores, &key))?;
        return send(out, Frame::Reply(Box::new(Reply::Status(Box::new(status))))).await;
    }
    let hide_creators = call.request == Request::Rooms
        && !access::allows(&gateway.client, user, call, Access::ReadPersonalData).await?;
    let mut replies = Arc::new(nodes?).call(user.username.clone().unwrap_or_default(), call.request.clone());
    while let Some(mut reply) = replies.next().await.transpose()? {
        if hide_creators && let Reply::Room(room) = &mut reply {
            room.creator = None;
        }
        send(out, Frame::Reply(Box::new(reply))).await?;
    }
    Ok(())
}

/// Repeats the permission check periodically, and returns when the user has lost the permission. An outage of the API
/// server does not end a running call.
async fn wait_for_revocation(gateway: &Gateway, user: &UserInfo, call: &Call) -> Error {
    loop {
        sleep(REAUTHORISATION_INTERVAL).await;
        match access::authorise(&gateway.client, user, call).await {
            Err(error) if error.kind == ErrorKind::Forbidden => return error,
            _ => {}
        }
    }
}

async fn send(out: &mpsc::Sender<Frame>, frame: Frame) -> Result<(), Error> {
    out.send(frame).await.map_err(|_| Error::new(ErrorKind::Unavailable, "the caller has disconnected"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn invalid_namespaces_and_unknown_commands_are_rejected() {
        let kind = |namespace: &str, command: &str| {
            let call = json!({"protocol": NODE_PROTOCOL, "namespace": namespace, "service": "chat", "session": "s",
                "request": {"command": command}});
            parse(&call.to_string()).err().map(|error| error.kind)
        };
        assert_eq!(kind("team-1", "status"), None);
        for namespace in ["", "a/b", "..", "a?b", &"a".repeat(64)] {
            assert_eq!(kind(namespace, "status"), Some(ErrorKind::Invalid), "{namespace}");
        }
        assert_eq!(kind("team-1", "reboot"), Some(ErrorKind::Unsupported));
    }

    #[test]
    fn plugin_without_the_protocol_number_is_refused() {
        let call = json!({"namespace": "chat", "service": "chat", "session": "s", "request": {"command": "status"}});
        assert!(parse(&call.to_string()).unwrap_err().message.starts_with("the plugin has protocol 0"));
    }
}
