//! `standin import` with published configurations, single statements and arbitrary text.

mod any_text;
mod configurations;
mod statements;
