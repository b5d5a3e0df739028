//! Gives up capabilities and system calls, in all threads and for good. SECURITY.md says what that is worth.

use std::collections::BTreeMap;
use std::error::Error;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{env, fs, thread};

use caps::CapSet;
use caps::Capability::{self, *};
use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, c_ulong};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork, geteuid, getpid};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};

use super::instance;

/// For addresses and routes, ports below 1024, real-time scheduling and locked memory.
const COMMON: [Capability; 4] = [CAP_NET_ADMIN, CAP_NET_BIND_SERVICE, CAP_SYS_NICE, CAP_IPC_LOCK];

/// These execute programs, control other processes, change namespaces or mounts, or bypass the filter.
const DENIED: [c_long; 19] = [
    libc::SYS_execve,
    libc::SYS_execveat,
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_pidfd_getfd,
    libc::SYS_perf_event_open,
    libc::SYS_unshare,
    libc::SYS_setns,
    libc::SYS_mount,
    libc::SYS_umount2,
    libc::SYS_pivot_root,
    libc::SYS_fsopen,
    libc::SYS_fspick,
    libc::SYS_open_tree,
    libc::SYS_move_mount,
    libc::SYS_mount_setattr,
    libc::SYS_open_by_handle_at,
    libc::SYS_io_uring_setup,
];
const BPF_PROG_LOAD: u64 = 5;

/// The capabilities that each thread keeps, a bit each.
static KEPT: AtomicU64 = AtomicU64::new(0);

/// Keeps this process's memory out of core dumps. Programs that it starts do not inherit that.
pub(crate) fn forbid_core_dumps() {
    if nix::sys::prctl::set_dumpable(false).is_err() {
        let _ = fs::write("/proc/self/coredump_filter", "0");
    }
}

/// Confines the daemon. Returns what the system has refused, a line each.
pub(crate) fn confine_daemon(has_packet_fence: bool) -> Vec<String> {
    // For announcements, `status-group`, and the files of checks. A reload may need them at any time.
    let mut kept = vec![CAP_NET_RAW, CAP_CHOWN, held_or(CAP_DAC_READ_SEARCH, CAP_DAC_OVERRIDE)];
    kept.extend(has_packet_fence.then(|| held_or(CAP_BPF, CAP_SYS_ADMIN)));
    let notify = env::var_os("NOTIFY_SOCKET").unwrap_or_default();
    let written = [instance::run_directory(), instance::state_directory(), notify.as_ref()];
    if written.into_iter().any(|path| has_foreign_files(path, 2)) {
        kept.extend([CAP_DAC_OVERRIDE, CAP_FOWNER]);
    }
    // Checks must see the processes of all users.
    let hides = |mount: &str| mount.contains(" /proc proc ") && mount.contains("hidepid=");
    if fs::read("/proc/self/mounts").is_ok_and(|all| String::from_utf8_lossy(&all).lines().any(hides)) {
        kept.push(CAP_SYS_PTRACE);
    }
    confine(&kept)
}

/// Confines the guard. What the system refuses, the daemon reports for both.
pub(crate) fn confine_guard() {
    confine(&[held_or(CAP_BPF, CAP_SYS_ADMIN)]);
}

/// An old kernel or a container may offer only the broader capability.
fn held_or(narrow: Capability, broad: Capability) -> Capability {
    if caps::has_cap(None, CapSet::Effective, narrow).unwrap_or(false) { narrow } else { broad }
}

/// Whether this user needs a capability to change a file, or one that is up to `depth` levels below it.
fn has_foreign_files(path: &Path, depth: u8) -> bool {
    fs::metadata(path).is_ok_and(|it| it.uid() != geteuid().as_raw() || it.mode() & 0o200 == 0)
        || depth > 0
            && fs::read_dir(path)
                .into_iter()
                .flatten()
                .flatten()
                .any(|it| has_foreign_files(&it.path(), depth - 1))
}

