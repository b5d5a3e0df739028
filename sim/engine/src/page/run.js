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

/** `33.9 s`, `340 ms`, `12 min 5 s`: for the length of the view, or a delay. The figures of a report arrive in words. */
function lasting(span) {
  const seconds = span / SECOND;
  if (seconds < 0.001) return `${Math.round(span)}${BLANK}µs`;
  if (seconds < 1) return `${+(seconds * 1000).toPrecision(2)}${BLANK}ms`;
  if (seconds < 100) return `${+seconds.toFixed(1)}${BLANK}s`;
  const [large, small, units] = seconds < 3600 ? [60, 1, ['min', 's']] : [3600, 60, ['h', 'min']];
  const all = Math.round(seconds / small);
  const rest = all % (large / small);
  const whole = [Math.floor(all * small / large), units[0]];
  return (rest ? [...whole, rest, units[1]] : whole).join(BLANK);
}

/** How long the whole outage of a span lasts: `for 33.9s`, or `until repaired`. */
const during = span => span.outage.lasted;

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
const spans = (list, end, make) => list.map((entry, at) => ({ from: entry[0], to: list[at + 1]?.[0] ?? end, ...make(entry) }));

const hostsOf = of => of.hosts.map(states => spans(states, of.end, ([, shown]) => ({ shown })));
const hosts = hostsOf(run);

/** The outage or split brain that goes on at a time. One that stops the run has no length. */
function intervalAt(intervals, time, end) {
  const last = intervals[upTo(intervals, time, interval => interval.from) - 1];
  return last && (time < last.to || last.to === end) ? last : undefined;
}

/** Joins the parts of one outage, and those of a split brain that have the same holders. */
function joined(changes) {
  const same = (one, other) => one?.how === other.how && (other.how === 'out' ? one.outage === other.outage
    : other.how === 'twice' && one.splitBrain === other.splitBrain && `${one.all}` === `${other.all}`);
  const kept = [];
  changes.forEach(span => {
    if (same(kept.at(-1), span)) kept.at(-1).to = span.to;
    else kept.push({ ...span });
  });
  return kept;
}

// `how`: 'served', 'twice', 'out' (an outage) or 'never' (not served since it was configured).
const servicesOf = of => of.services.map(service => {
  const changes = spans(service.seen, of.end, ([at, by, others]) => {
    const all = (by === null ? others : [by, ...others]).sort((one, other) => one - other);
    const removed = service.removed.some(([from, to]) => from <= at && at < to);
    const outage = by === null ? intervalAt(service.outages, at, of.end) : undefined;
    const splitBrain = intervalAt(service.split_brains, at, of.end);
    const how = all.length > 1 ? 'twice' : by !== null ? 'served' : outage ? 'out' : 'never';
    return { by, all, how, removed, outage, splitBrain };
  });
  return { ...service, changes, seen: joined(changes) };
});
const services = servicesOf(run);

/** Makes an element; what is inside is text, never markup. */
function make(name, attributes, ...inside) {
  const made = document.createElement(name);
  Object.entries(attributes).forEach(([key, value]) => made.setAttribute(key, value));
  made.append(...inside);
  return made;
}
