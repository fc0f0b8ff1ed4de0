//! Simulates the keys of a hub and its ships through rotations, revocations, reverted manifests, lost stores and cut links.
//!
//! The checker independently tracks the revocations and rotations that each store has received. It requires that:
//!
//! - a ship in good standing is always accepted;
//! - a hub never accepts a code or a key after receiving its revocation or replacement, even through a ship;
//! - a hub that was rebuilt does not redeem a used code;
//! - a ship displaces the holder of its replaced key, however often that holder has rotated;
//! - the exchange of statements ends, and a further connection then carries none.
//!
//! Each seed also runs with a standby (`standby.rs`).

mod site;
mod standby;

use anyhow::{Context, Result, anyhow, ensure};
use warren_model::{Pairing, PairingPolicy, PairingRole, UnixMs};
use warren_pairing::{Declared, Standing, pin};

use self::site::{Code, Link, MAX_FRAMES, Site, random_key};
use self::standby::{Breakage, Standby};
use crate::rng::Rng;

const HUB: &str = "hub.sim";
const SHIPS: usize = 3;
const STEPS: usize = 80;

struct Ship {
    site: Site,
    saved: Site,
    /// The history of the manifests, with the current code last.
    codes: Vec<Code>,
    /// Copies of the store from before each rotation under the current code.
    stolen: Vec<Site>,
    is_revoked: bool,
    /// Whether the ship holds the hub's statement about its current key.
    is_confirmed: bool,
    /// Whether the hub has lost its store or key at a time when the ship could not make up for it.
    may_be_forgotten: bool,
}

struct World {
    rng: Rng,
    now: UnixMs,
    hub: Site,
    saved: Site,
    backup: Site,
    /// A backup from before a code's use lets the hub redeem it again.
    runs_on_backup: bool,
    ships: Vec<Ship>,
    standby: Option<Standby>,
}

/// Runs one seed, and returns the first violation.
pub fn run(seed: u64) -> Result<()> {
    run_fleet(seed, None)?;
    run_fleet(seed, Some(Breakage::None)).context("with a standby")
}

fn run_fleet(seed: u64, standby: Option<Breakage>) -> Result<()> {
    let mut rng = Rng::for_name(seed, "pairing");
    let hub = Site::new(HUB, &mut rng);
    let new_ship = |index| {
        let site = Site::new(&format!("ship{index}.sim"), &mut rng);
        Ship {
            saved: site.clone(),
            site,
            codes: Vec::new(),
            stolen: Vec::new(),
            is_revoked: false,
            is_confirmed: false,
            may_be_forgotten: false,
        }
    };
    let ships = (0..SHIPS).map(new_ship).collect();
    let mut world = World {
        rng,
        now: UnixMs(1),
        saved: hub.clone(),
        backup: hub.clone(),
        hub,
        runs_on_backup: false,
        ships,
        standby: None,
    };
    for ship in 0..SHIPS {
        world.invite(ship);
        world.connect(ship)?;
    }
    if let Some(breakage) = standby {
        world.standby = Some(Standby::pair(&mut world, breakage)?);
    }
    (0..STEPS).try_for_each(|step| world.step().with_context(|| format!("step {step}")))
}

fn declare(hub: &mut Site, ship: &Site, code: &Code) {
    let domain = ship.trust.domain.clone();
    hub.trust.declare(&[Declared {
        domain,
        pairing: code.at_hub.clone(),
        standby: None,
        object_key: None,
        is_code_used: false,
    }]);
}

impl Ship {
    fn code(&self) -> Code {
        self.codes.last().expect("the ship was invited").clone()
    }
}

