//! Addresses put on and taken off, in plain calls: the daemon and the guard share them.
//!
//! `request_thread` makes the daemon's changes, and `netlink_monitor` reports everybody's as facts. `uplinks`, `link_layers`
//! and `vrfs` judge interfaces.

pub(super) mod address_settings;
pub(super) mod link_layers;
pub(crate) mod link_scope;
pub(super) mod netlink_monitor;
pub(super) mod request_thread;
pub(crate) mod uplinks;
pub(crate) mod vrfs;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use netlink_packet_route::address::{AddressAttribute, AddressFlags, AddressHeaderFlags, AddressMessage};
use nix::errno::Errno;
use nix::libc::NETLINK_ROUTE;
use nix::net::if_::if_indextoname;
use standin_core::address_options::{AddressOptions, LIFETIME};
use standin_core::host::{AddressError, Placed};
use tokio::sync::Mutex;

use self::link_scope::is_among;
use super::connections::conntrack;
use super::fence::packet_fence::FencedInterfaces;
use super::kernel_state::{Kernel, Key, is_secondary};
use super::netlink::{Change, Link, Netlink, address_message, flags, is_usable, local};

/// How often connection tracking is searched while translated connections use an address. A large table takes long.
const TRANSLATIONS_EVERY: Duration = Duration::from_secs(30);

/// Puts addresses on interfaces; how each went. An address that is there and does not answer, because it is being checked
/// for duplicates or failed that, is put on anew.
fn add(kernel: &mut Kernel, all: &[&Placed]) -> Vec<Result<(), AddressError>> {
    let messages = prepare_additions(kernel, all);
    let added = send_additions(&mut kernel.netlink, &messages);
    check_additions(messages, added, |message| replace_mute(kernel, message))
}

/// The same, without the lock while the kernel works. That is most of a large failover, and the heartbeat thread needs
/// the state meanwhile to announce the earlier addresses.
pub(super) fn add_unlocked(
    kernel: &Mutex<Kernel>,
    netlink: &mut Netlink,
    all: &[&Placed],
) -> Vec<Result<(), AddressError>> {
    let messages = prepare_additions(&mut kernel.blocking_lock(), all);
    let added = send_additions(netlink, &messages);
    check_additions(messages, added, |message| replace_mute(&mut kernel.blocking_lock(), message))
}

/// The request for an address, or why there can be none.
type Addition = Result<AddressMessage, AddressError>;

fn prepare_additions(kernel: &mut Kernel, all: &[&Placed]) -> Vec<Addition> {
    // What cannot be read is as it was.
    let _ = kernel.refresh();
    let own = if kernel.expiring { own_addresses(kernel, &BTreeSet::new()) } else { Vec::new() };
    let mut touched = BTreeSet::new();
    let mut message = |placed: &&Placed| {
        let link = kernel.state.link(&placed.interface).ok_or(AddressError::NoInterface)?;
        fence(kernel.fence.as_deref(), &mut kernel.netlink, link)?;
        let options = options(link.index, placed.address, placed.prefix, kernel.expiring, &own);
        if options.keeps_secondaries {
            touched.insert(link.index);
        }
        let mut message = address_message(link.index, placed);
        kernel.settings.apply(&mut message, options);
        message.attributes.extend(label_at(&kernel.labels, &link.name, placed.address));
        Ok(message)
    };
    let messages: Vec<_> = all.iter().map(&mut message).collect();
    touched.into_iter().for_each(promote_secondaries);
    messages
}

fn send_additions(netlink: &mut Netlink, messages: &[Addition]) -> Vec<Result<(), Errno>> {
    netlink.change_all(&messages.iter().flatten().cloned().map(Change::add).collect::<Vec<_>>())
}

/// Matches the kernel's answers with the requests. `if_present` handles an address that is there already.
fn check_additions(
    messages: Vec<Addition>,
    added: Vec<Result<(), Errno>>,
    mut if_present: impl FnMut(AddressMessage) -> Result<(), AddressError>,
) -> Vec<Result<(), AddressError>> {
    let mut added = added.into_iter();
    let result = |message: Addition| match (message?, added.next()) {
        (message, Some(Err(Errno::EEXIST))) => if_present(message),
        (_, Some(added)) => added.map_err(address_error),
        (_, None) => Err(AddressError::Other),
    };
    messages.into_iter().map(result).collect()
}

