// Which time the timeline shows.

const view = { from: 0, to: run.end };
const SHORTEST = SECOND / 1000;
const shown = [];
let awaited = 0;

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

const isInView = time => view.from <= time && time <= view.to;

/** Shows a time, as far as the run has it. */
function setView(from, to) {
  const span = Math.min(Math.max(Math.round(to - from), SHORTEST), run.end);
  view.from = Math.min(Math.max(Math.round(from), 0), run.end - span);
  view.to = view.from + span;
  repaint();
}

/** Moves the timeline for the reader. The messages and the URL follow. */
function show(from, to) {
  setView(from, to);
  viewMoved();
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
  worst: () => {
    Object.assign(place, NO_MOMENT);
    show(...run.focus);
  },
  all: () => show(0, run.end),
  in: () => zoom(1 / 2),
  out: () => zoom(2),
};
