// The search and the choice of a host, for both the messages and the table of what happened.

const filter = { kind: element('filter-kind'), host: element('filter-host'), text: element('filter-text') };

const EVENTS = 'faults and downtime';
const ALL = 'everything';
/** What the table can show, besides the lines of one kind. */
const GROUPS = new Map([
  [EVENTS, row => row.event],
  ...hasMessages ? [['messages', row => row.isMessage], ['everything but messages', row => !row.isMessage]] : [],
  [ALL, () => true],
]);
const lineKinds = new Set(histories[0].rows.filter(row => !row.event && !row.isMessage).map(line => line.kind));
const kinds = [...GROUPS.keys(), ...[...lineKinds].sort()];

/** Few keyboards have the arrow of a message's route, so `->` stands for it. */
const simplified = text => text.replace(/\s*(?:->|→)\s*/g, ' → ').replace(/\s+/g, ' ').trim().toLowerCase();
const searchText = () => simplified(place.text);
const isFiltered = () => searchText() !== '' || place.host !== null;
/** A search covers everything, unless the reader has chosen a kind. */
const shownKind = () => place.kind ?? (searchText() ? ALL : EVENTS);

/** All that the search finds a row by. */
function searchable(row) {
  const words = row.isMessage
    ? `${hostName(row.from)} → ${hostName(row.to)} ${row.text} ${row.lost ? fate(row) : ''}`
    : `${row.host === null ? '' : hostName(row.host)} ${row.kind} ${row.text}`;
  return simplified(words);
}

/** A fault concerns the hosts that it names. */
function concerns(row, host) {
  if (row.isMessage) return row.from === host || row.to === host;
  if (row.host !== null) return row.host === host;
  return row.text.split(/:?\s|[,;]/).some(word => word === 'all' || word === hostName(host));
}

/** The rows that match the search and the host. */
function filtered(rows) {
  const text = searchText();
  return rows.filter(row => (place.host === null || concerns(row, place.host))
    && (!text || (row.searchable ??= searchable(row)).includes(text)));
}

function addFilter() {
  filter.kind.append(...kinds.map(kind => new Option(kind)));
  filter.host.append(new Option('any', ''), ...hosts.map((_, host) => new Option(shortName(host), host)));
  filter.text.placeholder = hasMessages ? 'messages and events' : 'events';

  filter.text.addEventListener('input', () => goTyping(filter.text.value));
  filter.host.addEventListener('change', () => go({ ...unfollowed(), host: parseCount(filter.host.value) }));
  filter.kind.addEventListener('change', () => go({ kind: filter.kind.value }));
  element('filter-clear').addEventListener('click', () => go({ ...unfollowed(), text: '', host: null }));
  element('filter').addEventListener('submit', event => event.preventDefault());

  whenPlaceChanges(() => {
    if (filter.text.value !== place.text) filter.text.value = place.text;
    filter.host.value = place.host ?? '';
    filter.kind.value = shownKind();
    element('filter-clear').disabled = !isFiltered();
  });
}
