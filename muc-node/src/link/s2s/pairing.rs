//! Connects the decisions of [`warren_pairing`] to the store and to the compact link.

pub(super) mod keyring;
pub(super) mod statements;
pub(crate) mod stored;
