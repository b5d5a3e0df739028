//! `standin --host DESTINATION`: runs the `standin` of a node through ssh and sudo.
//!
//! | module | job |
//! |---|---|
//! | `destination`, `ssh`, `login` | logging in and becoming root, also for `apply` and `drill` |
//! | `arguments`, `forward`, `call` | an ordinary command on the operator's machine |
//! | `caller` | the same command on the node |
//! | `protocol`, `draft` | what the two exchange |

mod arguments;
mod call;
pub(super) mod caller;
mod destination;
mod draft;
mod forward;
mod login;
mod protocol;
mod ssh;

pub(crate) use self::arguments::{daemon_flags, own_arguments};
pub(crate) use self::call::Call;
pub(crate) use self::destination::{Destination, refuse_virtual_ip};
pub(crate) use self::draft::Draft;
pub(crate) use self::forward::{Effect, forward, has_terminal};
pub(crate) use self::login::{Login, LoginError, Program, SILENCE_MAX};
