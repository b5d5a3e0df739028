//! Partitions, delay and loss between hosts, per network and direction.

use std::fmt;

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::fault::Target;
use super::ids::{HostId, Net};

/// Delay and loss of one host's port on a network; a segment meets both ends' weather.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Weather {
    /// Added to every segment.
    pub latency: Duration,
    /// Up to this much more, drawn for each segment.
    pub jitter: Duration,
    /// Segments lost, in parts of a million.
    pub loss_ppm: u32,
}

impl Weather {
    /// No delay beyond the wire's own, nothing lost.
    pub const CALM: Self = Self { latency: Duration::ZERO, jitter: Duration::ZERO, loss_ppm: 0 };

    fn plus(self, other: Self) -> Self {
        Self {
            latency: self.latency + other.latency,
            jitter: self.jitter + other.jitter,
            loss_ppm: (self.loss_ppm + other.loss_ppm).min(1_000_000),
        }
    }
}

impl fmt::Display for Weather {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { latency, jitter, loss_ppm } = self;
        if *self == Self::CALM {
            return f.write_str("calm");
        }
        write!(f, "latency {latency} jitter {jitter} loss {loss_ppm}ppm")
    }
}

/// The wire's own delay: a switch and two kernels on one site.
const WIRE: Duration = Duration(60);
/// The wire's own jitter.
const WIRE_JITTER: u64 = 120;
/// Between two sockets of one host.
pub(super) const LOOPBACK: Duration = Duration(15);

/// Both networks: cuts (counted, so that overlapping faults undo exactly) and weather.
#[derive(Clone, Debug)]
pub struct Network {
    hosts: usize,
    cuts: [Vec<u16>; 2],
    weather: [Vec<Weather>; 2],
    calm: [bool; 2],
    revision: u64,
    /// The hosts have one interface, on the public network. The private one stands for their IP packets to each other, which
    /// meet the faults of both.
    pub(super) is_shared: bool,
    pub(super) latency: Rng,
    pub(super) loss: Rng,
}

impl Network {
    /// Networks without hosts.
    #[must_use]
    pub(super) fn new(latency: Rng, loss: Rng) -> Self {
        let (cuts, weather) = Default::default();
        Self { hosts: 0, cuts, weather, calm: [true; 2], revision: 0, is_shared: false, latency, loss }
    }

    /// Makes room for one more host; call before any cut.
    pub(super) fn add_host(&mut self) {
        self.hosts += 1;
        for net in 0..2 {
            self.cuts[net] = vec![0; self.hosts * self.hosts];
            self.weather[net].push(Weather::CALM);
        }
    }

    fn cell(&self, from: HostId, to: HostId) -> usize {
        from.index() * self.hosts + to.index()
    }

    /// Whether no cut lies on the way from one host to another.
    #[must_use]
    pub fn open(&self, net: Net, from: HostId, to: HostId) -> bool {
        let is_open = |net: Net| self.cuts[net as usize][self.cell(from, to)] == 0;
        is_open(net) && (!self.is_shared || is_open(Net::Public))
    }

    /// The network whose faults apply to an IP packet for an interface on `net`.
    pub(super) const fn of_packets(&self, net: Net) -> Net {
        if self.is_shared { Net::Private } else { net }
    }

    /// The network of the interface that a fault of `net` strikes.
    pub(super) const fn of_interface(&self, net: Net) -> Net {
        if self.is_shared { Net::Public } else { net }
    }

    const fn is_calm(&self, net: Net) -> bool {
        self.calm[net as usize] && (!self.is_shared || self.calm[Net::Public as usize])
    }

    /// Grows with every change of cuts or weather.
    #[doc(hidden, alias = "internal")]
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Adds a cut in one direction, or takes one away; more mends than cuts change nothing.
    pub(super) fn set_cut(&mut self, net: Net, from: HostId, to: HostId, cut: bool) {
        self.revision += 1;
        let cell = self.cell(from, to);
        let cuts = &mut self.cuts[net as usize][cell];
        *cuts = if cut { *cuts + 1 } else { cuts.saturating_sub(1) };
    }

    /// Takes every cut away and calms the weather.
    pub(super) fn heal(&mut self) {
        self.revision += 1;
        for net in 0..2 {
            self.cuts[net].fill(0);
            self.weather[net].fill(Weather::CALM);
            self.calm[net] = true;
        }
    }

    /// Sets the weather at one host's port, or at all.
    pub(super) fn set_weather(&mut self, net: Net, who: Target, weather: Weather) {
        self.revision += 1;
        match who {
            Target::One(host) => self.weather[net as usize][host.index()] = weather,
            Target::All => self.weather[net as usize].fill(weather),
        }
        self.calm[net as usize] = self.weather[net as usize].iter().all(|held| *held == Weather::CALM);
    }

    /// The weather a segment between two hosts meets.
    #[must_use]
    pub fn weather(&self, net: Net, from: HostId, to: HostId) -> Weather {
        let on =
            |net: Net| self.weather[net as usize][from.index()].plus(self.weather[net as usize][to.index()]);
        if self.is_shared && net == Net::Private { on(net).plus(on(Net::Public)) } else { on(net) }
    }

    /// How long a segment takes; drawn anew each time.
    #[inline]
    pub(super) fn delay(&mut self, net: Option<Net>, from: HostId, to: HostId) -> Duration {
        let Some(net) = net else { return LOOPBACK };
        if self.is_calm(net) {
            return Duration(WIRE.0 + self.latency.below(WIRE_JITTER));
        }
        let weather = self.weather(net, from, to);
        WIRE + weather.latency + Duration(self.latency.below(WIRE_JITTER + weather.jitter.0))
    }

    /// How long a datagram takes, drawn from a stream of its own; none if it is lost.
    pub(super) fn datagram(&self, net: Net, from: HostId, to: HostId, rng: &mut Rng) -> Option<Duration> {
        let Weather { latency, jitter, loss_ppm } = self.weather(net, from, to);
        let delay = WIRE + latency + Duration(rng.below(WIRE_JITTER + jitter.0));
        (loss_ppm == 0 || !rng.chance(loss_ppm)).then_some(delay)
    }

    /// Whether this segment is lost; drawn anew each time, and only in bad weather.
    #[inline]
    pub(super) fn loses(&mut self, net: Option<Net>, from: HostId, to: HostId) -> bool {
        let Some(net) = net else { return false };
        if self.is_calm(net) {
            return false;
        }
        let loss = self.weather(net, from, to).loss_ppm;
        loss > 0 && self.loss.chance(loss)
    }
}
