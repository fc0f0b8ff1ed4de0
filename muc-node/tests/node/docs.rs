//! Checks the length, links, manifests, commands and mentions of releases in the repository's Markdown files.

mod commands;
mod length;
mod links;
mod manifests;
pub mod markdown;
mod releases;
mod system;
