//! `standin import` with published configurations, single statements and arbitrary text.

mod any_text;
mod command;
mod configurations;
mod election;
mod statements;
mod stopping_scripts;
mod things_to_do;
