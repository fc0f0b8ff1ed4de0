//! Who may find, enter and read a room under default settings, and to whom the node connects.

mod listing;
mod sequences;
mod servers;
mod strangers;
