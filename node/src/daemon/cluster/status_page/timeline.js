
// The timelines. All their times are the daemon's, so the browser's clock may be wrong.

/** @typedef {{from: number, to: number}} Period */
/** @typedef {Period & {kind: "served" | "down" | "planned" | "unknown" | "omitted", host?: Host, downtime?: Figure}} Span */

const TICK_STEPS = [
  ...[10, 30].map((count) => count * SECOND),
  ...[1, 2, 5, 15, 30].map((count) => count * MINUTE),
  ...[1, 3, 6, 12].map((count) => count * HOUR),
  ...[1, 2, 7, 30, 90, 365].map((count) => count * DAY),
];

/**
 * @param {number} time
 * @param {Period} period
 */
const percent = (time, period) => (100 * (time - period.from)) / (period.to - period.from);

/** @param {Period} period */
function axis(period) {
  // How many labels fit, and up to which percentage they stay clear of "now".
  const [ticksMax, percentMax] = innerWidth < 1200 ? [3, 74] : [5, 84];
  const step = TICK_STEPS.find((step) => (period.to - period.from) / step <= ticksMax) ?? period.to - period.from;
  const [start, end] = step < MINUTE ? [11, 19] : step < DAY ? [11, 16] : [5, 10];
  const ticks = [];
  for (let time = Math.ceil(period.from / step) * step; percent(time, period) < percentMax; time += step) {
    const tick = element("span", "", dateAndTime(time).slice(start, end));
    tick.style.left = `${percent(time, period)}%`;
    if (percent(time, period) > 6) ticks.push(tick);
  }
  return element("div", "axis", ticks, element("span", "", "now"));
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
      return `not drawn ${period}, but counted in the downtime: choose the address to read it`;
    default:
      return `${span.kind === "planned" ? "planned move" : "down"} at ${from}, downtime ${downtime(span.downtime)}${span.to === now ? " so far" : ""}`;
  }
}

/**
 * The hatched background shows wherever no span is: that time is unknown.
 * @param {Span[]} spans
 * @param {Period} period
 * @param {?string} drawnFor The address whose times these are, if those of others in its row differ.
 */
function timeline(spans, period, drawnFor) {
  const bars = spans.filter((span) => span.to >= period.from && span.from <= period.to).map((span) => {
    const left = Math.max(0, percent(span.from, period));
    const width = Math.min(100, percent(span.to, period)) - left;
    const label = span.kind === "omitted" ? "not drawn" : span.host?.name;
    const bar = element("span", span.kind, label && width > 2.2 * label.length && label);
    bar.title = (drawnFor ? `${drawnFor}: ` : "") + describeSpan(span, period.to);
    bar.style.left = `${left}%`;
    bar.style.width = `${width}%`;
    return span.host ? inColourOf(bar, span.host) : bar;
  });
  const line = element("div", "timeline", bars);
  line.setAttribute("role", "img");
  line.setAttribute("aria-label", bars.slice(-10).map((bar) => bar.title).join("; ") || "unknown");
  return line;
}
