//! TOML reading and the wording of its errors, shared by `standin.toml` and the witness's configuration file.

pub(crate) mod toml_options;
pub(crate) mod toml_value;
pub(crate) mod words;
