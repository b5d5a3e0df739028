// Messages as arrows between hosts, a row each, among faults and notices; beside them the run that passes.

const ARROW_ROWS = 18;
// Rows above the moment that was asked for.
const LEAD = 6;
// With more hosts, only those that take part in the rows shown get a column.
const ALL_COLUMNS_MAX = 8;
// A host's column has room for the longest name, within limits.
const COLUMN_REM = Math.min(Math.max(1.75, ...shortNames.map(name => name.length * 0.55 + 0.2)), 9);
// What a row needs beside the columns, for its time and its text.
const WORDS_REM = 23;

const charts = histories.map(history => (
  { history, allRows: history.rows.filter(row => !DETAIL_KINDS.includes(row.kind)), rows: [], first: 0, box: make('div', {}) }));

const isFollowedIn = chart => place.followed?.of === chart.history.of;
/** The chart that Earlier and Later turn over. */
const leadingChart = () => charts.find(isFollowedIn) ?? charts[0];
const firstRowAt = (rows, time) => upTo(rows, time - 1, row => row.time);

/** The place of one of these rows, as the URL has it. Many rows can have one time. */
function placeOfRow(rows, index) {
  const at = rows[index].time;
  return { at, row: index - firstRowAt(rows, at) };
}

function addArrows() {
  element('arrows').hidden = !!rehearsal;
  if (rehearsal) return;

  addScope();
  addNodeIds();
  element('runs').append(...charts.map(chart => chart.box));
  element('runs').style.setProperty('--chart', `${Math.max(32, run.nodes * COLUMN_REM + WORDS_REM)}rem`);
  element('earlier').addEventListener('click', () => turnOver(-ARROW_ROWS));
  element('later').addEventListener('click', () => turnOver(ARROW_ROWS));
  element('unfollow').addEventListener('click', unfollow);

  const mark = make('div', { class: 'cursor' });
  marks.append(mark);
  whenShown(() => { mark.dataset.at = cursor(); });
  whenPlaceChanges(showArrows);
  whenPlaceChanges(repaint);
  whenWidthChanges(element('runs'), showArrows);
}

/** Says which of the run's messages the file has. */
function addScope() {
  const { messages, left_out: gaps, messages_max: limit } = run.close_up;
  const missing = gaps.reduce((sum, [, , count]) => sum + count, 0);
  const scope = missing
    ? [`This file has ${number(messages.length)} of ${counted(messages.length + missing, 'message')}, since its limit is ${number(limit)}: `,
      `those nearest to ${run.failure ? 'the failure, and to ' : ''}the start and the end of each outage that it lists. `,
      make('code', {}, '--trace inputs'), ' prints them all.']
    : [messages.length ? `This file has all ${counted(messages.length, 'message')}.` : 'There are no messages.'];
  element('arrows-scope').append(...scope);
}

function addNodeIds() {
  const byHost = [...hostsById].map(([id, owners]) => [hostNames([...owners]), id]);
  addDetails('node-ids', 'Node IDs: what the nodes call each other. The host follows in brackets.',
    definitions(byHost.sort(([one], [other]) => one.localeCompare(other, 'en', { numeric: true }))));
}

/** Links to the messages at both ends of an outage. */
function messageLinks(from, to) {
  if (!hasMessages) return '';
  const link = (at, words) => timeLink(spanTarget(from, to, at), 'arrows', words);
  const ends = to > from && to < run.end ? ['Messages at its ', link(from, 'start'), ' and ', link(to, 'end')]
    : ['Messages at its ', link(from, 'start')];
  return make('small', {}, ...ends);
}

function turnOver(by) {
  const { rows, first } = leadingChart();
  const index = Math.min(Math.max(first + by, 0) + LEAD, rows.length - 1);
  go(placeOfRow(rows, index));
}

/** Shows all messages again, around the one that was followed. */
function unfollow() {
  const { followed } = place;
  const rows = filtered(charts[0].allRows);
  const index = rows.indexOf(followed);
  go({ ...unfollowed(), ...index < 0 ? {} : placeOfRow(rows, index) });
  focusRow(followed);
}

function follow(message) {
  if (message === place.followed) return unfollow();
  go({ ...NO_MOMENT, followed: message });
  focusRow(message);
}

const focusRow = message => charts.find(chart => chart.history.of === message.of).box
  .querySelector(`[data-message="${message.number}"]`)?.focus();

function showArrows() {
  charts.forEach(drawChart);
  const { rows, first } = leadingChart();
  element('earlier').disabled = first === 0;
  element('later').disabled = first + ARROW_ROWS >= rows.length;
  element('unfollow').hidden = !place.followed;
  element('arrows-heading').textContent = place.followed
    ? `Causes and effects of a message at ${moment(place.followed.time, 3)}`
    : `Messages around ${moment(cursor(), 3)}`;
}

