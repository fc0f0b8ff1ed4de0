//! Stories with the real room, and a model of the whole with failures in any order.

mod deferred;
mod life;
mod model;
mod owned;
mod routed;
mod stories;
mod world;