fn confine(kept: &[Capability]) -> Vec<String> {
    let capabilities =
        drop_capabilities(kept).err().map(|error| format!("cannot drop capabilities: {error}"));
    let calls = deny_system_calls().err().map(|error| {
        format!("the daemon and its guard can still execute programs: {error} (expected a kernel and a service that allow seccomp filters)")
    });
    capabilities.into_iter().chain(calls).collect()
}

/// A thread can change only its own capabilities, so the others get a signal until the kernel shows that all have.
fn drop_capabilities(kept: &[Capability]) -> Result<(), Box<dyn Error>> {
    extern "C" fn on_signal(_: c_int) {
        let before = Errno::last_raw();
        let _ = drop_in_this_thread();
        Errno::set_raw(before);
    }
    let held = caps::read(None, CapSet::Permitted)?;
    let kept =
        COMMON.iter().chain(kept).filter(|one| held.contains(one)).fold(0, |all, one| all | one.bitmask());
    KEPT.store(kept, Ordering::SeqCst);
    drop_in_this_thread()?;
    let action = SigAction::new(SigHandler::Handler(on_signal), SaFlags::SA_RESTART, SigSet::empty());
    // SAFETY: the handler only makes system calls.
    unsafe { sigaction(Signal::SIGURG, &action)? };
    for _ in 0..2_000 {
        let left: Vec<_> = fs::read_dir("/proc/self/task")?
            .flatten()
            .filter_map(|task| thread_with_more(&task.path(), kept))
            .collect();
        if left.is_empty() {
            return Ok(());
        }
        for thread in left {
            // SAFETY: it takes only numbers.
            unsafe { libc::syscall(libc::SYS_tgkill, getpid().as_raw(), thread, libc::SIGURG) };
        }
        thread::sleep(Duration::from_millis(1));
    }
    Err("a thread does not respond to SIGURG".into())
}

/// The number of a thread, if it has other capabilities than these.
fn thread_with_more(task: &Path, kept: u64) -> Option<c_int> {
    let status = fs::read_to_string(task.join("status")).ok()?;
    let field =
        |name: &str| status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().last();
    let held = u64::from_str_radix(field("CapPrm:")?, 16).ok()?;
    field("NSpid:").or_else(|| field("Pid:"))?.parse().ok().filter(|_| held != kept)
}

/// Safe in a signal handler, unlike the functions of `caps`, which allocate.
fn drop_in_this_thread() -> nix::Result<()> {
    const VERSION_3: u32 = 0x2008_0522;
    let kept = KEPT.load(Ordering::SeqCst);
    let _ = nix::sys::prctl::set_no_new_privs();
    // Effective, permitted and inheritable. Emptying the last also empties the ambient set.
    let (mut header, sets) = ([VERSION_3, 0], [kept as u32, (kept >> 32) as u32].map(|half| [half, half, 0]));
    // SAFETY: the calls take numbers, and two structures with the kernel's layout.
    unsafe {
        // Refused without `CAP_SETPCAP`, but with `no_new_privs` the bounding set grants nothing.
        (0..64_u8)
            .filter(|bit| kept >> bit & 1 == 0)
            .for_each(|bit| _ = libc::prctl(libc::PR_CAPBSET_DROP, c_ulong::from(bit), 0, 0, 0));
        Errno::result(libc::syscall(libc::SYS_capset, header.as_mut_ptr(), sets.as_ptr())).map(drop)
    }
}

