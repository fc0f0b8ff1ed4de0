//! Hand-overs of who is on call, and the check that all sites end with the latest one that was kept.

use warren_node::admin::{Command, Response};
use warren_room::command::RoomCommand;
use warren_xmpp::MessageType;

use super::alerts::on_call;
use super::fleet::Fleet;
use super::oracle::{Failure, fail};
use super::plan::{Shape, Step, Successor};
use crate::federation::world::room;

/// A hand-over that its site has accepted.
pub struct HandOver {
    site: usize,
    name: Option<String>,
    /// The site has lost data since.
    may_be_lost: bool,
}

impl Fleet {
    pub fn hand_over(&mut self, site: usize, successor: Successor) {
        let nick = format!("duty{site}");
        let (argument, name) = match successor {
            Successor::Author => ("me", Some(nick.clone())),
            Successor::Nobody => ("nobody", None),
        };
        // Hand-overs within one millisecond have no order.
        self.perform(Step::Wait(1));
        self.join_as(site, &on_call(site), &nick);
        let id = format!("h{}", self.hand_overs.len());
        let attributes = format!("type='groupchat' id='{id}'");
        let body = format!("<body>/oncall {argument}</body>");
        let echoes = self.send_as(site, &on_call(site), "message", &attributes, &body);
        if echoes.iter().any(|it| it.head.type_ == MessageType::Groupchat && it.head.id.as_deref() == Some(&*id)) {
            self.hand_overs.push(HandOver { site, name, may_be_lost: false });
        }
    }

    pub fn doubt_hand_overs_of(&mut self, site: usize) {
        self.hand_overs.iter_mut().filter(|it| it.site == site).for_each(|it| it.may_be_lost = true);
    }

    fn name_on_call(&mut self, site: usize) -> Option<String> {
        match self.network.admin(site, Command::Room(room(site), RoomCommand::OnCall)) {
            Ok(Response::OnCall(person)) => person.map(|person| person.name),
            other => panic!("site {site} does not say who is on call: {other:?}"),
        }
    }

    pub fn check_on_call(&mut self) -> Result<(), Failure> {
        if self.hand_overs.is_empty() {
            return Ok(());
        }
        let names: Vec<_> = (0..self.shape.sites()).map(|site| self.name_on_call(site)).collect();
        if names.iter().any(|name| *name != names[0]) {
            return fail("people on call differ", format!("{names:?}"));
        }
        // A clock that is behind can make a later hand-over lose.
        let last_kept = self.hand_overs.iter().rposition(|it| !it.may_be_lost && !self.wrong_clocks.contains(&it.site));
        let is_possible = self.hand_overs[last_kept.unwrap_or(0)..].iter().any(|it| it.name == names[0])
            || last_kept.is_none() && names[0].is_none();
        if is_possible { Ok(()) } else { fail("hand-over lost", format!("{:?} is on call", names[0])) }
    }
}

#[test]
fn later_hand_over_of_a_partition_wins_and_returns_to_its_rebuilt_site() {
    for shape in [Shape::Star, Shape::Candidates, Shape::Equal(3)] {
        let mut fleet = Fleet::new(shape);
        let partition = [Step::Isolate(2), Step::HandOver(0, Successor::Author), Step::HandOver(2, Successor::Author)];
        let loss = [Step::Heal(2), Step::Wait(120_000), Step::Rebuild(2), Step::Wait(120_000)];
        partition.into_iter().chain(loss).for_each(|step| fleet.perform(step));
        for site in 0..shape.sites() {
            assert_eq!(fleet.name_on_call(site).as_deref(), Some("duty2"), "{shape:?}, site {site}");
        }
    }
}
