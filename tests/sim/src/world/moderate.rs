//! Owners' kicks and bans (XEP-0045 8.2, 9.1), and the recording of their responses.

use warren_xmpp::{IqType, Stanza};

use super::World;
use super::client::JoinState;
use crate::history::{AdminCommand, AdminRequest};
use crate::names::{MAX_SITES, room};
use crate::stanza::admin_request;
use crate::user_action::UserAction;

impl World {
    /// Makes an owner send a random ban, unban or kick.
    pub(super) fn moderate(&mut self, client: usize) {
        let site = self.clients[client].site;
        let banned = self.history.admin_requests.iter().filter(|previous| previous.site == site).fold(
            None,
            |banned, previous| match &previous.command {
                AdminCommand::Ban(user) => Some(user.clone()),
                AdminCommand::Unban(_) => None,
                AdminCommand::Kick(_) => banned,
            },
        );
        let command = match banned {
            Some(user) if self.rng.percent(60) => AdminCommand::Unban(user),
            Some(_) => return,
            None if self.rng.percent(50) => match self.random_other_occupant(client) {
                Some(nick) => AdminCommand::Kick(nick),
                None => return,
            },
            None => {
                let own = self.clients[client].user;
                let users = self.plan.users.iter().enumerate();
                let others: Vec<_> = users.filter(|(n, user)| *n != own && user.site == site).collect();
                if others.is_empty() {
                    return;
                }
                let (_, user) = others[self.rng.index(others.len())];
                AdminCommand::Ban(format!("{}@{}", user.name, user.domain.name()))
            }
        };
        self.action_counts.record(UserAction::for_command(&command));
        let session = &self.clients[client];
        let stanza = admin_request(&session.jid, &session.room, &command, self.history.admin_requests.len());
        let sent = self.log_heads()[site];
        self.history.admin_requests.push(AdminRequest {
            site,
            command,
            head_at_request: sent,
            head_at_response: None,
            responded_at: 0,
        });
        self.send(client, stanza);
    }

    /// Returns the nick of a random other local occupant in the client's occupant list.
    fn random_other_occupant(&mut self, client: usize) -> Option<String> {
        let session = &self.clients[client];
        let others = self.clients.iter().filter(|other| other.user != session.user && other.site == session.site);
        let present = others.filter(|other| other.join_state == JoinState::In && session.view.contains(&other.nick));
        let nicks: Vec<_> = present.map(|other| other.nick.clone()).collect();
        (!nicks.is_empty()).then(|| nicks[self.rng.index(nicks.len())].clone())
    }

    /// Records the success response to an owner's request.
    pub(super) fn handle_admin_response(&mut self, stanza: &Stanza) {
        let request = stanza.head.id.as_deref().and_then(|id| id.strip_prefix("order")?.parse::<usize>().ok());
        let (heads, now) = (self.log_heads(), self.now);
        if let Some(request) = request
            .and_then(|request| self.history.admin_requests.get_mut(request))
            .filter(|_| stanza.head.type_ == IqType::Result)
        {
            (request.head_at_response, request.responded_at) = (Some(heads[request.site]), now);
        }
    }

    /// Returns the position of the last committed entry in each site's room log.
    pub(super) fn log_heads(&self) -> [u64; MAX_SITES] {
        let head = |site: usize| self.sites.get(site)?.store.durable().room_head(&room(site));
        std::array::from_fn(|site| head(site).map_or(0, |(_, head)| head.0))
    }
}