impl World {
    fn step(&mut self) -> Result<()> {
        self.now.0 += 1000;
        let index = self.rng.index(SHIPS);
        let ship = &mut self.ships[index];
        match self.rng.below(32) {
            0 | 1 => self.invite(index),
            2 => {
                self.hub.trust.revoke(&ship.site.trust.domain);
                self.hub.ended.insert(ship.code().at_hub.code.into());
                ship.is_revoked = true;
            }
            3..=5 => {
                if ship.is_confirmed {
                    ship.stolen.push(ship.site.clone());
                }
                ship.site.trust.rotate(random_key(&mut self.rng));
                ship.saved = ship.site.clone();
            }
            6 => self.rotate_hub(),
            7 => self.saved = self.hub.clone(),
            8 => self.backup = self.hub.clone(),
            9..=11 => self.lose_hub()?,
            12 => {
                ship.site = Site::new(&ship.site.trust.domain, &mut self.rng);
                ship.site.restore(&ship.saved, &mut self.rng)?;
                ship.is_confirmed = false;
                // The ship may have held the only statement about its key.
                let known = self.hub.trust.key_of(&ship.site.trust.domain, &ship.code().at_hub);
                ship.may_be_forgotten |= known != Some(ship.site.trust.pin());
            }
            13..=18 => self.check_intruders(index)?,
            _ => self.connect(index)?,
        }
        if let Some(mut standby) = self.standby.take() {
            standby.step(self)?;
            self.standby = Some(standby);
        }
        Ok(())
    }

    fn issue_code(&mut self) -> Code {
        let code_seed = random_key(&mut self.rng);
        let at_hub = Pairing {
            code: pin(&code_seed).into(),
            role: PairingRole::Invited { expires: UnixMs(u64::MAX) },
            policy: PairingPolicy { is_retained: true, is_revoked: false, rebuild_id: self.hub.trust.rebuild_id() },
        };
        let role = PairingRole::Hub { key: self.hub.trust.pin().into(), code_seed };
        let at_ship = Pairing { code: at_hub.code.clone(), role, policy: PairingPolicy::default() };
        Code { at_hub, at_ship }
    }

    fn invite(&mut self, index: usize) {
        let code = self.issue_code();
        let ship = &mut self.ships[index];
        self.hub.ended.extend(ship.codes.last().map(|code| code.at_hub.code.to_string()));
        ship.codes.push(code);
        ship.stolen.clear();
        ship.is_revoked = false;
        ship.is_confirmed = false;
        ship.may_be_forgotten = false;
        declare(&mut self.hub, &ship.site, &ship.code());
    }

    fn rotate_hub(&mut self) {
        for ship in &mut self.ships {
            ship.may_be_forgotten |= self.hub.trust.key_of(&ship.site.trust.domain, &ship.code().at_hub).is_none();
            ship.stolen.retain(|copy| self.hub.ended.contains(&copy.trust.pin()));
        }
        self.hub.trust.rotate(random_key(&mut self.rng));
        self.saved = self.hub.clone();
    }

    fn lose_hub(&mut self) -> Result<()> {
        self.runs_on_backup = self.rng.percent(30);
        self.hub = if self.runs_on_backup { self.backup.clone() } else { Site::new(HUB, &mut self.rng) };
        // The command restores the identity after the manifests are applied, and the manifest field before.
        if self.rng.percent(50) {
            for ship in &self.ships {
                declare(&mut self.hub, &ship.site, &ship.code());
            }
        }
        self.hub.restore(&self.saved, &mut self.rng)?;
        for ship in &mut self.ships {
            declare(&mut self.hub, &ship.site, &ship.code());
            ship.may_be_forgotten |= !ship.is_confirmed;
        }
        Ok(())
    }

    fn connect(&mut self, index: usize) -> Result<()> {
        let Self { hub, rng, now, .. } = self;
        let ship = &mut self.ships[index];
        let code = ship.code();
        let mut link = match Link::open(hub, &mut ship.site, &code, *now) {
            Ok(link) => link,
            Err(_) if ship.is_revoked || ship.may_be_forgotten => return Ok(()),
            Err(refusal) => return Err(anyhow!("ship {index} is refused: {refusal:?}")),
        };
        ensure!(!hub.ended.contains(&*code.at_hub.code), "the revoked ship {index} is accepted");
        hub.ended.extend(ship.stolen.iter().map(|copy| copy.trust.pin()));
        let frames = if rng.percent(25) { rng.below(4) } else { MAX_FRAMES };
        ship.is_confirmed = link.carry(hub, &mut ship.site, frames, rng);
        if !ship.is_confirmed {
            ensure!(frames < MAX_FRAMES || !link.is_open(hub, &ship.site), "the exchange with ship {index} never ends");
            return Ok(());
        }
        hub.ended.append(&mut ship.site.ended);
        ship.site.ended.clone_from(&hub.ended);
        let is_silent =
            Link::open(hub, &mut ship.site, &code, *now).is_ok_and(|mut link| link.carry(hub, &mut ship.site, 1, rng));
        ensure!(is_silent, "ship {index} and the hub still differ after their exchange");
        Ok(())
    }

