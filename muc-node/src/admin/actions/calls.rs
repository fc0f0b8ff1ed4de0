//! Pairs each command to a node with the type of its reply.
//!
//! On the wire, the replies to all commands share the enum [`Response`]. Only this module knows which variant answers
//! which command.

use jid::BareJid;
use warren_model::files::FileId;
use warren_model::{Ban, RecoveryRequest, RoomId};
use warren_node::admin::{Command, EraseStep, Impact, OccupantSummary, Post, PostOutcome, Response, RoomCommand};
use warren_room::command::{DeliveryReport, Listing, OnCallSummary};
use warren_room::erasure::Report;

/// A command of type `C` whose reply has the type `R`.
pub(super) struct Call<C, R> {
    pub command: C,
    /// Returns `None` for the reply to another kind of command.
    pub decode: fn(Response) -> Option<R>,
}

pub(super) type RoomCall<R> = Call<RoomCommand, R>;
pub(super) type NodeCall<R> = Call<Command, R>;

/// The reply to one step of an erasure.
pub(super) enum Erasure {
    Continues(Box<EraseStep>),
    Complete(Report),
}

fn change<C>(command: C) -> Call<C, Impact> {
    Call { command, decode: |response| if let Response::Done(impact) = response { Some(impact) } else { None } }
}

fn ban_list<C>(command: C) -> Call<C, Vec<Ban>> {
    Call { command, decode: |response| if let Response::Bans(bans) = response { Some(bans) } else { None } }
}

pub(super) fn occupants() -> RoomCall<Vec<OccupantSummary>> {
    let decode = |response| if let Response::Occupants(occupants) = response { Some(occupants) } else { None };
    Call { command: RoomCommand::Occupants, decode }
}

pub(super) fn alerts(offset: usize) -> RoomCall<Listing> {
    let decode = |response| if let Response::Alerts(listing) = response { Some(listing) } else { None };
    Call { command: RoomCommand::Alerts { offset }, decode }
}

pub(super) fn on_call() -> RoomCall<Option<OnCallSummary>> {
    let decode = |response| if let Response::OnCall(person) = response { Some(person) } else { None };
    Call { command: RoomCommand::OnCall, decode }
}

pub(super) fn hand_over(user: Option<String>) -> RoomCall<Option<OnCallSummary>> {
    Call { command: RoomCommand::HandOver(user), ..on_call() }
}

pub(super) fn acknowledge(user: &BareJid, scope: String) -> RoomCall<Impact> {
    change(RoomCommand::Acknowledge { user: user.clone(), scope })
}

pub(super) fn delivery(id: Option<String>) -> RoomCall<(String, Option<DeliveryReport>)> {
    let decode = |response| if let Response::Delivery { id, report } = response { Some((id, report)) } else { None };
    Call { command: RoomCommand::Delivery(id), decode }
}

pub(super) fn bans() -> RoomCall<Vec<Ban>> {
    ban_list(RoomCommand::Bans)
}

pub(super) fn kick(user: &BareJid, reason: Option<String>) -> RoomCall<Impact> {
    change(RoomCommand::Kick { user: user.clone(), reason })
}

pub(super) fn ban(user: &BareJid, reason: Option<String>) -> RoomCall<Impact> {
    change(RoomCommand::Ban(Ban { jid: user.clone(), reason }))
}

pub(super) fn unban(user: &BareJid) -> RoomCall<Impact> {
    change(RoomCommand::Unban(user.clone()))
}

pub(super) fn destroy(reason: Option<String>) -> RoomCall<Impact> {
    change(RoomCommand::Destroy { reason })
}

pub(super) fn announce(text: String) -> RoomCall<Impact> {
    change(RoomCommand::Announce(text))
}

pub(super) fn erase(step: Box<EraseStep>) -> RoomCall<Erasure> {
    let decode = |response| match response {
        Response::Erasing(next) => Some(Erasure::Continues(next)),
        Response::Erased(report) => Some(Erasure::Complete(report)),
        _ => None,
    };
    Call { command: RoomCommand::Erase(step), decode }
}

pub(super) fn begin_departure(user: &BareJid) -> RoomCall<Impact> {
    change(RoomCommand::BeginDeparture(user.clone()))
}

pub(super) fn abandon_departure(user: &BareJid) -> RoomCall<Impact> {
    change(RoomCommand::AbandonDeparture(user.clone()))
}

pub(super) fn post(post: Post) -> RoomCall<PostOutcome> {
    let decode = |response| if let Response::Posted(outcome) = response { Some(outcome) } else { None };
    Call { command: RoomCommand::Post(post), decode }
}

pub(super) fn add_webhook(name: &str, webhook: warren_model::Webhook) -> RoomCall<Impact> {
    change(RoomCommand::AddWebhook(name.to_owned(), webhook))
}

pub(super) fn revoke_webhook(name: &str) -> RoomCall<Impact> {
    change(RoomCommand::RevokeWebhook(name.to_owned()))
}

pub(super) fn fetch_file(id: FileId) -> RoomCall<Impact> {
    change(RoomCommand::FetchFile(id))
}

pub(super) fn may_read(user: &BareJid) -> RoomCall<bool> {
    let decode = |response| if let Response::MayRead(may_read) = response { Some(may_read) } else { None };
    Call { command: RoomCommand::MayRead(user.clone()), decode }
}

pub(super) fn audit(domain: &str) -> RoomCall<Impact> {
    change(RoomCommand::Audit(domain.to_owned()))
}

pub(super) fn in_room<R>(room: &BareJid, call: RoomCall<R>) -> NodeCall<R> {
    Call { command: Command::Room(room.clone(), call.command), decode: call.decode }
}

pub(super) fn in_occupied_rooms(call: RoomCall<Impact>) -> NodeCall<Impact> {
    change(Command::OccupiedRooms(call.command))
}

pub(super) fn service_bans() -> NodeCall<Vec<Ban>> {
    ban_list(Command::ServiceBans)
}

pub(super) fn ban_from_service(user: &BareJid, reason: Option<String>) -> NodeCall<Impact> {
    change(Command::BanFromService(Ban { jid: user.clone(), reason }))
}

pub(super) fn unban_from_service(user: &BareJid) -> NodeCall<Impact> {
    change(Command::UnbanFromService(user.clone()))
}

pub(super) fn recover(request: RecoveryRequest) -> NodeCall<Impact> {
    change(Command::Recover(request))
}

pub(super) fn end_recovery() -> NodeCall<Impact> {
    change(Command::EndRecovery)
}

pub(super) fn reload_bans() -> NodeCall<Impact> {
    change(Command::ReloadBans)
}

pub(super) fn delete_staged_room(address: &BareJid, id: RoomId) -> NodeCall<Impact> {
    change(Command::DeleteStagedRoom(address.clone(), id))
}
