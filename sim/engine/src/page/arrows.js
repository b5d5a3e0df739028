// Messages as arrows between hosts, a row each, among faults and notices; beside them the run that passes.

const ARROW_ROWS = 18;
// Rows above the moment that was asked for.
const LEAD = 6;
// A host's column has room for the longest name, within limits.
const COLUMN_REM = Math.min(Math.max(2, ...hosts.map((_, host) => hostName(host).length * 0.55 + 0.75)), 9);

/** A run's messages and trace lines in the order of time, and which of them are shown. */
function chartOf(of) {
  const { words, messages } = of.close_up;
  const arrows = messages.map(([time, from, to, text, read, lost, cause]) => (
    { time, from, to, text: words[text], read, lost, cause }));
  arrows.forEach(arrow => { arrow.cause = arrows[arrow.cause]; });
  const lines = traceLines(of).filter(line => !['input', 'effect', 'lost'].includes(line.kind));
  const rows = [...lines, ...arrows].sort((one, other) => one.time - other.time);
  return { of, arrows, rows, first: 0, followed: null };
}
const charts = [run, run.passing].filter(Boolean).map(chartOf);
let cursor = run.cursor;

/** What led to a message, itself, and all that came of it. */
function chain({ arrows, followed }) {
  const found = new Set([followed]);
  arrows.forEach(arrow => found.has(arrow.cause) && found.add(arrow));
  for (let arrow = followed; arrow; arrow = arrow.cause) found.add(arrow);
  return arrows.filter(arrow => found.has(arrow));
}

function chartRow(chart, row, columns) {
  const x = host => (columns.indexOf(host) + 0.5) / columns.length * 100;
  const time = make('time', {}, timestamp(row.time, 4));
  if (row.kind) {
    const dot = row.event ? '' : make('i', { class: 'dot', style: `left:${x(row.host)}%` });
    const words = make('span', { title: row.text }, make('b', {}, row.kind), ` ${row.text}`);
    return make('div', { class: `row ${row.style}` }, time, make('span', { class: 'hosts' }, dot), words);
  }
  const [from, to] = [x(row.from), x(row.to)];
  const style = `left:${Math.min(from, to)}%;width:${Math.abs(to - from)}%`;
  const arrow = make('i', { class: from === to ? 'dot' : to < from ? 'arrow back' : 'arrow', style });
  const read = row.read === null ? (recorded ? 'arrival not recorded' : 'not read') : `read after ${lasting(row.read - row.time)}`;
  const end = row.lost ? `lost, ${row.lost}` : read;
  const late = row.read === null || row.read - row.time > SECOND / 10;
  const title = `${hostName(row.from)} to ${hostName(row.to)}, ${end}: ${row.text}`;
  const button = make('button', { class: row.lost ? 'row lost' : 'row', title, 'aria-pressed': row === chart.followed },
    time, make('span', { class: 'hosts' }, arrow),
    make('span', {}, late || chart.followed ? make('b', {}, `${end}: `) : '', row.text));
  button.addEventListener('click', () => {
    chart.followed = row === chart.followed ? null : row;
    showArrows();
    element('runs').querySelector('[aria-pressed=true]')?.focus();
  });
  return button;
}

function drawChart(chart) {
  const rows = chart.followed ? chain(chart) : chart.rows.slice(chart.first, chart.first + ARROW_ROWS);
  const named = rows.flatMap(row => row.kind ? row.host ?? [] : [row.from, row.to]);
  const columns = [...new Set([...named, ...run.nodes <= 8 ? hosts.keys() : []])].sort((one, other) => one - other);
  const heads = columns.map(host => Object.assign(make('button', { title: `Show the state of ${hostName(host)}` }, hostName(host)),
    { onclick: () => showState(chart.of, host, chart.followed?.time ?? cursor) }));
  const title = chart.of === run ? 'This run' : `Passes: ${chart.of.title}`;
  return make('div', { class: chart.followed ? 'followed' : '', style: `--hosts:${columns.length || 1};--column:${COLUMN_REM}rem` },
    run.passing ? make('h3', { title }, title) : '',
    make('div', { class: 'row' }, make('span', {}), make('span', { class: 'heads' }, ...heads)),
    ...rows.map(row => chartRow(chart, row, columns)));
}

function showArrows() {
  element('runs').replaceChildren(...charts.map(drawChart));
  element('unfollow').hidden = !charts.some(chart => chart.followed);
  element('arrows-heading').textContent = `Messages around ${moment(cursor, 3)}`;
}

function moveCursor(time, first) {
  cursor = time;
  charts.forEach(chart => {
    chart.first = Math.max(upTo(chart.rows, time - 1, row => row.time) - LEAD, 0);
    chart.followed = null;
  });
  charts[0].first = first ?? charts[0].first;
  showArrows();
}

function addArrows() {
  const [{ arrows, rows }] = charts;
  const [from, to] = [arrows[0]?.time, arrows.at(-1)?.time];
  element('arrows-hint').append('Click a message to follow it, a host for its state, the timeline for another moment. ',
    ...arrows.length ? ['This file has the messages ',
      make('a', { href: link(from, to) }, `from ${moment(from)} to ${moment(to)}`), '.'] : []);
  for (const [id, by] of [['earlier', -ARROW_ROWS], ['later', ARROW_ROWS], ['unfollow', 0]]) {
    element(id).addEventListener('click', () => {
      const first = Math.max(Math.min(charts[0].first + by, rows.length - LEAD - 1), 0);
      moveCursor(rows[first + LEAD]?.time ?? cursor, first);
    });
  }
  let pressed = null;
  timeline.addEventListener('pointerdown', event => { pressed = event; });
  timeline.addEventListener('pointerup', event => {
    const lane = lanes.find(({ row }) => row.contains(pressed?.target));
    if (!lane || event.button || Math.abs(event.clientX - pressed.clientX) > 3) return;
    if (shareOf(event) >= 0) moveCursor(view.from + shareOf(event) * (view.to - view.from));
    if (lane.host !== undefined) showState(lane.of, lane.host, cursor);
  });
  whenShown(() => moved() && (cursor < view.from || cursor > view.to) && moveCursor((view.from + view.to) / 2));
  moveCursor(cursor);
}

// Scrolling repaints too, and must leave the arrows where they are.
let lastView = '';
const moved = () => lastView !== (lastView = link(view.from, view.to));
