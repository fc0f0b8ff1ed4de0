//! System tests that run scenarios and third-party clients against real processes.

mod system {
    mod browser;
    mod converse;
    mod dashboard;
    mod feature_parity;
    mod slixmpp;
    mod stories_direct;
    mod stories_node;
    mod stories_real;
    mod stories_s2s;
}
