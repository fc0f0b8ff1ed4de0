//! The binary encoding of the compact link between Warren sites, without I/O.
