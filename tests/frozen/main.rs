//! Programs and files from earlier releases still work.

mod adapters;
mod files;
mod library;
mod run;
