//! What any account of the server, and any other server, can do to rooms that it is not in: nothing. One attack a file.

mod crowd;
mod errors;
mod flood;
mod invitations;
mod joins;
mod outside;
mod questions;
mod servers;
