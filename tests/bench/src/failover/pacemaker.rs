//! Pacemaker with one address, without fencing or with a device that cuts the power at once.

use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Error, Network, Observer, Options, Program, Testbed};

use super::situations::{CUT, FORM, Figure, HEALED, Row, Situation, add_run, phase, worst_outage};

/// The title of each configuration, and whether it has fencing. None if Pacemaker is not installed.
pub(super) fn configurations() -> &'static [(&'static str, bool)] {
    let files =
        ["/usr/sbin/pacemakerd", "/usr/sbin/crm_resource", "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"];
    if files.iter().all(|file| Path::new(file).exists()) {
        return &[("Pacemaker", false), ("Pacemaker, fencing", true)];
    }
    eprintln!("Pacemaker is left out: install `pacemaker`, `pacemaker-cli-utils` and `resource-agents`");
    &[]
}

/// Adds the figures of these runs to `rows`. Each gets a new cluster, because a fenced host stays off.
pub(super) fn measure(
    runs: impl IntoIterator<Item = Situation>,
    name: &str,
    hosts: usize,
    fencing: bool,
    rows: &mut Vec<Row>,
) -> Result<(), Error> {
    // IPaddr2 does not watch the link: that takes another resource, with timers of the user's choice.
    for situation in runs.into_iter().filter(|situation| *situation != Situation::Cable) {
        add_run(rows, name, situation, Cluster::start(name, hosts, fencing)?.run(situation)?);
    }
    Ok(())
}

struct Cluster {
    client: Client,
    bed: Testbed,
}

impl Cluster {
    fn start(name: &str, hosts: usize, fencing: bool) -> Result<Self, Error> {
        // The testbed's own daemon is never started.
        let bed = Testbed::up(name, &Options { public: 1, ..Options::new(hosts, &Program::Ctdbd) })?;
        let nodes: Vec<_> = (0..hosts).map(|host| Network::Private.address(host)).collect();
        let arguments = format!("set -- {fencing} {} {}\n", bed.addresses()[0], nodes.join(" "));
        let cluster = Self { client: Client::start(&bed)?, bed };
        for host in 0..hosts {
            cluster.shell(host, &[&arguments, include_str!("pacemaker.sh")].concat())?;
        }
        cluster.client.wait(Instant::now(), FORM, |all| all[0].1.is_some())?;
        Ok(cluster)
    }

    fn run(mut self, situation: Situation) -> Result<Vec<(Figure, f64)>, Error> {
        // As with the other programs, the fault does not hit the leader.
        let holder = usize::from(self.shell(0, "crmadmin --dc_lookup --quiet 2>&1")?.trim() == "n0");
        let prefer = format!(r#"<rsc_location id="home" rsc="vip" node="n{holder}" score="100"/>"#);
        self.shell(
            0,
            &format!("cibadmin -C -o constraints -X '{prefer}' && timeout 60 crm_resource --wait"),
        )?;
        self.client.wait(Instant::now(), FORM, |all| all[0].1 == Some(holder))?;
        let (address, observer) = (self.bed.addresses()[0], Observer::allowing_split_brain(&self.bed)?);
        sleep(Duration::from_secs(2) + phase());

        let start = Instant::now();
        if situation == Situation::Part {
            self.bed.partition(Network::Private, &[&[], &[holder]])?;
            let outage = self.watch(start, CUT, |_| false)?;
            let healed = Instant::now();
            self.bed.heal(Network::Private)?;
            let back = self.watch(healed, HEALED, |_| false)?;
            let twice = observer.twice_for(address, start, Instant::now()).as_secs_f64();
            return Ok(vec![(Figure::Outage, outage), (Figure::Twice, twice), (Figure::Back, back)]);
        } else if situation == Situation::Power {
            self.bed.power_off(holder)?;
        } else {
            // The host has its own PID namespace.
            self.shell(holder, "pkill -x pacemakerd")?;
        }
        let has_moved = |client: &Client| client.answers(address).is_some_and(|host| host != holder);
        let outage = self.watch(start, FORM, has_moved)?;
        Ok(vec![(Figure::Outage, if start.elapsed() < FORM { outage } else { f64::INFINITY })])
    }

    /// Acts as the fencing device, one request at a time, and returns the downtime since `start`.
    fn watch(
        &mut self,
        start: Instant,
        limit: Duration,
        is_done: impl Fn(&Client) -> bool,
    ) -> Result<f64, Error> {
        while start.elapsed() < limit && !is_done(&self.client) {
            for host in 0..self.bed.len() {
                let Ok(request) = self.bed.root(host).map(|root| root.join("run/fence")) else { continue };
                if let Ok(target) = fs::read_to_string(&request).unwrap_or_default().trim().parse() {
                    self.bed.power_off(target)?;
                    // It is gone already if the host has fenced itself.
                    let _ = fs::remove_file(request);
                }
            }
            sleep(Duration::from_millis(20));
        }
        Ok(worst_outage(&self.client, self.bed.addresses(), start, Instant::now()))
    }

    fn shell(&self, host: usize, script: &str) -> Result<String, Error> {
        let output = self.bed.shell(host, script)?;
        if output.ok() {
            return Ok(output.out);
        }
        Err(Error::new(format!("Pacemaker on host {host}: {}{}", output.out, output.err)))
    }
}
