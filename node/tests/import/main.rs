//! `standin import`: what comes of configurations of the shapes that people publish, of mistakes, and of any text.

mod any_text;
#[path = "../common/mod.rs"]
mod common;
mod configurations;
mod differential;
mod live;
mod mistakes;
mod statements;
