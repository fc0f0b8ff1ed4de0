//! Rooms that follow a hub, and rooms that users share by invitation.

mod fleet;
mod followed;
mod invited;
mod status;
