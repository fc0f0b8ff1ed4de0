//! System tests of nodes behind real servers, under crashes, outages and abuse.

mod system {
    mod abuse;
    mod acknowledgements;
    mod backlog;
    mod compact;
    mod dead_stream;
    mod depth;
    mod dialback;
    mod direct_clients;
    mod failover;
    mod files;
    mod forged;
    mod health;
    mod host_loss;
    mod kill;
    mod multicast;
    mod openfire;
    mod outages;
    mod peer_auth;
    mod peer_limits;
    mod sendxmpp;
    mod slow_link;
    mod store_loss;
    mod three_sites;
}