/// Puts an address on anew that is there, if it does not answer.
fn replace_mute(kernel: &mut Kernel, message: AddressMessage) -> Result<(), AddressError> {
    let address = local(&message).ok_or(AddressError::Other)?;
    let mute = kernel.state.at(message.header.index, address).find(|(_, there)| !is_usable(there));
    let (_, mute) = mute.ok_or(AddressError::Unchanged)?;
    let changes = [Change::drop(mute.clone()), Change::add(message)];
    kernel.netlink.change_all(&changes).into_iter().collect::<Result<(), _>>().map_err(address_error)
}

/// The label of an address on an interface: it has to begin with that one's name.
fn label_at(labels: &BTreeMap<IpAddr, String>, interface: &str, address: IpAddr) -> Option<AddressAttribute> {
    let label = labels.get(&address).filter(|label| label.starts_with(interface));
    label.cloned().map(AddressAttribute::Label)
}

/// Gives addresses these labels from now on. The kernel changes none: what is here with another one is put on anew.
pub(super) fn label(kernel: &mut Kernel, all: BTreeMap<IpAddr, String>) {
    let before = std::mem::replace(&mut kernel.labels, all);
    let changed = |address: &IpAddr| before.get(address) != kernel.labels.get(address);
    let changed: BTreeSet<IpAddr> =
        before.keys().chain(kernel.labels.keys()).copied().filter(changed).collect();
    if !changed.is_empty() && kernel.refresh().is_ok() {
        relabel(kernel, &changed);
    }
}

/// Undoes what other programs have changed about these addresses. A missing one is for the machine to add.
pub(super) fn restore_options(
    kernel: &mut Kernel,
    all: &[Placed],
    floating: &BTreeSet<IpAddr>,
    still: &dyn Fn() -> bool,
) {
    if kernel.refresh().is_err() {
        return;
    }
    let indices: BTreeMap<_, _> = kernel.state.links.values().map(|link| (&link.name, link.index)).collect();
    let (mut here, mut replaced) = (Vec::new(), Vec::new());
    for placed in all {
        let Some(index) = indices.get(&placed.interface) else { continue };
        let first = here.len();
        here.extend(kernel.state.at(*index, placed.address));
        if here.len() > first && here[first..].iter().all(|(key, _)| key.2 != placed.prefix) {
            replaced.push(placed);
        }
    }
    let mut changes = Vec::new();
    // Expiring addresses get their options with each renewal.
    for (&(index, address, bits, _), there) in here.into_iter().filter(|_| !kernel.expiring) {
        let wanted = options(index, address, bits, false, &[]);
        let differs = !is_permanent_with(there, kernel.settings.options(address, wanted));
        if differs && !kernel.settings.are_new {
            tracing::warn!(%address, "another program changed the lifetime or flags of an address; restoring them");
        }
        // Another program may have added it without a metric, or reset that.
        if differs || kernel.settings.missing_metric(there).is_some() {
            let mut message = there.clone();
            kernel.settings.apply(&mut message, wanted);
            changes.push(Change::renew(message));
        }
    }
    let mut what = "another program changed the prefix length of an address";
    if replaced.is_empty() {
        replaced = ahead_of_own_address(kernel, all, floating);
        what = "the host's own address has become secondary to a floating one";
    }
    let labelled: BTreeSet<_> = all
        .iter()
        .map(|placed| placed.address)
        .filter(|address| kernel.labels.contains_key(address))
        .collect();
    // Without a lease this could bring back what the guard has just removed. What fails is tried again next time.
    if !still() {
        return;
    }
    kernel.settings.are_new = false;
    // One kind of repair at a time: each outdates the state that the others have read.
    if let Some(Placed { address, .. }) = replaced.first() {
        tracing::warn!(%address, "{what}; adding it anew");
        drop(kernel, &replaced);
        if still() {
            add(kernel, &replaced);
        }
    } else if !changes.is_empty() {
        kernel.netlink.change_all(&changes);
    } else if !labelled.is_empty() {
        relabel(kernel, &labelled);
    }
}

