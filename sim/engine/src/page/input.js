// Wheel, drag, touch and keys.

const tip = element('tip');
const shareOf = event => (event.clientX - overview.getBoundingClientRect().left) / plotWidth;

// A pointer that moves by fewer pixels clicks, or scrolls the page.
const DRAG_MIN = 5;
/** Where each finger or the mouse is, as a share of the width. */
const pointers = new Map();
let held = null;
let isDragging = false;

// The wheel alone scrolls the page. Browsers report a pinch on a touchpad as the wheel with Ctrl.
timeline.addEventListener('wheel', event => {
  const zooms = event.ctrlKey || event.metaKey;
  const isSideways = event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY);
  if (!zooms && !isSideways) return;

  event.preventDefault();
  const pixels = event.deltaMode ? 30 : 1;
  if (zooms) zoom(Math.exp(event.deltaY * pixels * 0.004), Math.min(Math.max(shareOf(event), 0), 1));
  else pan((event.deltaX || event.deltaY) * pixels / plotWidth);
}, { passive: false });

/** What the fingers or the mouse hold: the time between them. */
function grasp() {
  const shares = [...pointers.values()];
  held = shares.length ? { ...view, shares } : null;
}

timeline.addEventListener('pointerdown', event => {
  if (event.isPrimary) {
    pointers.clear();
    isDragging = false;
  }
  if (event.button || shareOf(event) < 0 || event.target.closest('button')) return;
  pointers.set(event.pointerId, shareOf(event));
  tip.hidden = true;
  grasp();
});

timeline.addEventListener('pointermove', event => {
  if (!pointers.has(event.pointerId)) return tellAt(event);
  pointers.set(event.pointerId, shareOf(event));
  const [one, other] = [...pointers.values()];
  const [first, second] = held.shares;
  isDragging ||= other !== undefined || Math.abs(one - first) * plotWidth >= DRAG_MIN;
  if (!isDragging) return;

  // Not earlier: a captured pointer's click does not reach what is under it.
  timeline.setPointerCapture(event.pointerId);
  timeline.classList.add('dragged');
  const span = held.to - held.from;
  if (other === undefined) {
    const from = held.from - (one - first) * span;
    return show(from, from + span);
  }
  const wanted = span * Math.abs(second - first) / Math.max(Math.abs(other - one), 0.02);
  const middle = held.from + (first + second) / 2 * span;
  const from = middle - (one + other) / 2 * wanted;
  show(from, from + wanted);
});

for (const name of ['pointerup', 'pointercancel']) {
  addEventListener(name, event => {
    pointers.delete(event.pointerId);
    if (!pointers.size) timeline.classList.remove('dragged');
    grasp();
  });
}

// A click chooses the moment of the messages. On a host, it also opens that host's state.
timeline.addEventListener('click', event => {
  const lane = lanes.find(({ row }) => row.contains(event.target));
  if (!lane || isDragging || rehearsal) return;
  if (event.target === lane.canvas) go({ ...NO_MOMENT, at: Math.round(view.from + shareOf(event) * (view.to - view.from)) });
  if (lane.host !== undefined) showState(lane.of, lane.host, cursor());
});

/** Tells what was so at the pointer's time. */
function tellAt(event) {
  const lane = lanes.find(({ canvas }) => canvas === event.target);
  const time = view.from + shareOf(event) * (view.to - view.from);
  const near = (view.to - view.from) / plotWidth * 4;
  const told = lane?.tell(time, near);
  tip.hidden = !told;
  if (!told) return;
  tip.textContent = `${moment(time, 3)}\n${told}`;
  tip.style.left = `${Math.max(Math.min(event.clientX + 14, innerWidth - tip.offsetWidth - 8), 8)}px`;
  tip.style.top = `${Math.min(event.clientY + 16, innerHeight - tip.offsetHeight - 8)}px`;
}
timeline.addEventListener('pointerleave', () => { tip.hidden = true; });

/** Moves the shown time to where the whole run is touched. */
function moveTo(event) {
  const half = (view.to - view.from) / 2;
  const middle = shareOf(event) * run.end;
  show(middle - half, middle + half);
}
let overviewPressedAt = null;
overview.addEventListener('pointerdown', event => {
  overviewPressedAt = event.clientX;
  overview.setPointerCapture(event.pointerId);
});
overview.addEventListener('pointermove', event => {
  if (!overview.hasPointerCapture(event.pointerId) || Math.abs(event.clientX - overviewPressedAt) < DRAG_MIN) return;
  overviewPressedAt = -Infinity;
  moveTo(event);
});
overview.addEventListener('click', moveTo);

const keys = {
  ArrowLeft: () => pan(-0.2),
  ArrowRight: () => pan(0.2),
  '+': actions.in,
  '=': actions.in,
  '-': actions.out,
  0: actions.all,
  w: actions.worst,
  '/': () => filter.text.focus(),
  '?': () => element('help').showModal(),
};
addEventListener('keydown', event => {
  const typing = /^(input|select|textarea)$/i.test(event.target.tagName ?? '');
  if (typing || event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]') || !keys[event.key]) return;
  event.preventDefault();
  keys[event.key]();
});
document.querySelectorAll('[data-do]').forEach(button => {
  button.addEventListener('click', actions[button.dataset.do]);
});
element('help-open').addEventListener('click', keys['?']);
