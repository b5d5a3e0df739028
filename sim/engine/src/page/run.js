'use strict';
// The run, and how its times and hosts are written.

const run = JSON.parse(document.getElementById('data').textContent);
const SECOND = 1e6;

const element = id => document.getElementById(id);
const { rehearsal, recorded } = run;
const hostName = host => (rehearsal?.hosts ?? recorded)?.[host] ?? 'n' + host;
/** A text with each `n2` as the reader knows that host. */
const withHostNames = text => text.replace(/\bn(\d+)\b/g, (_, host) => hostName(host));
const hostNames = hosts => hosts.map(hostName).join(', ').replace(/, ([^,]*)$/, ' and $1');

// Numbers stay in a line with their units.
const BLANK = '\u00a0';

/** `14:03:07.250`, in UTC. Only a recorded incident has a time of day. */
function timeOfDay(time, digits) {
  const micros = run.began + Math.round(time);
  const seconds = Math.floor(micros / SECOND);
  const fraction = `${micros - seconds * SECOND}`.padStart(6, '0').slice(0, digits);
  return new Date(seconds % 86400 * 1000).toISOString().slice(11, 19) + (digits ? `.${fraction}` : '');
}

/** `1268.5 s`, with no more digits than it has or than are asked for; or the time of day. */
const moment = (time, digits = 1) => recorded ? timeOfDay(time, digits) : `${+(time / SECOND).toFixed(digits)}${BLANK}s`;
/** The same for a column: with all these digits, and without a unit. */
const timestamp = (time, digits) => recorded ? timeOfDay(time, digits) : (time / SECOND).toFixed(digits);

const number = value => value.toLocaleString('en');
const counted = (count, what) => `${number(count)} ${what}${count === 1 ? '' : 's'}`;

/** `33.9 s`, `340 ms`, `12 min 5 s`, `3 h 20 min`. */
function lasting(span) {
  if (rehearsal) {
    // Rounded up, as in its table.
    const hundredths = Math.ceil(span / (SECOND / 100));
    return `${hundredths < 1000 ? (hundredths / 100).toFixed(2) : Math.ceil(hundredths / 100)}${BLANK}s`;
  }
  const seconds = span / SECOND;
  if (seconds < 0.001) return `${Math.round(span)}${BLANK}µs`;
  if (recorded && seconds < 100) return `${Math.floor(span / 1000) / 1000}${BLANK}s`;
  if (seconds < 1) return `${+(seconds * 1000).toPrecision(2)}${BLANK}ms`;
  if (seconds < 100) return `${+seconds.toFixed(1)}${BLANK}s`;
  const [large, small, units] = seconds < 3600 ? [60, 1, ['min', 's']] : [3600, 60, ['h', 'min']];
  const all = Math.round(seconds / small);
  const rest = all % (large / small);
  const whole = [Math.floor(all * small / large), units[0]];
  return (rest ? [...whole, rest, units[1]] : whole).join(BLANK);
}

/** Whether a span ends only because a rehearsal repairs its fault. */
const untilRepaired = ({ from, to }) => rehearsal?.mended && from < rehearsal.mended && to >= rehearsal.mended;
/** `for 33.9 s`, or `until repaired`. */
const during = span => untilRepaired(span) ? 'until repaired' : `for ${lasting(span.to - span.from)}`;

/** How many entries of a list, ordered by `time`, are not after a time. */
function upTo(list, time, timeOf) {
  let [low, high] = [0, list.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeOf(list[middle]) <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

const legend = new Map(run.legend.map(entry => [entry.shown, entry]));
const meaning = shown => legend.get(shown) ?? { shown, means: shown, well: true };

/** What is so from one time to another; the last goes on to the run's end. */
const spans = (list, make) => list.map((entry, at) => ({ from: entry[0], to: list[at + 1]?.[0] ?? run.end, ...make(entry) }));

const hostsOf = of => of.hosts.map(states => spans(states, ([, shown]) => ({ shown })));
const hosts = hostsOf(run);

// `how`: 'served', 'twice', 'out' (none, after one had served it) or 'never' (none since it was configured).
// A gap or an overlap this short, as when the lead changes hands, is not shown.
const HANDOVER = SECOND / 100;
const lasts = (entry, at, list) => !list[at + 1] || list[at + 1][0] - entry[0] > HANDOVER;

/** Joins spans in which the same hosts serve something twice: which of them a client asks matters little. */
function joined(seen) {
  const same = (one, other) => one?.how === 'twice' && other.how === 'twice' && `${one.all}` === `${other.all}`;
  // The instant between adding an address and announcing it belongs to the outage before it.
  const ends = (one, other) => one?.how === 'out' && other.how === 'out' && other.all.length && other.to - other.from <= HANDOVER;
  const kept = [];
  seen.forEach(span => {
    const last = kept[kept.length - 1];
    if (same(last, span) || ends(last, span)) last.to = span.to;
    else kept.push(span);
  });
  return kept;
}

const servicesOf = of => of.services.map(service => {
  let known = false;
  const changes = service.for_clients ? service.seen : service.seen.filter(lasts);
  const seen = spans(changes, ([at, by, others]) => {
    const all = (by === null ? others : [by, ...others]).sort((one, other) => one - other);
    const removed = service.removed.some(([from, to]) => from <= at && at < to);
    known = by !== null || (known && !removed);
    const how = all.length > 1 ? 'twice' : by !== null ? 'served' : known ? 'out' : 'never';
    return { by, all, how, removed };
  });
  return { ...service, seen: joined(seen) };
});
const services = servicesOf(run);

/** Makes an element; what is inside is text, never markup. */
function make(name, attributes, ...inside) {
  const made = document.createElement(name);
  Object.entries(attributes).forEach(([key, value]) => made.setAttribute(key, value));
  made.append(...inside);
  return made;
}
