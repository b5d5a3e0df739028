// The URL's fragment has all that the reader has chosen, so that links, reload and Back restore it:
// `#t=58s..62s&at=60s&row=3&message=17&search=vote&host=2&show=messages`.

const NO_MOMENT = { at: null, row: 0, followed: null };
/**
 * `at`: the moment whose messages are shown, and `row`: how many rows after it they begin.
 * `followed`: the message whose causes and effects are shown. `text`, `host` and `kind`: the filter.
 */
const place = { ...NO_MOMENT, text: '', host: null, kind: null };

const placeListeners = [];
/** Calls `draw` whenever the place has changed, or the timeline has come to rest elsewhere. */
const whenPlaceChanges = draw => placeListeners.push(draw);

/** The moment whose messages are shown. */
const cursor = () => place.at ?? place.followed?.time ?? (isInView(run.cursor) ? run.cursor : Math.round((view.from + view.to) / 2));

const inSeconds = time => `${+(time / SECOND).toFixed(6)}s`;

/** The fragment for a time span and a moment in it, with the present filter. */
function fragmentOf({ from, to, at = null, row = 0, followed = null }) {
  const parameters = new URLSearchParams({ t: `${inSeconds(from)}..${inSeconds(to)}` });
  if (at !== null) parameters.set('at', inSeconds(at));
  if (row) parameters.set('row', row);
  if (followed) parameters.set(followed.of === run ? 'message' : 'passing-message', followed.number);
  if (place.text) parameters.set('search', place.text);
  if (place.host !== null) parameters.set('host', place.host);
  if (place.kind !== null) parameters.set('show', place.kind);
  return `#${parameters}`;
}
const currentFragment = () => fragmentOf({ ...view, ...place });

function parseTime(text) {
  const match = /^(\d{1,10}(?:\.\d*)?)s$/.exec(text ?? '');
  return match && Math.min(Math.round(match[1] * SECOND), run.end);
}
const parseCount = text => /^\d{1,9}$/.test(text ?? '') ? +text : null;

/** Goes where the URL says. What it lacks, or has in a wrong form, is as the page begins. */
function readLocation() {
  const parameters = new URLSearchParams(location.hash.slice(1));
  const [from, to = null] = (parameters.get('t') ?? '').split('..').map(parseTime);
  const isSpan = from !== null && to > from;
  const host = parseCount(parameters.get('host'));
  const kind = parameters.get('show');

  place.at = parseTime(parameters.get('at')) ?? (isSpan ? null : from);
  place.row = parseCount(parameters.get('row')) ?? 0;
  place.followed = histories[0].messages[parseCount(parameters.get('message'))]
    ?? histories[1]?.messages[parseCount(parameters.get('passing-message'))] ?? null;
  place.text = parameters.get('search') ?? '';
  place.host = host < run.nodes ? host : null;
  place.kind = kinds.includes(kind) ? kind : null;

  if (isSpan) setView(from, to);
  else if (from !== null) setView(from - 5 * SECOND, from + 5 * SECOND);
  else setView(...run.focus);
  keepCursorInView();
  drawPlace();
}

function keepCursorInView() {
  const half = (view.to - view.from) / 2;
  if (!isInView(cursor())) setView(cursor() - half, cursor() + half);
}

let restTimer = 0;
// The fragment that typing last wrote.
let typedFragment = null;

function drawPlace() {
  clearTimeout(restTimer);
  placeListeners.forEach(draw => draw());
  for (const [anchor, target] of timeLinks) anchor.href = fragmentOf(target);
}

/** Changes the place, as one step of the browser's history. */
function go(changes) {
  Object.assign(place, changes);
  keepCursorInView();
  // First, so that the browser notes the scroll position of the former content.
  if (location.hash !== currentFragment()) location.hash = currentFragment();
  drawPlace();
}

/** Changes the search. All keys of one search are one step of the history. */
function goTyping(text) {
  Object.assign(place, unfollowed(), { text });
  if (location.hash === typedFragment) location.replace(currentFragment());
  else location.hash = currentFragment();
  typedFragment = currentFragment();
  drawPlace();
}

/** The present moment without a followed message, for another filter. */
const unfollowed = () => ({ ...NO_MOMENT, at: place.followed?.time ?? place.at });

/** A movement of the timeline is one step of the history, not one for each of its frames. */
function viewMoved() {
  if (!isInView(cursor())) Object.assign(place, NO_MOMENT);
  clearTimeout(restTimer);
  restTimer = setTimeout(() => go({}), 250);
}

// Unlike `hashchange`, this comes before the browser restores the scroll position. Links cause it too.
addEventListener('popstate', () => {
  if (location.hash !== currentFragment()) readLocation();
});

/** A time span with a little around it, and the messages at one of its moments. */
function spanTarget(from, to, at = from) {
  const margin = Math.max((to - from) * 0.25, 2 * SECOND);
  return { from: Math.max(0, from - margin), to: Math.min(run.end, to + margin), at };
}

/** A link that moves the timeline and the messages, and scrolls to the section with the ID `section`. */
function placeLink(target, section, ...inside) {
  const anchor = make('a', { href: fragmentOf(target) }, ...inside);
  anchor.addEventListener('click', event => {
    const opensElsewhere = event.ctrlKey || event.metaKey || event.shiftKey;
    // After the browser has noted the scroll position for Back.
    if (!opensElsewhere) setTimeout(() => reveal(element(section)));
  });
  return anchor;
}

const timeLinks = new Map();

/** A `placeLink` that stays on the page, and so has to take each later filter along. */
function timeLink(target, section, ...inside) {
  const anchor = placeLink(target, section, ...inside);
  timeLinks.set(anchor, target);
  return anchor;
}

function reveal(section) {
  section.focus({ preventScroll: true });
  section.scrollIntoView({ block: section.offsetHeight > innerHeight ? 'start' : 'nearest' });
}
