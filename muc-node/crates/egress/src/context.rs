//! What all paths of a link share.

use std::collections::VecDeque;

use crate::Event;
use crate::settings::{Settings, Stats};

/// State of the link and of everything that is counted over it.
#[derive(Debug)]
pub(crate) struct Context {
    pub settings: Settings,
    pub events: VecDeque<Event>,
    pub stats: Stats,
    /// The link is up.
    pub link: bool,
    /// It has been away for so long that all paths are Suspect.
    pub link_lost: bool,
    /// Paths that are Suspect or Down.
    pub troubled: usize,
    prefix: String,
    ids: u64,
    writes: u64,
}

/// What the ids of a process's pings begin with. Nobody but the servers that are pinged sees it, so nobody else can guess one.
fn prefix(incarnation: u64) -> String {
    format!("ping{incarnation:x}-")
}

/// Whether this is the id of a ping of the process with that [`Settings::incarnation`].
pub fn is_ping_of(incarnation: u64, id: &str) -> bool {
    id.starts_with(&prefix(incarnation))
}

impl Context {
    pub(crate) fn new(settings: Settings) -> Self {
        let prefix = prefix(settings.incarnation);
        Self {
            settings,
            events: VecDeque::new(),
            stats: Stats::default(),
            link: false,
            link_lost: false,
            troubled: 0,
            prefix,
            ids: 0,
            writes: 0,
        }
    }

    /// Number and id of the next ping. Never given twice, so that an answer that was on its way when the
    /// link broke, or when this process started, is not taken for another one's.
    pub(crate) fn ping_id(&mut self) -> (u64, String) {
        self.ids += 1;
        (self.ids, format!("{}{:x}", self.prefix, self.ids))
    }

    /// A number for a write to a stream. It only rises, so that a late acknowledgement covers nothing newer.
    pub(crate) fn next_write(&mut self) -> u64 {
        self.writes += 1;
        self.writes
    }

    /// The id of the next ghost checks. Clients see it: it tells nothing of pings.
    pub(crate) fn ghost_check_id(&mut self) -> String {
        self.ids += 1;
        format!("check{:x}", self.ids)
    }

    /// The number in an id of [`Context::ping_id`].
    pub(crate) fn ping_number(&self, id: &str) -> Option<u64> {
        let digits = id.strip_prefix(self.prefix.as_str())?;
        u64::from_str_radix(digits, 16).ok().filter(|n| *n <= self.ids && digits == format!("{n:x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_pings_have_a_number() {
        let mut cx = Context::new(Settings { incarnation: 0xab, ..Settings::default() });
        let (n, id) = cx.ping_id();
        assert_eq!((n, id.as_str()), (1, "pingab-1"));
        assert_eq!(cx.ping_number(&id), Some(1));
        for wrong in ["pingab-2", "pingac-1", "pingab-", "ping", "", "checkab-1", "pingab-+1"] {
            assert_eq!(cx.ping_number(wrong), None, "{wrong}");
        }
    }
}
