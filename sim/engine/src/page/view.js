// Which time is shown: told by the page's address, so that it can be sent to others and gone back from.

const view = { from: 0, to: run.end };
const SHORTEST = SECOND / 1000;
const shown = [];
let awaited = 0;
let settled = 0;

/** Calls `paint` whenever another time is to be seen. */
const whenShown = paint => shown.push(paint);

function repaint() {
  if (!awaited) {
    awaited = requestAnimationFrame(() => {
      awaited = 0;
      shown.forEach(paint => paint());
    });
  }
}

const link = (from, to) => `#t=${+(from / SECOND).toFixed(6)}s..${+(to / SECOND).toFixed(6)}s`;

/** A link to a time with a little around it. */
const linkAround = (from, to) => {
  const margin = Math.max((to - from) * 0.25, 2 * SECOND);
  return link(Math.max(0, Math.floor(from - margin)), Math.min(run.end, Math.ceil(to + margin)));
};

function show(from, to, addressed = false) {
  const span = Math.min(Math.max(to - from, SHORTEST), run.end);
  view.from = Math.min(Math.max(from, 0), run.end - span);
  view.to = view.from + span;
  repaint();
  clearTimeout(settled);
  if (addressed) return;
  // One step back for each movement, not for each of its frames.
  settled = setTimeout(() => {
    const here = link(view.from, view.to);
    if (location.hash !== here) location.hash = here;
  }, 300);
}

/** Shows what the page's address asks for, else what matters most. */
function showAddressed() {
  const asked = /^#t=([\d.]+)s(?:\.\.([\d.]+)s)?$/.exec(decodeURIComponent(location.hash));
  if (!asked) return show(...run.focus, true);
  const from = asked[1] * SECOND;
  const to = asked[2] * SECOND;
  if (to > from) show(from, to, true);
  else show(from - 5 * SECOND, from + 5 * SECOND, true);
}

/** Zooms by a factor; what is at `share` of the width stays there. */
function zoom(factor, share = 0.5) {
  const span = view.to - view.from;
  const wanted = Math.min(Math.max(span * factor, SHORTEST), run.end);
  const from = view.from + (span - wanted) * share;
  show(from, from + wanted);
}

function pan(share) {
  const by = (view.to - view.from) * share;
  show(view.from + by, view.to + by);
}

const actions = {
  worst: () => show(...run.focus),
  all: () => show(0, run.end),
  in: () => zoom(1 / 2),
  out: () => zoom(2),
};

addEventListener('hashchange', () => {
  if (location.hash !== link(view.from, view.to)) showAddressed();
});
