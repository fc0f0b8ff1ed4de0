//! Parses the addresses that are given on the command line, and completes local names with the service's domains.

use futures::TryStreamExt;
use jid::{BareJid, Jid, NodeRef};
use warren_admin::{AccountRequest, Domains, Error, ErrorKind, Reply, Request, Service};

use crate::call::variant;

/// The domain of a local name until [`complete`] replaces it. RFC 2606 reserves `.invalid`, so no real address has it.
const LOCAL_DOMAIN: &str = "local.invalid";

/// Parses the address or the local name of a user, or a whole domain. A word without `@` is a domain if it has a dot.
pub fn parse_bare_jid(text: &str) -> Result<BareJid, String> {
    if text.contains(['@', '.', ':', '/']) { parse(text) } else { parse(&format!("{text}@{LOCAL_DOMAIN}")) }
}

/// Parses the address or the local name of a room.
pub fn parse_room_jid(text: &str) -> Result<BareJid, String> {
    let jid = if text.contains(['@', ':', '/']) { parse(text) } else { parse(&format!("{text}@{LOCAL_DOMAIN}")) }?;
    if jid.node().is_none() {
        return Err("this is a domain; write the room's whole address, such as lobby@rooms.example.org".to_owned());
    }
    Ok(jid)
}

fn parse(text: &str) -> Result<BareJid, String> {
    if let Some(rest) = text.strip_prefix("xmpp:") {
        let address = rest.split('?').next().unwrap_or(rest);
        return Err(format!("this is a URI; write only the address, {address}"));
    }
    let jid = Jid::new(text).map_err(|error| format!("{error}; write an address such as name@example.org"))?;
    if jid.is_full() {
        return Err(format!("the address must not have a resource; write {}", jid.to_bare()));
    }
    Ok(jid.into_bare())
}

/// Whether a parsed address still lacks its domain.
pub fn is_local(jid: &BareJid) -> bool {
    jid.domain().as_str() == LOCAL_DOMAIN
}

/// The name or the address, as the user has written it.
pub(crate) fn shown(jid: &BareJid) -> &str {
    jid.node().filter(|_| is_local(jid)).map_or(jid.as_str(), NodeRef::as_str)
}

/// Completes the local name of a room with the room domain.
pub fn complete_room(room: &BareJid, domain: &str) -> Result<BareJid, Error> {
    if shown(room) == domain {
        return Err(invalid(format!("{domain} is a domain: name one of its rooms")));
    }
    with_domain(room, domain)
}

fn complete_user(user: &BareJid, domains: &Domains) -> Result<BareJid, Error> {
    let example =
        || invalid(format!("the domain is missing; write the whole address, such as {}@example.org", shown(user)));
    with_domain(user, domains.users.as_deref().ok_or_else(example)?)
}

fn with_domain(name: &BareJid, domain: &str) -> Result<BareJid, Error> {
    parse(&format!("{}@{domain}", shown(name))).map_err(invalid)
}

fn invalid(message: String) -> Error {
    Error::new(ErrorKind::Invalid, message)
}

/// Replaces the local names in a request with whole addresses. A request without local names needs no call.
pub(crate) async fn complete(service: &dyn Service, mut request: Request) -> Result<Request, Error> {
    let (room, user) = match &mut request {
        Request::Export { jid } if is_local(jid) => {
            return Ok(Request::Export { jid: complete_room_or_user(service, jid).await? });
        }
        Request::Occupants { room }
        | Request::OnCall { room }
        | Request::HandOver { room, .. }
        | Request::Delivery { room, .. }
        | Request::Log { room, .. }
        | Request::Search { room, .. }
        | Request::Destroy { room, .. }
        | Request::Accounts(
            AccountRequest::CreateGuestLink { room, .. }
            | AccountRequest::CreateWebhook { room, .. }
            | AccountRequest::RevokeWebhook { room, .. },
        ) => (Some(room), None),
        Request::Alerts { room } | Request::Bans { room } | Request::Announce { room, .. } => (room.as_mut(), None),
        Request::Kick { room, user, .. } | Request::Ban { room, user, .. } | Request::Unban { room, user } => {
            (room.as_mut(), Some(user))
        }
        Request::Erase { user, .. } => (None, Some(user)),
        _ => (None, None),
    };
    if let Some(room) = room.filter(|room| is_local(room)) {
        *room = complete_room(room, &domains(service).await?.rooms)?;
    }
    if let Some(user) = user.filter(|user| is_local(user)) {
        *user = complete_user(user, &domains(service).await?)?;
    }
    Ok(request)
}

