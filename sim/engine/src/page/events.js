// The table of what happened in the time that is shown: faults and outages, and the trace on demand.

const ROWS = 100;
const EVENTS = 'faults and downtime';
const ALL = 'everything';
const filter = { kind: element('filter-kind'), host: element('filter-host'), text: element('filter-text') };
let rows = ROWS;

function traceLines(of = run) {
  const { words, lines } = of.trace;
  return lines.map(([time, host, kind, text]) => {
    const event = host === null;
    return { time, host, kind: words[kind], text: words[text], style: event ? 'fault' : '', event };
  });
}

const happened = [...traceLines(), ...services.flatMap(serviceLines)].sort((one, other) => one.time - other.time);

function addFilter() {
  const kinds = [...new Set(happened.filter(line => !line.event).map(line => line.kind))].sort();
  filter.kind.append(...[EVENTS, ALL, ...kinds].map(kind => new Option(kind)));
  filter.host.append(new Option('any', ''), ...hosts.map((_, host) => new Option(hostName(host), host)));
  element('filter').addEventListener('input', () => {
    rows = ROWS;
    showMessages();
  });
  element('filter').addEventListener('submit', event => event.preventDefault());
  element('more').lastElementChild.addEventListener('click', () => {
    rows += 5 * ROWS;
    showMessages();
  });
}

/** Whether a line is asked for. A fault is a host's if its words name it. */
function wanted(line) {
  const kind = filter.kind.value;
  const host = filter.host.value;
  const text = filter.text.value.trim().toLowerCase();
  return (kind === ALL || (kind === EVENTS ? line.event : line.kind === kind && !line.event))
    && (!host || (line.host === null ? line.text.split(/:? |,/).some(word => word === 'all' || word === hostName(host)) : line.host === +host))
    && (!text || `${line.kind} ${line.text}`.toLowerCase().includes(text));
}

function messageRow(line) {
  const time = make('a', { href: linkAround(line.time, line.time) }, timestamp(line.time, 6));
  const host = line.host === null ? '' : hostName(line.host);
  return make('tr', { class: line.style },
    make('td', {}, time), make('td', {}, host), make('td', {}, make('b', {}, line.kind), ` ${line.text}`));
}

function showMessages() {
  const first = upTo(happened, view.from - 1, line => line.time);
  const found = happened.slice(first, upTo(happened, view.to, line => line.time)).filter(wanted);
  element('messages').classList.toggle('hostless', found.every(line => line.host === null));
  element('messages').tBodies[0].replaceChildren(...found.slice(0, rows).map(messageRow));
  const more = element('more');
  more.firstElementChild.textContent = found.length > rows
    ? `The first ${rows} of ${number(found.length)}.`
    : found.length ? '' : 'Nothing of that kind in the time shown above.';
  more.lastElementChild.hidden = found.length <= rows;
  const gaps = run.trace.left_out.filter(([from, to]) => from <= view.to && to >= view.from);
  const missing = gaps.reduce((sum, [, , count]) => sum + count, 0);
  const note = element('left-out');
  note.hidden = !missing;
  note.textContent = `${counted(missing, 'line')} of the trace, from ${gaps.map(([from, to]) => `${moment(from)} to ${moment(to)}`)
    .slice(0, 3).join(', from ')} are not in this file. To see them: ${run.traced}`;
}
