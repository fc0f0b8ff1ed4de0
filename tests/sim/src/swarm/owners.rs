//! Adds remote owners and a room for all sites to a swarm run.

use super::{Creation, RoomKind, RoomPlan};
use crate::names::{MS, SEC};
use crate::plan::Plan;
use crate::rng::Rng;

impl Plan {
    /// Draws from a separate generator, and changes nothing else in the plan.
    #[must_use]
    pub fn with_owners(mut self) -> Self {
        let rng = &mut Rng::for_name(self.seed, "owners");
        let Some(swarm) = &mut self.swarm else { return self };
        if rng.percent(40) {
            return self;
        }
        if let Some(fleet) = &swarm.fleet
            && rng.percent(70)
        {
            let mut room = RoomPlan { standby_hub: fleet.standby, ..RoomPlan::new(RoomKind::Open, fleet.hub, rng) };
            for site in fleet.ships.iter().chain(&fleet.standby) {
                room.add_member(*site, true, rng);
            }
            room.add_member(fleet.ships[rng.index(fleet.ships.len())], false, rng);
            room.members[1].writes = true;
            room.action_interval = rng.range(3000, 8000) * MS;
            // The rules for a loss and for a drill apply to rooms that have connected before it.
            let is_early = !swarm.store_losses.is_empty() || fleet.drill.is_some();
            let at = if is_early { 0 } else { rng.range(self.faults_start, self.faults_end - 20 * SEC) };
            room.creation = Some(Creation { by: usize::from(rng.percent(70)), at });
            swarm.rooms.push(room);
        }
        for room in &mut swarm.rooms {
            if !matches!(room.kind, RoomKind::Conversation | RoomKind::Standby { .. }) {
                room.remote_owner = room.members.iter().position(|it| it.is_permanent && it.site != room.source);
            }
        }
        self
    }
}
