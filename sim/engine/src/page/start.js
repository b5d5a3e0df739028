// Fills the page and shows the first time.

/** Fills and shows a collapsed list, unless it is empty. */
function addDetails(id, title, items) {
  element(id).hidden = !items.length;
  element(id).firstElementChild.textContent = title;
  element(id).lastElementChild.append(...items);
}

const definitions = rows => rows.flatMap(([term, text]) => [make('dt', {}, term), make('dd', {}, text)]);

function addHeading() {
  const { failure } = run;
  element('title').textContent = run.title;
  element('again').textContent = run.again;
  if (!failure) return;
  const told = element('failure');
  told.hidden = false;
  const row = (name, what) => what && told.append(make('dt', {}, name), make('dd', {}, what));
  row('What failed', withHostNames(withIdsExplained(failure.what)));
  const around = spanTarget(failure.at, failure.at);
  row('When', timeLink(around, hasMessages ? 'arrows' : 'timeline', moment(failure.at, 6)));
  const read = histories[0].messages.filter(message => message.read === failure.at);
  if (read.length === 1) {
    const [followed] = read;
    row('Just received', timeLink({ ...around, at: null, followed }, 'arrows', `${route(followed)} ${followed.text}`));
  }
  if (run.certain && run.certain[1] < failure.at) {
    const [avoidable, certain] = run.certain;
    const before = avoidable === null ? '' : ` At ${moment(avoidable, 2)} it could still be avoided.`;
    row('Hard to avoid from', make('span', {}, timeLink(spanTarget(certain, certain), 'arrows', moment(certain, 2)),
      `: all 24 reruns from there fail, with all faults healed and other delays. The harm itself may come later.${before}`));
    marks.append(make('div', { class: 'certain', 'data-at': certain }, make('span', {}, 'all reruns fail from here')));
  }
  const lines = all => all.length && make('pre', {}, all.map(line => withHostNames(withIdsExplained(line.trim()))).join('\n'));
  row('Active faults', lines(failure.faults));
  row('Last events', failure.events.length && make('details', {}, make('summary', {}, 'of each host'), lines(failure.events)));
  row('Passes', run.passing?.title);
  row('Invariant', failure.expected);
  row('Found by', failure.signature);
  marks.append(make('div', { class: 'failure', 'data-at': failure.at }, make('span', {}, 'failed here')));
}

function addLegend() {
  const height = 14;
  const entry = (words, paint) => {
    const canvas = make('canvas', { 'aria-hidden': 'true' });
    element('legend').append(make('li', {}, canvas, words));
    whenShown(() => paint(begin(canvas, 24, height)));
  };
  const scale = scaleOf(0, 1, 24);
  const whole = how => [{ from: 0, to: 1, how, by: 0, all: [0, 1] }];
  if (services.length) {
    entry(services.some(service => service.for_clients) ? 'downtime: no answer' : 'none', pen => { pen.fillStyle = colours.bad; pen.fillRect(0, 0, 24, height); });
    entry('split brain: several hosts at once', pen => paintService(pen, whole('twice'), scale));
  }
  const seen = new Set(hosts.flatMap(states => states.map(span => span.shown)));
  // Where they differ, the lanes say in words how hosts are that are well.
  run.legend.filter(({ shown, well }) => seen.has(shown) && !(well && ROLES)).forEach(({ shown, means }) => {
    entry(means, pen => paintStates(pen, [{ from: 0, to: 1, shown }], 0, scale));
  });
}

function addCluster() {
  // A rehearsed cluster's settings are in the operator's own file.
  element('cluster').hidden = !!rehearsal;
  const list = element('cluster').lastElementChild;
  if (recorded) element('cluster').firstElementChild.textContent = 'Recordings';
  const rows = recorded ? run.settings : [['protocol', run.protocol], ['seed', run.seed], ['planted bug', run.plant], ...run.settings];
  rows.filter(([, value]) => value).forEach(([name, value]) => list.append(make('dt', {}, name), make('dd', {}, value)));
}

const FOCUS = !run.failure ? (rehearsal ? 'The fault' : recorded ? 'The incident' : 'Worst minute') : run.failure.at > run.focus[1] ? 'Where the failure begins' : 'The failure';
const focusIsAll = run.focus[1] - run.focus[0] >= run.end;

function tellSpan() {
  const named = view.from === run.focus[0] && view.to === run.focus[1] && !focusIsAll;
  element('span').textContent = rehearsal ? `Timeline from ${moment(view.from)} to ${moment(view.to)}`
    : `${named ? `${FOCUS}: ` : ''}${lasting(view.to - view.from)} from ${moment(view.from)}`;
}

function chooseTheme(theme) {
  document.documentElement.dataset.theme = theme;
  element('theme').textContent = theme === 'dark' ? 'Light' : 'Dark';
  readColours();
  repaint();
}

const dark = matchMedia('(prefers-color-scheme: dark)');
const systemTheme = () => chooseTheme(dark.matches ? 'dark' : 'light');
dark.addEventListener('change', systemTheme);
element('theme').addEventListener('click', () => {
  chooseTheme(document.documentElement.dataset.theme === 'dark' ? 'light' : 'dark');
});
element('copy').addEventListener('click', () => {
  getSelection().selectAllChildren(element('again'));
  navigator.clipboard?.writeText(run.again).then(() => { element('copy').textContent = 'Copied'; }, () => {});
});
element('to-focus').textContent = FOCUS;
element('to-focus').hidden = focusIsAll;

document.body.classList.toggle('recorded', !!recorded);
addSummary();
addHeading();
if (rehearsal) addRehearsal();
else addStretches();
addLanes();
addArrows();
addLegend();
addCluster();
addFilter();
addTable();
systemTheme();
whenShown(tellSpan);
whenShown(paintOverview);
whenShown(paintLanes);
whenPlaceChanges(tellSpan);
whenPlaceChanges(tellView);
whenPlaceChanges(settle);
whenWidthChanges(element('timeline'), measure);
addEventListener('scroll', repaint, { passive: true });
// Paper is white, and has no part out of sight.
let before = '';
addEventListener('beforeprint', () => {
  before = document.documentElement.dataset.theme;
  chooseTheme('light');
  paintOverview();
  paintLanes(true);
});
addEventListener('afterprint', () => chooseTheme(before));
measure();
readLocation();
