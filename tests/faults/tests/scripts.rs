//! System tests with go-sendxmpp.

mod system {
    mod sendxmpp;
}