function drawChart(chart) {
  const { history, box } = chart;
  const isFollowed = isFollowedIn(chart);
  chart.rows = isFollowed ? chainOf(history, place.followed) : filtered(chart.allRows);
  const current = isFollowed && place.at === null ? chart.rows.indexOf(place.followed)
    : firstRowAt(chart.rows, cursor()) + (chart === leadingChart() ? place.row : 0);
  chart.first = Math.max(Math.min(current - LEAD, chart.rows.length - ARROW_ROWS), 0);
  const rows = chart.rows.slice(chart.first, chart.first + ARROW_ROWS);

  const named = rows.flatMap(row => row.isMessage ? [row.from, row.to] : row.host ?? []);
  const columns = [...new Set([...named, ...run.nodes <= ALL_COLUMNS_MAX ? hosts.keys() : []])].sort((one, other) => one - other);
  const remSize = parseFloat(getComputedStyle(document.documentElement).fontSize);
  box.classList.toggle('list', (columns.length * COLUMN_REM + WORDS_REM) * remSize > box.clientWidth + 1);
  box.style.setProperty('--hosts', columns.length || 1);
  box.style.setProperty('--column', `${COLUMN_REM}rem`);

  const drawn = rows.map(row => row.isMessage ? messageRow(row, columns) : lineRow(row, columns));
  if (!isFollowed) drawn[current - chart.first]?.classList.add('current');
  const title = history.of === run ? 'This run' : `Passes: ${history.of.title}`;
  const heads = make('span', { class: 'heads' }, ...columns.map(host => hostButton(history.of, host)));
  box.replaceChildren(
    run.passing ? make('h3', {}, title) : '',
    chartNote(chart, rows),
    make('div', { class: 'row' }, make('span', {}), heads),
    ...drawn);
}

/** How many rows match the filter, and which messages are missing among these. */
function chartNote(chart, rows) {
  const { of } = chart.history;
  if (isFiltered() && !isFollowedIn(chart)) {
    const messages = chart.rows.filter(row => row.isMessage).length;
    const found = `Found in this file: ${counted(messages, 'message')} and ${counted(chart.rows.length - messages, 'event')}. `;
    return make('p', { class: 'note' }, found, make('span', {}, missingMessages(of, 0, of.end)));
  }
  const times = [cursor(), ...rows.map(row => row.time)];
  return make('p', { class: 'note' }, make('span', {}, missingMessages(of, Math.min(...times), Math.max(...times))));
}

function hostButton(of, host) {
  const button = make('button', { type: 'button', title: `Show the state of ${hostName(host)}` }, shortName(host));
  button.addEventListener('click', () => showState(of, host, cursor()));
  return button;
}

/** The middle of a host's column, in percent. */
const columnMiddle = (columns, host) => (columns.indexOf(host) + 0.5) / columns.length * 100;

/** A row, which is a button if it leads to a message. */
function chartRow(row, message, figure, ...words) {
  const drawn = make(message ? 'button' : 'div', { class: `row ${row.lost ? 'lost' : row.style ?? ''}` },
    make('time', {}, timestamp(row.time, 4)), make('span', { class: 'hosts' }, figure), make('span', {}, ...words));
  if (message) drawn.addEventListener('click', () => follow(message));
  return drawn;
}

function lineRow(line, columns) {
  const dot = line.host === null ? '' : make('i', { class: 'dot', style: `left:${columnMiddle(columns, line.host)}%` });
  const host = line.host === null ? '' : make('span', { class: 'route' }, `${shortName(line.host)} `);
  const message = line.message === place.followed ? null : line.message;
  return chartRow(line, message, dot, host, make('b', {}, line.kind), ` ${line.text}`);
}

function messageRow(message, columns) {
  const from = columnMiddle(columns, message.from);
  const to = columnMiddle(columns, message.to);
  const style = `left:${Math.min(from, to)}%;width:${Math.abs(to - from)}%`;
  const arrow = make('i', { class: from === to ? 'dot' : to < from ? 'arrow back' : 'arrow', style });
  const isLate = message.read === null || message.read - message.time > SECOND / 10;
  const end = isLate || place.followed?.of === message.of ? make('em', {}, ` ${fate(message)}`) : '';

  const drawn = chartRow(message, message, arrow, make('span', { class: 'route' }, `${route(message)} `), message.text, end);
  drawn.title = `${hostName(message.from)} to ${hostName(message.to)}, ${fate(message)}`;
  drawn.dataset.message = message.number;
  drawn.setAttribute('aria-pressed', message === place.followed);
  return drawn;
}
