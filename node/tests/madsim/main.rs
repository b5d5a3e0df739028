//! The driver, its links and its timers under madsim: three CTDB machines and then three cluster machines (`leases`), in
//! virtual time. `cargo xtask madsim` builds and runs this; without `--cfg madsim` it is empty.

#[cfg(madsim)]
mod campaign;
#[cfg(madsim)]
mod cluster;
#[cfg(madsim)]
mod fault_sequence;
#[cfg(madsim)]
mod in_memory_host;
#[cfg(madsim)]
mod leases;

fn main() {
    #[cfg(madsim)]
    campaign::main();
}