/// Chooses the room if it exists, and otherwise the user. Fails if data is stored for both, because a room's export
/// must not be handed to a user who has asked for their own data.
async fn complete_room_or_user(service: &dyn Service, name: &BareJid) -> Result<BareJid, Error> {
    let domains = domains(service).await?;
    let room = complete_room(name, &domains.rooms)?;
    let is_room = |reply| matches!(reply, Reply::Room(listed) if listed.room == room).then_some(());
    if first(service, Request::Rooms, is_room).await?.is_none() {
        return complete_user(name, &domains);
    }
    if let Ok(user) = complete_user(name, &domains)
        && first(service, Request::Export { jid: user.clone() }, variant!(Record)).await?.is_some()
    {
        return Err(invalid(format!("{} names both a room and a user: write {room} or {user}", shown(name))));
    }
    Ok(room)
}

async fn domains(service: &dyn Service) -> Result<Domains, Error> {
    let failed = |error: Error| Error::new(error.kind, format!("cannot look up the domain of a local name: {error}"));
    let domains = first(service, Request::Domains, variant!(Domains)).await.map_err(failed)?;
    domains.ok_or_else(|| invalid("the service has not named its domains: write the whole address".to_owned()))
}

/// The first reply that `select` accepts.
async fn first<T>(
    service: &dyn Service,
    request: Request,
    select: impl Fn(Reply) -> Option<T>,
) -> Result<Option<T>, Error> {
    let mut replies = service.call(request);
    while let Some(reply) = replies.try_next().await? {
        if let Some(selected) = select(reply) {
            return Ok(Some(selected));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::Fixture;

    #[test]
    fn incomplete_and_decorated_addresses_are_refused_with_a_remedy() {
        for (text, expected) in [
            ("b ob", "such as name@example.org"),
            ("bob@", "such as name@example.org"),
            ("@example.org", "such as name@example.org"),
            ("bob@example.org/phone", "write bob@example.org"),
            ("xmpp:tea@rooms.example.org?join", "the address, tea@rooms.example.org"),
        ] {
            let error = parse_bare_jid(text).unwrap_err();
            assert!(error.ends_with(expected), "{text}: {error}");
        }
        let error = complete_room(&parse_room_jid("rooms.example.org").unwrap(), "rooms.example.org").unwrap_err();
        assert!(error.message.contains("is a domain"), "{error}");
    }

    #[tokio::test]
    async fn every_command_completes_local_names() {
        let site = || Fixture::replying([json!({"domains": {"rooms": "rooms.lit", "users": "users.lit"}})]);
        for command in [
            "occupants ROOM",
            "alerts ROOM",
            "delivery ROOM",
            "log ROOM",
            "bans --room ROOM",
            "kick USER --room ROOM",
            "ban USER --room ROOM",
            "unban USER --room ROOM",
            "announce Hello --room ROOM",
            "destroy ROOM --yes",
            "export USER",
            "erase USER",
            "guest-link create ROOM",
        ] {
            let local = site().run(&command.replace("ROOM", "Dev.Ops").replace("USER", "Bob")).await;
            let whole =
                site().run(&command.replace("ROOM", "dev.ops@rooms.lit").replace("USER", "bob@users.lit")).await;
            assert_eq!(whole.requests.len(), 1, "{command}");
            assert_eq!(local.requests.last(), whole.requests.last(), "{command}");
        }
    }

    #[tokio::test]
    async fn user_name_needs_a_domain_if_the_site_has_no_direct_users() {
        let run = Fixture::replying([json!({"domains": {"rooms": "rooms.lit"}})]).run("ban bob --all-rooms").await;
        assert!(run.failure().ends_with("such as bob@example.org") && run.requests == [Request::Domains], "{run:?}");
    }

    #[test]
    fn users_and_domains_are_accepted() {
        for (text, expected) in
            [("Bob@Example.org", "bob@example.org"), ("bob@localhost", "bob@localhost"), ("irc.example", "irc.example")]
        {
            assert_eq!(parse_bare_jid(text).unwrap().as_str(), expected);
        }
    }
}
