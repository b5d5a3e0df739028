
// The timelines. All their times are the daemon's, so the browser's clock may be wrong.

/** @typedef {{from: number, to: number}} Period */
/** @typedef {Period & {kind: "served" | "earlier" | "down" | "planned", host: ?Host, at_most: boolean}} Span */

const TICK_STEPS = [
  ...[10, 30].map((count) => count * SECOND),
  ...[1, 2, 5, 15, 30].map((count) => count * MINUTE),
  ...[1, 3, 6, 12].map((count) => count * HOUR),
  ...[1, 2, 7, 30, 90, 365].map((count) => count * DAY),
];
const TICKS_MAX = 5;

/**
 * @param {number} time
 * @param {Period} period
 */
const percent = (time, period) => (100 * (time - period.from)) / (period.to - period.from);

/** @param {Period} period */
function axis(period) {
  const step = TICK_STEPS.find((step) => (period.to - period.from) / step <= TICKS_MAX) ?? period.to - period.from;
  const [start, end] = step < MINUTE ? [11, 19] : step < DAY ? [11, 16] : [5, 10];
  const ticks = [];
  for (let time = Math.ceil(period.from / step) * step; percent(time, period) < 84; time += step) {
    const tick = element("span", "", dateAndTime(time).slice(start, end));
    tick.style.left = `${percent(time, period)}%`;
    if (percent(time, period) > 6) ticks.push(tick);
  }
  return element("div", "axis", ticks, element("span", "", "now"));
}

/**
 * The parts of the spans that lie in a period.
 * @param {Span[]} spans
 * @param {Period} period
 * @returns {Span[]}
 */
function within(spans, period) {
  const cut = (span) => ({ ...span, from: Math.max(span.from, period.from), to: Math.min(span.to, period.to) });
  return spans.map(cut).filter((span) => span.from <= span.to);
}

/**
 * @param {Span} span
 * @param {number} now
 */
function describeSpan(span, now) {
  const from = moment(span.from, now);
  if (!span.host) {
    return `${span.kind === "planned" ? "planned move" : "down"} at ${from} for ${downtime(span.to - span.from, span.at_most)}`;
  }
  const served = `${span.host.name} from ${from} to ${span.to === now ? "now" : moment(span.to, now)}`;
  return span.kind === "earlier" ? `${served}, as recorded before a restart of this daemon` : served;
}

/**
 * The hatched background shows wherever no span is: that time is unknown.
 * @param {Span[]} spans
 * @param {Period} period
 */
function timeline(spans, period) {
  const bars = spans.map((span) => {
    const width = percent(span.to, period) - percent(span.from, period);
    const bar = element("span", span.kind, span.host && width > 2.2 * span.host.name.length && span.host.name);
    bar.title = describeSpan(span, period.to);
    bar.style.left = `${percent(span.from, period)}%`;
    bar.style.width = `${width}%`;
    return span.host ? inColourOf(bar, span.host) : bar;
  });
  const line = element("div", "timeline", bars);
  line.setAttribute("role", "img");
  line.setAttribute("aria-label", [...bars.slice(-10).map((bar) => bar.title), "other times are unknown"].join("; "));
  return line;
}

/** @param {Span[]} spans */
function totalDowntime(spans) {
  const down = spans.filter((span) => !span.host);
  if (down.length === 0) return spans.length > 0 ? "none seen" : "unknown";
  return downtime(down.reduce((sum, span) => sum + span.to - span.from, 0), down.some((span) => span.at_most));
}
