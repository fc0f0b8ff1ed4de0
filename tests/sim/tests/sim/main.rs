//! Tests that run the simulator, with and without planted faults.

mod breakages;
mod smoke;
