//! Adds a standby to the simulation. It rotates its key, moves, is withdrawn and loses its store.
//!
//! The checker requires that:
//!
//! - the standby redeems no code, and accepts no code or key whose end it has received, even with outdated manifests;
//! - a hub that has met the standby knows of all those ends, and has its confirmation;
//! - a ship that has met the hub knows the standby's current address, or that there is none;
//! - after both have met the hub, they accept each other, even if they have rotated their keys since.

use anyhow::{Result, anyhow, ensure};
use warren_model::{Pairing, PairingRole, StandbyRole};
use warren_pairing::Declared;

use super::site::{Code, Link, MAX_FRAMES, Site, random_key};
use super::{HUB, SHIPS, World, declare};

const DOMAIN: &str = "standby.sim";

/// A fault that the checker must find.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Breakage {
    None,
    /// The standby confirms statements that it does not store.
    LosesStatements,
    /// The standby admits sites like a hub.
    RedeemsCodes,
}

pub(super) struct Standby {
    site: Site,
    saved: Site,
    code: Code,
    /// The port in the hub's manifest, or `None` if that has no `spec.standby`.
    port: Option<u16>,
    breakage: Breakage,
}

fn declared(domain: &str, pairing: &Pairing, standby: Option<StandbyRole>) -> [Declared; 1] {
    [Declared { domain: domain.to_owned(), pairing: pairing.clone(), standby, object_key: None, is_code_used: false }]
}

/// A ship's pairing as it applies to the standby.
fn derived(code: &Code) -> Code {
    let at_ship = Pairing { role: PairingRole::StandbyOf { hub: HUB.into() }, ..code.at_ship.clone() };
    Code { at_ship, at_hub: code.at_hub.clone() }
}

impl Standby {
    pub fn pair(world: &mut World, breakage: Breakage) -> Result<Self> {
        let site = Site::new(DOMAIN, &mut world.rng);
        let mut standby =
            Self { saved: site.clone(), site, code: world.issue_code(), port: Some(1), breakage: Breakage::None };
        standby.meet_hub(world, MAX_FRAMES)?;
        standby.saved = standby.site.clone();
        standby.breakage = breakage;
        world.saved = world.hub.clone();
        Ok(standby)
    }

    pub fn step(&mut self, world: &mut World) -> Result<()> {
        let index = world.rng.index(SHIPS);
        match world.rng.below(24) {
            0 => {
                self.site.trust.rotate(random_key(&mut world.rng));
                self.saved = self.site.clone();
            }
            1 => {
                self.site = Site::new(DOMAIN, &mut world.rng);
                self.site.restore(&self.saved, &mut world.rng)?;
            }
            2 | 3 => self.port = Some(u16::try_from(world.rng.below(5))?).filter(|port| *port != 0),
            4 => {
                let frames = world.rng.below(4);
                self.meet_hub(world, frames)?;
            }
            5..=7 => self.meet_hub(world, MAX_FRAMES)?,
            8 | 9 => self.check_failover(world, index)?,
            10..=12 => self.meet_ship(world, index),
            13..=16 => self.check_intruders(world, index)?,
            _ => {}
        }
        self.apply_manifests(world);
        Ok(())
    }

    /// A node does this in each transaction.
    fn apply_manifests(&mut self, world: &mut World) {
        let role = self.port.map(|port| StandbyRole::Standby { addresses: vec![format!("{DOMAIN}:{port}").into()] });
        world.hub.trust.declare_standby(&declared(DOMAIN, &self.code.at_hub, role), world.now);
        let hub = declared(HUB, &self.code.at_ship, Some(StandbyRole::Primary));
        self.site.trust.declare_standby(&hub, world.now);
        self.site.trust.declare(&hub);
    }

