//! Registering with a room (XEP-0045 7.10, 7.12), which reserves a nick and sets the user's notification preference.
//!
//! Registration does not grant membership, a choice that the XEP leaves to the service. Otherwise, a user could
//! register to evade a later ban of their domain or a switch to members-only.

use jid::BareJid;
use warren_model::{Affiliation, AffiliationRow, Notify, Row};
use warren_xmpp::form::{DataForm, FieldExt, FieldType, field, form, value};
use warren_xmpp::{Condition, Content, El, ErrorType, IqType, ns};

use super::affiliation::MAX_AFFILIATION_BYTES;
use super::notify_preference::{preference_field, submitted_preference};
use super::{Feature, Incoming, nick};
use crate::room::Room;
use crate::state::{Affiliations, Outbox, Refusal, RoomInfo, RoomView, entry_bytes};

pub(super) const FEATURE: Feature = Feature { vars: &[ns::REGISTER], handle };

const NICK: &str = "muc#register_roomnick";
/// The limit on reserved nicks in one room.
const MAX_RESERVED_NICKS: usize = 10_000;
/// The maximum number of nicks that the non-members from one domain may reserve in total. This site's own users are
/// exempt, but its guests are not. The limit is high because most users of a public room may have their accounts on
/// one large server.
const MAX_RESERVED_PER_DOMAIN: usize = 1000;
const TOO_MANY_RESERVED_NICKS: Refusal =
    (ErrorType::Wait, Condition::ResourceConstraint, "too many nicks are reserved in this room");

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is_request() {
        return false;
    }
    let Some(query) = incoming.stanza.content.find("query", ns::REGISTER).map(|query| query.children()) else {
        return false;
    };
    let head = &incoming.stanza.head;
    let outcome = if incoming.is(IqType::Get) {
        build_registration_form(&room.info, &room.affiliations, incoming).map(Some)
    } else if query.has("remove", ns::REGISTER) {
        unregister(&mut room.affiliations, &mut room.outbox, incoming).map(|()| None)
    } else {
        register(room, incoming, &query).map(|()| None)
    };
    match outcome {
        Ok(answer) => room.outbox.send_result(head, answer),
        Err((kind, condition, text)) => room.outbox.refuse(head, kind, condition, text),
    }
    true
}

/// Checks that the sender may register. Members always may. Any other user must be an occupant, and the room must not
/// be members-only, moderated or password-protected.
fn may_register(info: &RoomInfo, affiliations: &Affiliations, incoming: &Incoming<'_>) -> Result<(), Refusal> {
    let affiliation = affiliations.effective(&incoming.from.to_bare(), info);
    if affiliation == Affiliation::Outcast {
        return Err((ErrorType::Auth, Condition::Forbidden, "you are banned from this room"));
    }
    let open = !info.config().members_only && !info.config().moderated && info.config().password.is_none();
    if affiliation < Affiliation::Member && !open {
        let text = "only members may register with this room: ask its admins to make you one";
        return Err((ErrorType::Cancel, Condition::NotAllowed, text));
    }
    if affiliation < Affiliation::Member && incoming.sender.is_none() {
        return Err((ErrorType::Cancel, Condition::NotAllowed, "join the room first, then register"));
    }
    Ok(())
}

/// Whether the user may not reserve a nick because the user's domain has reached [`MAX_RESERVED_PER_DOMAIN`]. Members
/// and this site's own users are exempt.
fn is_domain_at_reservation_limit(info: &RoomInfo, affiliations: &Affiliations, user: &BareJid) -> bool {
    let domain = user.domain();
    let is_from_same_domain =
        |row: &&AffiliationRow| row.value == Affiliation::None && row.jid != *user && row.jid.domain() == domain;
    !info.site().is_home_user(user)
        && affiliations.effective(user, info) < Affiliation::Member
        && affiliations.iter().filter(is_from_same_domain).count() >= MAX_RESERVED_PER_DOMAIN
}

fn build_registration_form(
    info: &RoomInfo,
    affiliations: &Affiliations,
    incoming: &Incoming<'_>,
) -> Result<El, Refusal> {
    let mut query = El::ns("query", ns::REGISTER);
    let user = incoming.from.to_bare();
    let reserved = affiliations.reserved_nick(&user);
    let text = "The nick that you choose is reserved for you.";
    if let Some(nick) = reserved {
        query = query.child(El::new("registered")).child(El::new("username").text(nick));
    } else {
        may_register(info, affiliations, incoming)?;
        query = query.child(El::new("instructions").text(text));
    }
    let current = reserved.or(incoming.sender.as_deref()).unwrap_or_default();
    let nick = field(NICK, FieldType::TextSingle, [current]).label("Nick").required();
    let notify = preference_field(affiliations.get(&user).map_or_default(|row| row.notify));
    let form = DataForm { instructions: Some(text.to_owned()), ..form(ns::MUC_REGISTER, [nick, notify]) };
    Ok(query.child(El::typed(form)))
}