/// The `held` addresses of a subnet whose primary address is one of them, although the host has its own there. The primary
/// one is the source of outgoing connections. All have to be added anew, or the next of them would take its place.
/// None while masqueraded connections use one of them, unless the host's own has been the primary one before: the kernel forgets
/// those when their address is deleted.
fn ahead_of_own_address<'a>(
    kernel: &mut Kernel,
    held: &'a [Placed],
    floating: &BTreeSet<IpAddr>,
) -> Vec<&'a Placed> {
    if kernel.translation_seen.is_some_and(|at| at.elapsed() < TRANSLATIONS_EVERY) {
        return Vec::new();
    }
    let of_host =
        kernel.state.addresses.iter().filter(|(key, _)| key.1.is_ipv4() && !floating.contains(&key.1));
    for (&(index, own, bits, _), message) in of_host {
        if !is_secondary(message) {
            kernel.former_primaries.insert(own);
            continue;
        }
        let Some(link) = kernel.state.links.get(&index) else { continue };
        let is_beside = |at: &&Placed| {
            (&at.interface, at.prefix) == (&link.name, bits)
                && share_network(at.address, own, bits)
                && kernel.state.at(index, at.address).next().is_some()
        };
        let beside: Vec<_> = held.iter().filter(is_beside).collect();
        if !beside.iter().any(|at| is_primary(kernel, at)) {
            continue;
        }
        let addresses = beside.iter().map(|at| at.address).collect();
        // Without promotion the host's address would go too, and its routes with it.
        if !try_to_promote_secondaries(index) {
            continue;
        }
        if kernel.former_primaries.contains(&own) || !conntrack::is_any_a_translated_source(&addresses) {
            return beside;
        }
        if kernel.translation_seen.replace(Instant::now()).is_none() {
            tracing::info!(%own, "this address stays secondary to a floating one while translated connections use that");
        }
    }
    Vec::new()
}

fn is_permanent_with(there: &AddressMessage, options: AddressOptions) -> bool {
    let wanted = (u32::MAX, if options.deprecated { 0 } else { u32::MAX });
    let differs = |attribute: &AddressAttribute| matches!(attribute, AddressAttribute::CacheInfo(it) if (it.ifa_valid, it.ifa_preferred) != wanted);
    // The kernel changes this flag only for IPv6.
    let lacks_route =
        local(there).is_some_and(|it| it.is_ipv6()) && flags(there).contains(AddressFlags::NoPrefixRoute);
    !lacks_route && !there.attributes.iter().any(differs)
}

/// Adds those of these addresses anew that have the wrong label.
fn relabel(kernel: &mut Kernel, changed: &BTreeSet<IpAddr>) {
    let anew = |(key, message): (&Key, &AddressMessage)| {
        let link = kernel.state.links.get(&key.0)?;
        let mut message = message.clone();
        let is_label = |attribute: &AddressAttribute| matches!(attribute, AddressAttribute::Label(_));
        // The kernel's own is the interface's name.
        let wanted = label_at(&kernel.labels, &link.name, key.1)
            .unwrap_or_else(|| AddressAttribute::Label(link.name.clone()));
        if message.attributes.iter().find(|one| is_label(one)) == Some(&wanted) {
            return None;
        }
        message.attributes.retain(|attribute| !is_label(attribute));
        message.attributes.push(wanted);
        make_plain(&mut message);
        Some((*key, Change::add(message)))
    };
    let here = kernel.state.addresses.iter().filter(|(key, _)| key.1.is_ipv4() && changed.contains(&key.1));
    let (keys, changes): (BTreeSet<Key>, Vec<Change>) = here.filter_map(anew).unzip();
    if !keys.is_empty() {
        drop_keys(kernel, &keys);
        let failed = kernel.netlink.change_all(&changes).into_iter().filter(Result::is_err).count();
        if failed > 0 {
            tracing::warn!("{failed} addresses could not be given their labels");
        }
    }
}

/// An interface that has just come may not have the packet fence yet. One that cannot have it gets no address until the node
/// has fallen back on the guard.
fn fence(fence: Option<&FencedInterfaces>, netlink: &mut Netlink, link: &Link) -> Result<(), AddressError> {
    fence.map_or(Ok(()), |fence| fence.admit(netlink, link)).map_err(|why| {
        tracing::warn!(
            interface = link.name,
            "no packet fence, so the address has to wait for the fallback: {why}"
        );
        AddressError::Other
    })
}

/// Has the kernel keep these addresses, where they are on an interface: for good, or for another [`LIFETIME`], if they are
/// expiring. Then it takes them off 0.75 to 2.25 s later.
pub(super) fn renew(kernel: &mut Kernel, all: &BTreeSet<IpAddr>) -> Result<(), Errno> {
    kernel.refresh()?;
    let own = own_addresses(kernel, all);
    let here =
        kernel.state.addresses.iter().filter(|((index, address, ..), _)| is_among(all, *index, *address));
    let renewed = |((index, address, bits, _), message): (&Key, &AddressMessage)| {
        let mut message = message.clone();
        kernel.settings.apply(&mut message, options(*index, *address, *bits, kernel.expiring, &own));
        Change::renew(message)
    };
    let changes: Vec<_> = here.clone().map(renewed).collect();
    let interfaces: BTreeSet<u32> = here.filter(|(key, _)| key.1.is_ipv4()).map(|(key, _)| key.0).collect();
    interfaces.into_iter().for_each(promote_secondaries);
    kernel.netlink.change_all(&changes).into_iter().collect()
}