fn deny_system_calls() -> Result<(), Box<dyn Error>> {
    /// Marks the calls of the x32 ABI, which a filter cannot tell from x86-64 by their architecture.
    const X32: i64 = 1 << 30;
    probe_seccomp()?;
    let first_argument =
        |test, value| SeccompRule::new(vec![SeccompCondition::new(0, SeccompCmpArgLen::Dword, test, value)?]);
    // A new user namespace comes with all capabilities.
    let new_user = libc::CLONE_NEWUSER as u64;
    let mut denied = Vec::from(DENIED.map(|call| (call, Vec::new())));
    denied.push((libc::SYS_clone, vec![first_argument(SeccompCmpOp::MaskedEq(new_user), new_user)?]));
    denied.push((libc::SYS_bpf, vec![first_argument(SeccompCmpOp::Eq, BPF_PROG_LOAD)?]));
    // x32 has its own numbers for the first five.
    denied.extend(
        [520, 545, 521, 539, 540]
            .into_iter()
            .filter(|_| cfg!(target_arch = "x86_64"))
            .map(|call| (call, Vec::new())),
    );
    // A filter cannot read the flags of `clone3`. After this error the C library uses `clone`.
    for (calls, errno) in [(denied, Errno::EPERM), (vec![(libc::SYS_clone3, Vec::new())], Errno::ENOSYS)] {
        let rules: BTreeMap<i64, _> = calls
            .into_iter()
            .flat_map(|(call, rules)| [0, X32].map(|abi| (i64::from(call as i32) | abi, rules.clone())))
            .collect();
        let filter = SeccompFilter::new(
            rules,
            SeccompAction::Allow,
            SeccompAction::Errno(errno as u32),
            env::consts::ARCH.try_into()?,
        )?;
        seccompiler::apply_filter_all_threads(&BpfProgram::try_from(filter)?)?;
    }
    Ok(())
}

/// An inherited filter, such as systemd's `SystemCallFilter`, may kill the caller of `seccomp`. A child tries it first.
fn probe_seccomp() -> Result<(), Box<dyn Error>> {
    // SAFETY: it takes only a number.
    if unsafe { libc::prctl(libc::PR_GET_SECCOMP) } <= 0 {
        return Ok(());
    }
    // SAFETY: the child makes only system calls, and never returns.
    let ForkResult::Parent { child } = (unsafe { fork() })? else {
        let _ = nix::sys::prctl::set_dumpable(false);
        // SAFETY: the kernel refuses the null pointer, and `_exit` runs no handlers of the parent.
        unsafe {
            libc::syscall(
                libc::SYS_seccomp,
                libc::SECCOMP_SET_MODE_FILTER,
                libc::SECCOMP_FILTER_FLAG_TSYNC,
                0_usize,
            );
            libc::_exit(0)
        }
    };
    loop {
        match waitpid(child, None) {
            Err(Errno::EINTR) => {}
            Ok(WaitStatus::Signaled(_, signal, _)) => {
                return Err(format!("a system call filter answers `seccomp` with {signal}").into());
            }
            other => return Ok(other.map(drop)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Confinement cannot be undone, so a test runs again in a process of its own. True in that process.
    fn is_own_process(test: &str) -> bool {
        if env::var_os("CONFINE").is_some() {
            return true;
        }
        let output =
            Command::new(env::current_exe().unwrap()).arg(test).env("CONFINE", "1").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
        false
    }

    #[test]
    fn an_inherited_filter_that_kills_causes_only_a_warning() {
        if !is_own_process("an_inherited_filter_that_kills") {
            return;
        }
        let rules = [(i64::from(libc::SYS_seccomp as i32), Vec::new())].into();
        let architecture = env::consts::ARCH.try_into().unwrap();
        let filter =
            SeccompFilter::new(rules, SeccompAction::Allow, SeccompAction::KillProcess, architecture);
        seccompiler::apply_filter(&BpfProgram::try_from(filter.unwrap()).unwrap()).unwrap();
        let warnings = confine(&[]);
        assert!(matches!(&warnings[..], [only] if only.contains("`seccomp` with SIGSYS")), "{warnings:?}");
    }

    #[test]
    fn an_older_thread_cannot_execute_programs_either() {
        if !is_own_process("an_older_thread_cannot_execute") {
            return;
        }
        let (go, wait) = std::sync::mpsc::channel();
        let older = thread::spawn(move || wait.recv().map(|()| Command::new("/bin/true").status()));
        assert_eq!(confine(&[]), [""; 0]);
        go.send(()).unwrap();
        assert_eq!(older.join().unwrap().unwrap().unwrap_err().raw_os_error(), Some(libc::EPERM));
    }
}
