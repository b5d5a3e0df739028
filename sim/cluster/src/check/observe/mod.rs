//! What has happened in a run, as seen from outside the daemons. Nothing here judges, or uses a rule.

pub(super) mod assumptions;
pub(super) mod calm;
pub(super) mod client_link;
pub(super) mod drills;
pub(super) mod eligibility;
pub(super) mod faults;
pub(super) mod founding;
pub(super) mod host_set;
pub(super) mod lists;
pub(super) mod membership;
pub(super) mod never_passed;
pub(super) mod observer;
pub(super) mod paths;
pub(super) mod pauses;
pub(super) mod pins;
pub(super) mod protection;
pub(super) mod reach;
pub(super) mod requests;
pub(super) mod reunion;
pub(super) mod timeline;
pub(super) mod times;
pub(super) mod wire;
