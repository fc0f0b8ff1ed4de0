//! Tests of the HTTP listener and of `muc-node dev`. Those in `system` use Chromium, an OpenID provider, PostgreSQL and
//! Alertmanager.

mod account_links;
mod account_page;
mod admin_pages;
mod alerts;
pub mod client;
mod company_login;
mod dev;
mod extensions;
mod files;
mod guest_links;
mod listener;
mod logins;
mod push_services;
mod readiness;
mod room_api;
mod site;
mod subscriptions;
pub mod urgent_push;
mod webhooks;

mod system {
    mod alertmanager;
    mod chat;
    mod company_login;
    mod harness;
    mod manual;
    mod push_services;
    mod quick_start;
    mod store_outage;
    mod uploads;
}
