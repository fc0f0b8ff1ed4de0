//! System tests that pin down the behaviour of Prosody and ejabberd on which the design relies.

mod system {
    mod clients;
    mod component;
    mod depth;
    mod errors;
    mod faults;
    mod smacks;
    mod world;
}