/// An IPv6 address of the host's own: the interface, the address, its network bits.
type Own = (u32, IpAddr, u8);

/// The IPv6 addresses that stay longer than public ones do. Those that no daemon has renewed yet do, too.
fn own_addresses(kernel: &Kernel, public: &BTreeSet<IpAddr>) -> Vec<Own> {
    let stays = |attribute: &AddressAttribute| {
        let AddressAttribute::CacheInfo(lifetime) = attribute else { return false };
        lifetime.ifa_valid > LIFETIME
    };
    let own = |((index, address, bits, _), message): (&Key, &AddressMessage)| {
        let own =
            address.is_ipv6() && !is_among(public, *index, *address) && message.attributes.iter().any(stays);
        own.then_some((*index, *address, *bits))
    };
    kernel.state.addresses.iter().filter_map(own).collect()
}

/// How the kernel is to keep a public address.
fn options(index: u32, address: IpAddr, bits: u8, expires: bool, own: &[Own]) -> AddressOptions {
    let there = own.iter().filter(|(there, ..)| *there == index).map(|(_, own, bits)| (*own, *bits));
    AddressOptions::public(address, bits, expires, there)
}

/// Takes addresses off interfaces, whatever prefix they are there with; how each went. Whatever else is there stays.
pub(super) fn drop(kernel: &mut Kernel, all: &[&Placed]) -> Vec<Result<(), AddressError>> {
    if let Err(error) = kernel.refresh() {
        return vec![Err(address_error(error)); all.len()];
    }
    let keys = |placed: &&Placed| {
        let link = kernel.state.link(&placed.interface).ok_or(AddressError::NoInterface)?;
        Ok(kernel.state.at(link.index, placed.address).map(|(key, _)| *key).collect())
    };
    let keys: Vec<Result<Vec<Key>, _>> = all.iter().map(keys).collect();
    let dropped = drop_keys(kernel, &keys.iter().flatten().flatten().copied().collect());
    let result = |keys: Result<Vec<Key>, _>| {
        let keys = keys?;
        if keys.is_empty() {
            return Err(AddressError::Unchanged);
        }
        keys.iter().try_for_each(|key| dropped[key]).map_err(address_error)
    };
    keys.into_iter().map(result).collect()
}

/// Whether there may be secondaries that the kernel takes off along with an address.
pub(super) fn is_primary(kernel: &Kernel, placed: &Placed) -> bool {
    let link = kernel.state.link(&placed.interface).filter(|_| placed.address.is_ipv4());
    link.is_some_and(|link| {
        kernel.state.at(link.index, placed.address).any(|(_, there)| !is_secondary(there))
    })
}

/// Removes addresses from every interface, or [scoped](self::link_scope) ones from theirs, whatever prefix they have.
/// Returns how many could not be removed.
pub(crate) fn drop_everywhere(kernel: &mut Kernel, all: &BTreeSet<IpAddr>) -> io::Result<usize> {
    kernel.refresh()?;
    let keys = kernel.state.addresses.keys().filter(|(index, address, ..)| is_among(all, *index, *address));
    let keys = keys.copied().collect();
    Ok(drop_keys(kernel, &keys).values().filter(|result| result.is_err()).count())
}

/// Takes off what the kernel has, and tells how each went; whatever else is there stays. The kernel takes
/// only what is named as it has it, with prefix and peer.
///
/// The kernel takes a primary IPv4 address's secondaries with it, unless told otherwise. It is
/// told, where that is allowed; what went all the same is put back before this returns.
fn drop_keys(kernel: &mut Kernel, going: &BTreeSet<Key>) -> BTreeMap<Key, Result<(), Errno>> {
    let addresses = &kernel.state.addresses;
    // A primary after its secondaries: the kernel changes the routes of each that is still there.
    let going_there = |secondary| {
        let all = going.iter().filter_map(|key| Some((*key, addresses.get(key)?.clone())));
        all.filter(move |(_, message)| is_secondary(message) == secondary)
    };
    let mut changes: Vec<_> = going_there(true).collect();
    let primaries: Vec<_> = going_there(false).collect();
    // Secondaries that shall stay, on interfaces where a primary goes.
    let touched: BTreeSet<u32> =
        primaries.iter().filter(|(key, _)| key.1.is_ipv4()).map(|(key, _)| key.0).collect();
    let stays = |(key, message): &(&Key, &AddressMessage)| {
        touched.contains(&key.0) && !going.contains(key) && is_secondary(message)
    };
    let staying: Vec<_> = if touched.is_empty() {
        Vec::new()
    } else {
        addresses.iter().filter(stays).map(|(key, message)| (*key, message.clone())).collect()
    };
    staying.iter().map(|(key, _)| key.0).collect::<BTreeSet<_>>().into_iter().for_each(promote_secondaries);
    changes.extend(primaries);
    let (keys, changes): (Vec<_>, Vec<_>) =
        changes.into_iter().map(|(key, message)| (key, Change::drop(message))).unzip();
    // What is not there has gone along with a primary that we took off just now, or another program took it off.
    let gone = |result| if result == Err(Errno::EADDRNOTAVAIL) { Ok(()) } else { result };
    let results = keys.into_iter().zip(kernel.netlink.change_all(&changes).into_iter().map(gone)).collect();
    put_back(kernel, staying);
    results
}

