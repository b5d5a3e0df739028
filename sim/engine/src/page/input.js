// Wheel, drag, touch and keys.

const tip = element('tip');
const pointers = new Map();
const shareOf = event => (event.clientX - overview.getBoundingClientRect().left) / plotWidth;
let held = null;

timeline.addEventListener('wheel', event => {
  const sideways = event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY);
  // Nothing is farther out than the whole run: there the page scrolls.
  if (!sideways && event.deltaY > 0 && view.to - view.from >= run.end) return;
  event.preventDefault();
  const turned = (event.deltaMode ? 30 : 1) * (sideways ? event.deltaX || event.deltaY : event.deltaY);
  if (sideways) pan(turned / plotWidth);
  else zoom(Math.exp(turned * 0.002), Math.min(Math.max(shareOf(event), 0), 1));
}, { passive: false });

/** What the fingers or the mouse hold: the time between them. */
function grasp() {
  const shares = [...pointers.values()];
  held = shares.length ? { ...view, shares } : null;
}

timeline.addEventListener('pointerdown', event => {
  if (event.button || shareOf(event) < 0) return;
  pointers.set(event.pointerId, shareOf(event));
  timeline.setPointerCapture(event.pointerId);
  timeline.classList.add('dragged');
  tip.hidden = true;
  grasp();
});
timeline.addEventListener('pointermove', event => {
  if (!pointers.has(event.pointerId)) return tellAt(event);
  pointers.set(event.pointerId, shareOf(event));
  const [one, other] = [...pointers.values()];
  const [first, second] = held.shares;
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
['pointerup', 'pointercancel'].forEach(name => timeline.addEventListener(name, event => {
  pointers.delete(event.pointerId);
  timeline.classList.toggle('dragged', pointers.size > 0);
  grasp();
}));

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
overview.addEventListener('pointerdown', event => {
  overview.setPointerCapture(event.pointerId);
  moveTo(event);
});
overview.addEventListener('pointermove', event => {
  if (event.buttons) moveTo(event);
});

const keys = {
  ArrowLeft: () => pan(-0.2),
  ArrowRight: () => pan(0.2),
  '+': actions.in,
  '=': actions.in,
  '-': actions.out,
  0: actions.all,
  w: actions.worst,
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
