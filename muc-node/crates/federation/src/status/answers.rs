//! What a peer has reported about itself and the sites behind it. It is stored, so that it is available in an outage.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use warren_model::Seq;

use super::report::State;
use super::signal::{States, list_version};
use crate::Record;

const MAX_ANSWERS: usize = 256;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Answers {
    /// The sites behind the peer. `None` until its first answer.
    sites: Option<Vec<Arc<str>>>,
    /// In the order of arrival.
    messages: VecDeque<(Seq, States)>,
}

impl Record for Answers {
    const KIND: &str = "located";
}

impl Answers {
    pub fn sites(&self) -> Option<&[Arc<str>]> {
        self.sites.as_deref()
    }

    pub fn version(&self) -> Option<String> {
        self.sites().map(list_version)
    }

    /// Replaces the site list, and rearranges the earlier answers to match it.
    pub fn set_sites(&mut self, sites: &[Arc<str>]) {
        let old = self.sites.replace(sites.to_vec()).unwrap_or_default();
        let sources: Vec<_> = sites.iter().map(|site| old.iter().position(|known| known == site)).collect();
        for (_, states) in &mut self.messages {
            let known: Vec<_> = states.behind().collect();
            let behind = sources.iter().map(|source| source.and_then(|at| known.get(at).copied()));
            let all = [states.own()].into_iter().chain(behind).map(|state| state.unwrap_or(State::Unknown));
            *states = States::new(all, states.is_partial());
        }
    }

    pub fn get(&self, seq: Seq) -> Option<&States> {
        self.messages.iter().rfind(|(known, _)| *known == seq).map(|(_, states)| states)
    }

    pub fn insert(&mut self, seq: Seq, states: States) {
        self.messages.retain(|(known, _)| *known != seq);
        if self.messages.len() >= MAX_ANSWERS {
            self.messages.pop_front();
        }
        self.messages.push_back((seq, states));
    }
}
