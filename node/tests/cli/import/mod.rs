//! `standin import` with published configurations, single statements and arbitrary text.

mod any_text;
mod command;
mod configurations;
mod election;
mod statements;
mod stopping_scripts;
mod things_to_do;

/// All that the command prints to standard error if there is nothing to report.
const ALL_CLEAR: &str = "The daemon needs a key before it starts. Run `standin key` on one host and copy /etc/standin/key to \
                         the others, or let `standin apply --no-start` do both.\n\
                         The new file behaves the same as keepalived.\n";
