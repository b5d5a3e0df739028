// The table of what happened in the time that is shown: faults and outages, and on demand the trace and the messages.

const ROWS = 100;
let rowsShown = ROWS;

function addTable() {
  element('more-rows').addEventListener('click', () => {
    rowsShown += 5 * ROWS;
    showTable();
  });
  whenPlaceChanges(() => {
    rowsShown = ROWS;
    showTable();
  });
}

function showTable() {
  const kind = shownKind();
  const isOfKind = GROUPS.get(kind) ?? (row => row.kind === kind && !row.event);
  const inRun = filtered(histories[0].rows.filter(isOfKind));
  const found = inRun.filter(row => isInView(row.time));
  element('messages').classList.toggle('hostless', found.every(row => row.host === null));
  element('messages').tBodies[0].replaceChildren(...found.slice(0, rowsShown).map(tableRow));

  const elsewhere = searchText() ? inRun.length - found.length : 0;
  element('more').firstElementChild.textContent = [
    found.length > rowsShown ? `The first ${number(rowsShown)} of ${number(found.length)}.` : '',
    found.length ? '' : 'Nothing of that kind in the time shown above.',
    elsewhere ? `${number(elsewhere)} at other times.` : '',
  ].join(' ').trim();
  element('more-rows').hidden = found.length <= rowsShown;
  element('more-time').hidden = !elsewhere;

  const listsMessages = isOfKind({ isMessage: true });
  const note = element('left-out');
  note.textContent = [missingLines(), listsMessages ? missingMessages(run, view.from, view.to) : ''].join(' ').trim();
  note.hidden = !note.textContent;
}

function tableRow(row) {
  // The link of a search result keeps the other results.
  const span = searchText() || row.isMessage ? view : spanTarget(row.time, row.time);
  const target = row.isMessage ? { ...span, followed: row } : { ...span, at: row.time };
  const time = make('td', {}, placeLink(target, hasMessages ? 'arrows' : 'timeline', timestamp(row.time, 6)));
  if (row.isMessage) {
    const loss = row.lost ? make('b', {}, ` ${fate(row)}`) : '';
    return make('tr', { class: row.lost ? 'out' : '' }, time, make('td', {}, route(row)), make('td', {}, row.text, loss));
  }
  const host = row.host === null ? make('td', {}) : make('td', { title: hostName(row.host) }, shortName(row.host));
  return make('tr', { class: row.style }, time, host, make('td', {}, make('b', {}, row.kind), ` ${row.text}`));
}

/** Says which lines of the time shown the file lacks; empty if it has them all. */
function missingLines() {
  const gaps = run.trace.left_out.filter(([from, to]) => from <= view.to && to >= view.from);
  if (!gaps.length) return '';

  const count = gaps.reduce((sum, [, , missing]) => sum + missing, 0);
  const times = gaps.slice(0, 3).map(([from, to]) => `from ${moment(from)} to ${moment(to)}`).join(', ');
  return `${counted(count, 'line')} of the trace, ${times} are not in this file. To see them: ${run.traced}`;
}