fn register(room: &mut Room, incoming: &Incoming<'_>, query: &Content) -> Result<(), Refusal> {
    may_register(&room.info, &room.affiliations, incoming)?;
    let user = incoming.from.to_bare();
    let form = query.find("x", ns::DATA_FORMS).filter(|form| form.attr("type").as_deref() == Some("submit"));
    let fields = form.map_or_default(|form| form.children());
    let nick = value(&fields, NICK).unwrap_or_default();
    let nick = validate_nick_reservation(room.view(), &user, &nick)?;
    let existing = room.affiliations.get(&user);
    let growth = nick.len().saturating_sub(existing.and_then(|row| row.nick.as_deref()).map_or(0, str::len));
    let added_bytes = if existing.is_some() { 4 * growth } else { entry_bytes(&user, None, Some(&nick)) };
    let affiliated = existing.is_some_and(|row| row.value != Affiliation::None);
    if is_domain_at_reservation_limit(&room.info, &room.affiliations, &user)
        || added_bytes > 0 && room.affiliations.bytes(affiliated) + added_bytes > MAX_AFFILIATION_BYTES
    {
        return Err(TOO_MANY_RESERVED_NICKS);
    }
    let before = room.affiliations.get(&user).map_or_default(|row| row.notify);
    let notify = submitted_preference(&fields, before, room.affiliations.mentions())?;
    set_registration(&mut room.affiliations, &mut room.outbox, &user, Some((nick, notify)));
    Ok(())
}

/// Checks that the user may reserve the nick, and returns it normalised as a JID resource.
pub(super) fn validate_nick_reservation(view: RoomView<'_>, user: &BareJid, nick: &str) -> Result<String, Refusal> {
    let Ok(occupant_jid) = view.info.jid().with_resource_str(nick) else {
        return Err((ErrorType::Modify, Condition::BadRequest, "the nick is missing or invalid"));
    };
    let nick = occupant_jid.resource().as_str().to_owned();
    nick::check_nick_available(view, user, &nick)?;
    if view.affiliations.reserved_skeletons() >= 2 * MAX_RESERVED_NICKS {
        return Err(TOO_MANY_RESERVED_NICKS);
    }
    Ok(nick)
}

/// Reserves a nick for a member at an admin's request. An empty nick releases the reservation.
pub(super) fn assign_reserved_nick(
    info: &RoomInfo,
    affiliations: &mut Affiliations,
    outbox: &mut Outbox,
    user: &BareJid,
    nick: &str,
) {
    let row = affiliations.get(user);
    let notify = row.map_or_default(|row| row.notify);
    // Turn notifications off unless the user has consented to them. In a user-created room, a user consents by
    // registering a nick or by having been an occupant. An admin's request is not consent, because the room's creator
    // can make any address a member.
    let may_notify = info.is_declared() || row.is_some_and(|row| row.nick.is_some() || row.last_nick.is_some());
    let notify = if may_notify { notify } else { Notify::Nothing };
    set_registration(affiliations, outbox, user, (!nick.is_empty()).then(|| (nick.to_owned(), notify)));
}

fn unregister(affiliations: &mut Affiliations, outbox: &mut Outbox, incoming: &Incoming<'_>) -> Result<(), Refusal> {
    let user = incoming.from.to_bare();
    if affiliations.reserved_nick(&user).is_none() {
        return Err((ErrorType::Cancel, Condition::ItemNotFound, "you are not registered with this room"));
    }
    set_registration(affiliations, outbox, &user, None);
    Ok(())
}

/// Stores a reserved nick with its notification preference, or removes the registration.
fn set_registration(
    affiliations: &mut Affiliations,
    outbox: &mut Outbox,
    user: &BareJid,
    registration: Option<(String, Notify)>,
) {
    let mut row = affiliations.remove(user).unwrap_or_else(|| AffiliationRow::new(user.clone(), Affiliation::None));
    (row.nick, row.notify) = match registration {
        Some((nick, notify)) => (Some(nick.into()), notify),
        // Keep an opt-out from notifications after the registration ends. The room also notifies absent members when a
        // message mentions their last-used nick, so the default preference would turn notifications back on.
        None if row.notify == Notify::Nothing => (None, Notify::Nothing),
        None => (None, Notify::default()),
    };
    if row.nick.is_none() && row.value == Affiliation::None {
        outbox.persist(Row::AffiliationGone(user.clone()));
    } else {
        affiliations.insert(row.clone());
        outbox.persist(Row::Affiliation(row));
    }
}

/// Releases the nicks that unaffiliated users of a banned domain have reserved.
pub(super) fn release_nicks_of_domain(affiliations: &mut Affiliations, outbox: &mut Outbox, domain: &BareJid) {
    let unaffiliated = affiliations.iter().filter(|row| row.value == Affiliation::None);
    let users: Vec<_> =
        unaffiliated.filter(|row| row.jid.domain() == domain.domain()).map(|row| row.jid.clone()).collect();
    for user in users {
        set_registration(affiliations, outbox, &user, None);
    }
}
