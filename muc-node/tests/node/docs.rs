//! Checks the length, links, manifests and commands in the repository's Markdown files.

mod commands;
mod length;
mod links;
mod manifests;
pub mod markdown;
mod system;
