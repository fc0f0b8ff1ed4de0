//! Rooms that follow a hub, and rooms that users share by invitation.

mod access;
mod detached;
mod fleet;
mod followed;
mod guards;
mod invited;
mod state_recovery;
mod status;
mod versions;
