//! The requests of a *remote owner*: an owner or admin who uses a copy of the room (docs/internals/protocol-fleets.md).
//!
//! The copy handles moderation itself, and forwards changes of settings and members to its source. As in [`super::iq`],
//! the forwarded id encodes the requester, so the room keeps no table of pending requests.

use jid::{BareJid, Jid};
use warren_federation::sharing::copy::on_demand_upstream;
use warren_model::{Affiliation, RoomConfig};
use warren_xmpp::{ChildRef, Condition, El, ErrorType, IqType, MessageType, Stanza, StanzaType, StanzaWriter, ns};

use super::admin::{self, Actor, Change};
use super::{Feature, Incoming, affiliation, invite, refuse_unhandled, settings};
use crate::room::Room;
use crate::state::{Affiliations, Occupants, Refusal, RoomInfo, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// The first character of the id inside a forwarded one. An invitation travels as an IQ, and its error returns as a message.
const IQ_MARK: &str = "i";
const MESSAGE_MARK: &str = "m";

/// The wrapper of a forwarded request.
pub(crate) fn on_behalf_of(user: &BareJid) -> El {
    El::ns("on-behalf", ns::WARREN_FMUC).attr("of", user.as_str())
}

/// Whether a copy has forwarded the request. Replies then go to that copy.
pub(super) fn is_forwarded(incoming: &Incoming<'_>) -> bool {
    incoming.stanza.head.from.as_ref() != Some(&incoming.from)
}

/// Whether this room is a copy whose source has made `user` an owner or an admin.
pub(super) fn has_rank(view: RoomView<'_>, user: &Jid) -> bool {
    view.info.shares().source().is_some()
        && view.affiliations.listed(&user.to_bare()) >= Affiliation::Admin
        && view.affiliation(&user.to_bare()) >= Affiliation::Admin
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() {
        return false;
    }
    if incoming.stanza.head.type_.is_iq_response() {
        return handle_response(room, incoming).is_some();
    }
    if incoming.is_request()
        && let Some(wrapper) = incoming.stanza.content.find("on-behalf", ns::WARREN_FMUC)
    {
        handle_forwarded(room, incoming, &wrapper);
        return true;
    }
    forward_if_needed(room, incoming)
}

fn handle_forwarded(room: &mut Room, outer: &Incoming<'_>, wrapper: &ChildRef<'_>) {
    let head = &outer.stanza.head;
    let user = wrapper.attr("of").and_then(|user| BareJid::new(&user).ok());
    let Some(user) = user.filter(|user| outer.from.is_bare() && user.as_str() != outer.from.as_str()) else {
        return refuse_unhandled(&mut room.outbox, outer);
    };
    let copy = outer.from.to_bare();
    let decision = room.federation().sharing().authorize_remote_owner(&copy, &user);
    if !matches!(decision, Err((ErrorType::Wait, ..))) {
        room.federation().sharing().finish_remote_request(&copy, outer.stanza);
    }
    if let Err((kind, condition, text)) = decision {
        return room.outbox.refuse(head, kind, condition, text);
    }
    let stanza = Stanza::new(head.clone(), wrapper.children());
    let sender = room.occupants.of_account(&user).next().map(|occupant| occupant.nick.clone());
    let incoming = Incoming { stanza: &stanza, from: user.into(), nick: None, sender };
    if forward_if_needed(room, &incoming)
        || (admin::FEATURE.handle)(room, &incoming)
        || (settings::FEATURE.handle)(room, &incoming)
    {
        return;
    }
    match stanza.content.find("x", ns::MUC_USER) {
        Some(x) => invite::handle_invite(room, &incoming, &x.children()),
        None => refuse_unhandled(&mut room.outbox, &incoming),
    }
}

/// Returns false if this room handles the request itself.
fn forward_if_needed(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let head = &incoming.stanza.head;
    let may_be_request = incoming.is_request() || head.type_.is_normal_message();
    if !may_be_request || !has_rank(room.view(), &incoming.from) {
        return false;
    }
    let Some(payload) = incoming.stanza.content.iter().find(|it| needs_source(room.view(), incoming, it)) else {
        return false;
    };
    if let Err((kind, condition, text)) = forward(room, incoming, &payload) {
        room.outbox.refuse(head, kind, condition, &text);
    }
    true
}

fn needs_source(view: RoomView<'_>, incoming: &Incoming<'_>, payload: &ChildRef<'_>) -> bool {
    let children = payload.children();
    let address = |child: &ChildRef<'_>, name: &str| Jid::new(&child.attr(name)?).ok().map(Jid::into_bare);
    match (payload.name, payload.ns) {
        ("x", ns::MUC_USER) => children.iter().filter(|child| child.name == "invite").any(|invite| {
            view.info.config().members_only
                || address(&invite, "to").is_some_and(|to| !view.info.site().is_home_user(&to))
        }),
        ("query", ns::MUC_OWNER) => incoming.is_request(),
        ("query", ns::MUC_ADMIN) if incoming.is_request() => {
            let shares = view.info.shares();
            let can_queue = incoming.is(IqType::Get) || shares.can_queue_bans(children.iter().count());
            children.iter().any(|item| {
                let user = address(&item, "jid");
                match item.attr("affiliation").as_deref() {
                    None => false,
                    // The ban of a domain exempts its members, and only the source knows them all.
                    Some("outcast") => !can_queue || user.is_some_and(|user| affiliation::is_domain_entry(&user)),
                    Some(_) => !user
                        .is_some_and(|user| crate::federation::sharing::has_site_ban(shares, &user, view.affiliations)),
                }
            })
        }
        _ => false,
    }
}

fn forward(
    room: &mut Room,
    incoming: &Incoming<'_>,
    payload: &ChildRef<'_>,
) -> Result<(), (ErrorType, Condition, String)> {
    let head = &incoming.stanza.head;
    if payload.children().has("destroy", ns::MUC_OWNER) {
        let text = format!("only an owner or an administrator at {} can destroy this room", original_site(&room.info));
        return Err((ErrorType::Cancel, Condition::NotAllowed, text));
    }
    if incoming.sender.is_none() && !is_forwarded(incoming) {
        return Err((ErrorType::Modify, Condition::NotAcceptable, "join the room first".to_owned()));
    }
    let Some(source) = room.federation().sharing().reachable_source() else {
        let text = format!(
            "{} keeps this room's settings and members, and cannot be reached: try again when the link has returned",
            original_site(&room.info)
        );
        return Err((ErrorType::Wait, Condition::RecipientUnavailable, text));
    };
    let mark = if incoming.is_request() { IQ_MARK } else { MESSAGE_MARK };
    let requester = head.from.as_ref().unwrap_or(&incoming.from);
    let id = [mark, head.id.as_deref().unwrap_or_default()].concat();
    let Some(id) = room.info.keys().forward_id(requester.as_str(), ns::MUC_OWNER, &id) else {
        return Err((ErrorType::Modify, Condition::BadRequest, "the id of the request is too long".to_owned()));
    };
    let request = StanzaWriter::new(if incoming.is(IqType::Get) { IqType::Get } else { IqType::Set })
        .from(room.info.jid().as_str())
        .id(Some(&id))
        .el(on_behalf_of(&incoming.from.to_bare()).raw(payload.bytes));
    room.outbox.send_to_peer(&source, request.finish().to(&source));
    Ok(())
}

/// The display name of the site that has the original room.
fn original_site(info: &RoomInfo) -> String {
    let original = on_demand_upstream(info.jid(), info.site());
    let room = original.as_ref().or(info.shares().source()).unwrap_or(info.jid());
    info.site().people.site_name(room.domain().as_str()).to_owned()
}

/// Returns `None` unless the stanza responds to a forwarded request.
fn handle_response(room: &mut Room, incoming: &Incoming<'_>) -> Option<()> {
    let stanza = incoming.stanza;
    let source = room.info.shares().source().filter(|source| source.as_str() == incoming.from.as_str())?.clone();
    if room.federation().sharing().handle_ban_response(&source, stanza) {
        return Some(());
    }
    let clients = room.occupants.local().flat_map(|occupant| &occupant.sessions).map(|session| session.jid.as_str());
    let requesters = clients.chain(room.federation.peers().map(|peer| peer.as_str()));
    let (to, id) = room.info.keys().decode_forwarded_id(stanza.head.id.as_deref()?, ns::MUC_OWNER, requesters)?;
    let to = Jid::new(to).ok()?;
    let (mark, id) = id.split_at_checked(1)?;
    let type_: StanzaType = match mark {
        IQ_MARK => stanza.head.type_.clone(),
        _ if stanza.head.type_.is_error() => MessageType::Error.into(),
        _ => return Some(()),
    };
    let content =
        stanza.content.filter(|it| it.is("error", ns::CLIENT) || matches!(it.ns, ns::MUC_OWNER | ns::MUC_ADMIN));
    let response = StanzaWriter::new(type_).from(room.info.jid().as_str()).id(Some(id)).raw(content.bytes());
    room.outbox.send(&to, response.finish().to(&to));
    Some(())
}

/// The limits on a change by a remote owner, in addition to those of XEP-0045.
pub(super) fn may_change(
    info: &RoomInfo,
    occupants: &Occupants,
    affiliations: &Affiliations,
    actor: &Actor,
    change: &Change,
) -> Result<(), Refusal> {
    let refuse = |text| Err((ErrorType::Cancel, Condition::NotAllowed, text));
    match change {
        Change::Role { nick, .. } => {
            let rank = occupants.get(nick).map(|target| affiliations.shown(target, info));
            if rank > Some(actor.affiliation) { Err(admin::NOT_ALLOWED) } else { Ok(()) }
        }
        Change::Affiliation { user, value, .. } => {
            // A copy lists only its own site's members, and knows the ranks of the others from their presence.
            let shown = occupants.of_account(user).map(|target| affiliations.shown(target, info));
            let rank = shown.fold(affiliations.effective(user, info).max(affiliations.listed(user)), Affiliation::max);
            if rank.max(*value) == Affiliation::Owner {
                refuse(
                    "owners are appointed and removed on the site that hosts this room: ask an owner or an administrator there",
                )
            } else if rank == Affiliation::Admin && *value == Affiliation::Outcast {
                refuse("an admin cannot be banned from another site: make this person a member first")
            } else if crate::federation::sharing::has_site_ban(info.shares(), user, affiliations)
                && !info.site().is_admin(&actor.user)
            {
                refuse("this person is banned by the administrator of your site, who alone can change that")
            } else {
                Ok(())
            }
        }
    }
}

/// Whether a change of the settings could end the room or its sharing, which a remote owner could not undo.
pub(super) fn changes_sharing(old: &RoomConfig, new: &RoomConfig) -> bool {
    let is_temporary = |config: &RoomConfig| config.owners.user_created.as_ref().is_some_and(|it| it.temporary);
    old.password != new.password
        || old.federation != new.federation
        || old.owners.all_sites != new.owners.all_sites
        || is_temporary(old) != is_temporary(new)
}
