//! The loop and the link: whether there is one, how much is read of it, what it says.

use std::time::Duration;

use warren_model::{Now, ServiceConfig};
use warren_node::Input;

use super::{Driver, Fatal};
use crate::flow::{CHUNK_BYTES, Load, MAX_UNCOMMITTED_BYTES};
use crate::link::{Link, LinkEvent, Links};

/// Output that the socket did not take for so long does not flow any more, and does not keep us from reading: a
/// server may read only after it has written (ejabberd's component stream does), and two who wait for one another
/// would wait for ever.
const STALLED: Duration = Duration::from_millis(250);
const MAX_READS_PER_TURN: usize = MAX_UNCOMMITTED_BYTES / CHUNK_BYTES / 2;

impl Driver {
    /// From now on there is a link to the server of the service, as soon as a service is applied.
    pub fn connect(&mut self, links: Links) {
        self.links = Some(links);
        self.applied = true;
    }

    fn service(&self) -> Option<ServiceConfig> {
        self.node.registry().service(self.node.domain()).cloned()
    }

    /// Another server, another secret, other limits of its decoder: the link is made anew.
    pub(super) fn relink(&mut self, now: Now) -> Result<(), Fatal> {
        if !self.node.has_link() {
            return self.unlink(now);
        }
        let (Some(links), Some(service)) = (&self.links, self.service()) else { return Ok(()) };
        let made_of = |of: &ServiceConfig| {
            (of.transport.clone(), of.timers.liveness, of.limits.max_stanza_bytes, of.limits.max_stanza_depth)
        };
        let same = self.linked.as_ref().is_some_and(|before| made_of(before) == made_of(&service));
        if same {
            return Ok(());
        }
        // What others have written to the old connections is read to its end.
        if let Some(link) = &mut self.link {
            link.end();
            if !link.is_off() {
                // Then a link is made anew in any case, also if the change is taken back by then.
                self.linked = None;
                return Ok(());
            }
        }
        if self.link.replace(Link::new(&service, links, now)).is_some() {
            tracing::info!("the link is made anew");
        }
        self.linked = Some(service);
        Ok(())
    }

    /// The link is somebody else's.
    fn unlink(&mut self, now: Now) -> Result<(), Fatal> {
        self.linked = None;
        if let Some(link) = self.link.take()
            && link.is_online()
        {
            self.health.link(false);
            self.handle(Input::LinkDown, now)?;
        }
        Ok(())
    }

    fn load(&self, now: Duration) -> Load {
        let stalled = self.stalled_at().is_some_and(|at| now >= at);
        let filled = self.link.as_ref().is_some_and(|link| link.is_filled(&self.node));
        Load {
            uncommitted: self.node.uncommitted_bytes(),
            busiest_node: self.node.busiest_node_bytes(),
            output: self.node.unreleased_bytes() + self.queued(),
            flowing: filled && !stalled,
        }
    }

    /// Bytes of output that wait. With streams of our own a message to a crowd counts once: copies for one server are no reason to
    /// read less from others.
    fn queued(&self) -> usize {
        let egress = self.node.egress();
        if self.link.as_ref().is_some_and(Link::is_ours_alone) { egress.held_bytes() } else { egress.queued_bytes() }
    }

    /// Bytes that may be read from the link; 0: none.
    pub(super) fn allowance(&self, now: Duration) -> usize {
        if self.resting || self.store.is_full() { 0 } else { self.load(now).allowance() }
    }

    /// When a link that takes no output counts as stalled.
    pub(super) fn stalled_at(&self) -> Option<Duration> {
        Some(self.link.as_ref()?.blocked_since()? + STALLED)
    }

    /// Reads the link and does what is due on it.
    pub(super) fn drive_link(&mut self, now: Now) -> Result<(), Fatal> {
        for _ in 0..MAX_READS_PER_TURN {
            let most = self.allowance(now.mono);
            if most == 0 || self.link.as_mut().and_then(|link| link.read(most, now)).is_none() {
                break;
            }
            self.poll_link(now)?;
        }
        let reading = self.allowance(now.mono) > 0;
        if let Some(link) = &mut self.link {
            // The link belongs to whoever acts: it is not taken back from the one who may have taken over.
            let acts = self.cluster.as_ref().is_none_or(|cluster| cluster.acts(now.mono));
            link.tick(&self.node, now, reading, acts);
        }
        self.poll_link(now)
    }

    /// Passes on what the link has to say.
    fn poll_link(&mut self, now: Now) -> Result<(), Fatal> {
        while let Some(said) = self.link.as_mut().and_then(|link| link.poll(now, self.node.at_boundary())) {
            match said {
                LinkEvent::Refused(limit) => self.metrics.refused(limit),
                LinkEvent::Input(input @ (Input::LinkUp | Input::LinkDown)) => {
                    let up = matches!(input, Input::LinkUp);
                    self.health.link(up);
                    self.metrics.link(up);
                    self.handle(input, now)?;
                    if !up {
                        self.relink(now)?;
                    }
                }
                LinkEvent::Input(input) => {
                    if matches!(input, Input::Stanza(_)) {
                        self.metrics.stanza();
                    }
                    self.handle(input, now)?;
                }
            }
        }
        if let Some(why) = self.link.as_mut().and_then(Link::trouble) {
            self.handle(Input::LinkFailed(why), now)?;
        }
        Ok(())
    }
}
