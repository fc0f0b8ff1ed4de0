//! Abuse by a local user or a remote server must not affect other users. These attacks need a real server or a socket.
//! The others run in virtual time, in `tests/testkit/tests/crowds/flow.rs`.

mod fanout;
mod large_lists;
mod servers;
