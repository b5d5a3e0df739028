//! What this process has used, as its kernel counts.

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeVal;
use standin_core::host::Spent;
use standin_core::time::Duration;

/// Nothing where the kernel does not tell.
pub(super) fn spent() -> Option<Spent> {
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
    let time = |spent: TimeVal| {
        Duration((spent.tv_sec() as u64).saturating_mul(1_000_000).saturating_add(spent.tv_usec() as u64))
    };
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = |text: &str| text.trim().strip_suffix("kB")?.trim().parse::<u64>().ok();
    let memory = status.lines().find_map(|line| kib(line.strip_prefix("VmRSS:")?))? * 1_024;
    let memory_most = (usage.max_rss() as u64).saturating_mul(1_024).max(memory);
    Some(Spent { memory, memory_most, user: time(usage.user_time()), system: time(usage.system_time()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_usage_is_read_from_the_kernel() {
        let spent = spent().unwrap();
        assert!(spent.memory > 100_000 && spent.memory <= spent.memory_most, "{spent:?}");
    }
}
