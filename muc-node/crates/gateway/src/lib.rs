//! State machines for the client-to-server streams of direct users, without I/O.