    fn meet_hub(&mut self, world: &mut World, frames: u64) -> Result<()> {
        let before = self.site.trust.clone();
        let mut link = Link::open(&mut world.hub, &mut self.site, &self.code, world.now)
            .map_err(|refusal| anyhow!("the hub refuses its standby: {refusal:?}"))?;
        for _ in 0..frames {
            self.apply_manifests(world);
            if !link.is_open(&world.hub, &self.site) {
                return self.meet_hub(world, frames);
            }
            if link.carry(&mut world.hub, &mut self.site, 1, &mut world.rng) {
                let confirmation = world.hub.trust.standby_confirmation();
                ensure!(confirmation == self.port.map(|_| (DOMAIN, true)), "the hub reports {confirmation:?}");
                world.hub.ended.append(&mut self.site.ended);
                self.site.ended.clone_from(&world.hub.ended);
                if self.breakage == Breakage::LosesStatements {
                    self.site.trust = before;
                }
                return Ok(());
            }
        }
        ensure!(frames < MAX_FRAMES, "the exchange with the standby never ends");
        Ok(())
    }

    /// Either side may lack the statement about the other. If they connect, the standby collects the ship's statements.
    fn meet_ship(&mut self, world: &mut World, index: usize) {
        let ship = &mut world.ships[index];
        let code = ship.code();
        declare(&mut self.site, &ship.site, &code);
        if let Ok(mut link) = Link::open(&mut self.site, &mut ship.site, &derived(&code), world.now)
            && link.carry(&mut self.site, &mut ship.site, MAX_FRAMES, &mut world.rng)
            && ship.site.trust.key_of(HUB, &code.at_ship) == self.site.trust.key_of(HUB, &self.code.at_ship)
        {
            self.site.ended.extend(ship.site.ended.iter().cloned());
        }
    }

    fn check_failover(&mut self, world: &mut World, index: usize) -> Result<()> {
        // The first round may bring the hub a statement that its manifest then overrules.
        for _ in 0..2 {
            self.meet_hub(world, MAX_FRAMES)?;
            world.connect(index)?;
            let ship = &world.ships[index];
            if ship.is_revoked || ship.may_be_forgotten || !ship.is_confirmed {
                return Ok(());
            }
        }
        let code = world.ships[index].code();
        let mut ship = world.ships[index].site.clone();
        let port = ship.trust.standby_of(HUB, &code.at_ship).map(|standby| standby.endpoints[0].port);
        ensure!(port == self.port, "ship {index} has the standby at {port:?} instead of {:?}", self.port);
        let mut standby = self.site.clone();
        for site in [&mut standby, &mut ship] {
            if world.rng.percent(30) {
                site.trust.rotate(random_key(&mut world.rng));
            }
        }
        let refusal = Link::open(&mut standby, &mut ship, &derived(&code), world.now).err();
        ensure!(refusal.is_none() == port.is_some(), "ship {index} and the standby at {port:?}: {refusal:?}");
        let mut impostor = self.site.clone();
        impostor.trust.keys = vec![random_key(&mut world.rng)];
        ensure!(
            Link::open(&mut impostor, &mut ship, &derived(&code), world.now).is_err(),
            "ship {index} accepts any standby"
        );
        Ok(())
    }

    fn check_intruders(&self, world: &mut World, index: usize) -> Result<()> {
        let ship = &world.ships[index];
        let is_accepted = |site: &Site, code: &Code| {
            let mut standby = self.site.clone();
            if self.breakage == Breakage::RedeemsCodes {
                standby.trust.declare_standby(&[], world.now);
            }
            declare(&mut standby, site, code);
            // An intruder may also treat the standby as its hub.
            let mut direct = code.clone();
            if let PairingRole::Hub { key, .. } = &mut direct.at_ship.role {
                *key = standby.trust.pin().into();
            }
            [derived(code), direct]
                .iter()
                .any(|code| Link::open(&mut standby, &mut site.clone(), code, world.now).is_ok())
        };
        let stranger = Site::new(&ship.site.trust.domain, &mut world.rng);
        ensure!(!is_accepted(&stranger, &ship.code()), "the standby redeems the code of ship {index}");
        for code in ship.codes.iter().filter(|code| self.site.ended.contains(&*code.at_hub.code)) {
            ensure!(!is_accepted(&ship.site, code), "the standby accepts an ended pairing of ship {index}");
        }
        for copy in ship.stolen.iter().filter(|copy| self.site.ended.contains(&copy.trust.pin())) {
            ensure!(!is_accepted(copy, &ship.code()), "the standby accepts an ended key of ship {index}");
        }
        Ok(())
    }
}
