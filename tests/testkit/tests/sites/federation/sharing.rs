//! Rooms that follow a hub, and rooms that users share by invitation.

mod access;
mod all_sites;
mod destruction;
mod detached;
mod fleet;
mod followed;
mod guards;
mod invited;
mod owners;
mod pages;
mod protocol;
mod retained;
mod state_recovery;
mod status;
mod versions;
mod withdrawals;
