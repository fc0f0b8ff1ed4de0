//! Reads the access that a resource grants, whether or not the resource is valid. An invalid entry grants nothing.

use warren_model::DomainSet;
use warren_model::grants::{Grants, RoomGrants, ServiceGrants, Source};

use super::users::{Domains, admins, affiliations};
use super::{accounts, clients, name, namespace, resource, tokens};
use crate::problem::Findings;
use crate::room::FederatedRoom;
use crate::secrets::Secrets;
use crate::service::MucService;
use crate::types::SecretKeyRef;

/// The access that `room` grants. `is_unread` tells by its name whether a Secret is unknown, as opposed to missing.
pub fn room_grants(room: &FederatedRoom, secrets: &Secrets, is_unread: impl Fn(&str) -> bool) -> Grants {
    let findings = || Findings::new(resource("FederatedRoom", &room.metadata));
    let read = |reference: &SecretKeyRef| {
        if is_unread(&reference.name) {
            return Source::Unread;
        }
        secrets.resolve(namespace(&room.metadata), "", reference, &mut findings()).into()
    };
    let spec = &room.spec;
    let password = spec.config.as_ref().and_then(|config| config.password_secret_ref.as_ref());
    let entries = spec.affiliations.as_ref().map_or_default(|listed| listed.entries.as_slice());
    let hash = |reference: SecretKeyRef| match read(&reference) {
        Source::Unread => Source::Unread,
        Source::Present(token) if tokens::is_strong(&token) => Source::Present(tokens::hash(&token)),
        _ => Source::Gone,
    };
    let room_name = name(&room.metadata);
    let webhooks = spec.webhooks.iter().map(|webhook| (webhook.name.as_str().into(), hash(webhook.token(room_name))));
    Grants::Room(RoomGrants {
        password: password.map_or(Source::Gone, read),
        affiliations: Some(affiliations(entries, &Domains::default(), &mut findings())),
        groups: clients::groups(&spec.groups, &mut findings()),
        open_to: clients::open_to("", &spec.open_to, &mut findings()),
        webhooks: webhooks.collect(),
        api_token: spec.api.as_ref().map_or(Source::Gone, |api| hash(api.token(room_name))),
    })
}

/// Like [`room_grants`], for a service.
pub fn service_grants(service: &MucService, secrets: &Secrets, is_unread: impl Fn(&str) -> bool) -> Grants {
    let mut findings = Findings::new(resource("MucService", &service.metadata));
    let ns = namespace(&service.metadata);
    let clients = service.spec.clients.as_ref();
    let accounts = match clients.zip(clients.and_then(|clients| clients.accounts_secret_ref.as_ref())) {
        None => Source::Gone,
        // A failed script can leave a value that is no list. Ending all accounts would also end their notifications.
        Some((_, reference))
            if is_unread(&reference.name) || secrets.get(ns, reference).is_some_and(|it| !accounts::is_list(it)) =>
        {
            Source::Unread
        }
        Some((clients, reference)) => {
            Source::Present(accounts::resolve(reference, &clients.domain, ns, secrets, &mut findings))
        }
    };
    Grants::Service(ServiceGrants {
        accounts,
        admins: admins(&service.spec, &mut findings),
        admin_group: clients.and_then(|clients| clients.admin_group.clone()),
        open_to: clients.map_or_else(DomainSet::all, |spec| clients::open_to("", &spec.open_to, &mut findings)),
    })
}
