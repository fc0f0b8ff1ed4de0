//! Who may find, enter and read a room under default settings, and to whom the node connects.

mod listing;
mod servers;
mod strangers;