    /// Each attempt runs on a copy of the hub, so that a permitted intrusion does not excuse later violations.
    fn check_intruders(&mut self, index: usize) -> Result<()> {
        let ship = &self.ships[index];
        let domain = &ship.site.trust.domain;
        let current = ship.code();
        let standing = |hub: &Site| hub.trust.standing(domain, &current.at_hub, self.now);
        for code in ship.codes.iter().filter(|code| self.hub.ended.contains(&*code.at_hub.code)) {
            let mut hub = self.hub.clone();
            declare(&mut hub, &ship.site, code);
            ensure!(
                Link::open(&mut hub, &mut ship.site.clone(), code, self.now).is_err(),
                "a revert readmits {domain}"
            );
            ensure!(standing(&hub) == standing(&self.hub), "a revert ends the current pairing of {domain}");
        }
        if ship.is_confirmed && !self.runs_on_backup {
            let mut stranger = Site::new(domain, &mut self.rng);
            let result = Link::open(&mut self.hub.clone(), &mut stranger, &current, self.now);
            ensure!(result.is_err(), "the used code of {domain} works again");
        }
        if ship.may_be_forgotten || standing(&self.hub) == Standing::Revoked {
            return Ok(());
        }
        for copy in &ship.stolen {
            let mut hub = self.hub.clone();
            let mut thief = copy.clone();
            let Ok(mut link) = Link::open(&mut hub, &mut thief, &current, self.now) else { continue };
            let key = copy.trust.pin();
            ensure!(!hub.ended.contains(&key), "a replaced key of {domain} is accepted");
            if ship.is_confirmed && ship.site.ended.contains(&key) {
                for _ in 0..self.rng.below(4) {
                    thief.trust.rotate(random_key(&mut self.rng));
                    link = Link::open(&mut hub, &mut thief, &current, self.now).unwrap_or(link);
                }
                let has_returned = Link::open(&mut hub, &mut ship.site.clone(), &current, self.now).is_ok();
                ensure!(has_returned && !link.at_hub.is_valid(&hub.trust), "a replaced key has taken over {domain}");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Breakage;

    #[test]
    fn checker_finds_a_broken_standby() {
        for (breakage, violation) in [
            (Breakage::LosesStatements, "the standby accepts an ended"),
            (Breakage::RedeemsCodes, "the standby redeems"),
        ] {
            let mut errors = (0..30).filter_map(|seed| super::run_fleet(seed, Some(breakage)).err());
            assert!(errors.any(|error| format!("{error:#}").contains(violation)), "{violation}");
        }
    }

    #[test]
    fn key_that_two_stores_of_the_hub_have_accepted_stays_replaced() {
        super::run(1_799_000_259).unwrap();
    }

    #[test]
    fn hub_does_not_return_to_a_key_that_only_its_lost_store_has_accepted() {
        super::run(1_799_300_313).unwrap();
    }

    #[test]
    fn restored_hub_replaces_a_rotation_that_its_first_key_outranks() {
        super::run(1_799_181_405_027).unwrap();
    }

    #[test]
    fn pairings_survive_losses_and_admit_no_intruder() {
        let seeds = std::env::var_os("PAIRING_SEEDS").map_or(30, |seeds| seeds.to_str().unwrap().parse().unwrap());
        for seed in 0..seeds {
            super::run(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation:#}"));
        }
    }
}