/// Whether two addresses are in one network of so many bits.
pub(crate) fn share_network(one: IpAddr, other: IpAddr, bits: u8) -> bool {
    let bits = u32::from(bits);
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= bits,
        (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= bits,
        _ => false,
    }
}

/// All addresses of this host.
///
/// # Errors
/// If the kernel does not say.
pub(crate) fn local_addresses() -> io::Result<BTreeSet<IpAddr>> {
    Ok(Netlink::open(NETLINK_ROUTE)?.addresses()?.iter().filter_map(local).collect())
}

/// Whether this host has one of these addresses, which may be [scoped](self::link_scope).
pub(super) fn has_any(all: &BTreeSet<IpAddr>) -> io::Result<bool> {
    let is_one =
        |there: &AddressMessage| local(there).is_some_and(|it| is_among(all, there.header.index, it));
    Ok(Netlink::open(NETLINK_ROUTE)?.addresses()?.iter().any(is_one))
}

/// Whether duplicate address detection is still running for an address that `matters`.
pub(crate) fn has_tentative(matters: impl Fn(IpAddr) -> bool) -> bool {
    let is_tentative = |there: &AddressMessage| {
        !is_usable(there)
            && !flags(there).contains(AddressFlags::DadFailed)
            && local(there).is_some_and(&matters)
    };
    let all = Netlink::open(NETLINK_ROUTE).ok().and_then(|mut netlink| netlink.addresses().ok());
    all.is_some_and(|all| all.iter().any(is_tentative))
}

/// Adds again what is no longer there, as it was.
fn put_back(kernel: &mut Kernel, staying: Vec<(Key, AddressMessage)>) {
    if staying.is_empty() {
        return;
    }
    // If the kernel does not say, all are added again; those still there do not mind.
    let is_known = kernel.refresh().is_ok();
    let lost = staying.into_iter().filter(|(key, _)| !is_known || !kernel.state.addresses.contains_key(key));
    let add = |(_, mut message): (Key, AddressMessage)| {
        make_plain(&mut message);
        Change::add(message)
    };
    let changes: Vec<_> = lost.map(add).collect();
    // This fails only if the interface has gone, or another program was faster.
    let _ = kernel.netlink.change_all(&changes);
}

/// Whether an address is a secondary one is for the kernel to say anew.
fn make_plain(message: &mut AddressMessage) {
    message.header.flags.remove(AddressHeaderFlags::Secondary);
    for attribute in &mut message.attributes {
        if let AddressAttribute::Flags(flags) = attribute {
            flags.remove(AddressFlags::Secondary);
        }
    }
}

/// Has the kernel keep secondary addresses when their primary goes. That may be refused, in a
/// container for one; then they are put back.
fn promote_secondaries(index: u32) {
    try_to_promote_secondaries(index);
}

/// The same. Returns whether the kernel now does.
fn try_to_promote_secondaries(index: u32) -> bool {
    let Ok(interface) = if_indextoname(index) else { return false };
    let interface = OsStr::from_bytes(interface.as_bytes());
    let path = Path::new("/proc/sys/net/ipv4/conf").join(interface).join("promote_secondaries");
    let is_set = |path: &Path| fs::read(path).is_ok_and(|value| value.trim_ascii() != b"0");
    is_set(&path)
        || fs::write(&path, b"1").is_ok()
        || is_set(Path::new("/proc/sys/net/ipv4/conf/all/promote_secondaries"))
}

/// The kernel's word for it in ours.
fn address_error(errno: Errno) -> AddressError {
    if matches!(errno, Errno::EEXIST | Errno::EADDRNOTAVAIL) {
        AddressError::Unchanged
    } else if errno == Errno::ENODEV {
        AddressError::NoInterface
    } else {
        AddressError::Other
    }
}
