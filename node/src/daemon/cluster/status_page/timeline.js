
// The timelines. All their times are the daemon's, so the browser's clock may be wrong.

/** @typedef {{from: number, to: number}} Period */
/** @typedef {Period & {kind: "served" | "down" | "planned" | "unknown" | "omitted", host?: Host, downtime?: Figure}} Span */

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
  const period = `from ${from} to ${span.to === now ? "now" : moment(span.to, now)}`;
  switch (span.kind) {
    case "served":
      return `${span.host.name} ${period}`;
    case "unknown":
      return `unknown ${period}`;
    case "omitted":
      return `not drawn ${period}, but counted in the downtime: see standin why`;
    default:
      return `${span.kind === "planned" ? "planned move" : "down"} at ${from}, downtime ${downtime(span.downtime)}`;
  }
}

/**
 * The hatched background shows wherever no span is: that time is unknown.
 * @param {Span[]} spans
 * @param {Period} period
 * @param {?string} drawnFor The address whose times these are, if those of others in its row differ.
 */
function timeline(spans, period, drawnFor) {
  const bars = spans.map((span) => {
    const width = percent(span.to, period) - percent(span.from, period);
    const label = span.kind === "omitted" ? "not drawn" : span.host?.name;
    const bar = element("span", span.kind, label && width > 2.2 * label.length && label);
    bar.title = (drawnFor ? `${drawnFor}: ` : "") + describeSpan(span, period.to);
    bar.style.left = `${percent(span.from, period)}%`;
    bar.style.width = `${width}%`;
    return span.host ? inColourOf(bar, span.host) : bar;
  });
  const line = element("div", "timeline", bars);
  line.setAttribute("role", "img");
  line.setAttribute("aria-label", bars.slice(-10).map((bar) => bar.title).join("; ") || "unknown");
  return line;
}
