// The figures of a run in words: its summary, its outages, and the changes of each service.
// Every length arrives in the words of the text report. Calculate none here.

function addSummary() {
  const { verdict, tone, caveat, result, invariants, exits } = run.summary;
  element('verdict').textContent = verdict;
  element('verdict').className = tone;
  element('caveat').hidden = !caveat;
  // An incident's cause comes before remarks about its recordings.
  if (recorded) element('summary').after(element('caveat'));
  // Every other part was between backticks.
  element('caveat').append(...(caveat ?? '').split('`').map((part, at) => at % 2 ? make('code', {}, part) : part));
  const { size, downtime } = run;
  element('summary').textContent = rehearsal ? result : recorded ? `${result} ${size}.` : `${size}. ${result}`;
  addDetails('invariants', `Invariants that held: ${invariants.map(([name]) => name).join(', ')}`,
    definitions(invariants.map(([name, statement]) => [name, statement.replaceAll('`', '')])));
  addDetails('exits', `Daemon exits${run.failure ? '' : ', expected under these faults'}`,
    exits.map(exit => make('li', {}, withHostNames(exit))));
  if (!downtime) return;
  element('causes').hidden = false;
  element('causes-heading').textContent = `Why ${downtime.address} was down`;
  element('causes').lastElementChild.append(...definitions(downtime.causes.map(({ cause, length }) => [length, cause])));
}

function addStretches() {
  element('worst').hidden = !run.stretches.length;
  // What broke comes before what is only measured.
  if (run.failure) element('timeline').after(element('worst'), element('causes'));
  element('stretches').append(...run.stretches.map(({ from, to, at, length, services: names, holders }) => {
    const words = make('span', {}, holders ? `split brain: ${names} on ${holders}` : `downtime of ${names}`);
    return make('li', { class: holders ? 'twice' : 'out' }, make('b', {}, from === run.end ? 'at end' : length),
      make('p', {}, timeLink(spanTarget(from, to), 'timeline', words), ` at ${at}`), messageLinks(from, to));
  }));
}

/** A rehearsal brings its own figures, so that they are those of its report. */
function addRehearsal() {
  const { caption, table, links, assumed } = rehearsal;
  element('worst-heading').textContent = caption;
  const row = (cells, place) => make('tr', {}, ...cells.map(cell => make(place ? 'td' : 'th', {}, cell)));
  element('stretches').replaceWith(make('table', { id: 'figures' }, ...table.map(row)));
  document.querySelector('.again').replaceWith(
    make('nav', {}, ...links.map(([href, text]) => make('a', { href }, text))),
    ...assumed.map(text => make('p', { class: 'assumed' }, `Assumed: ${text}`)));
  element('in-view').hidden = true;
}

/** Names the longest outage of each service that reaches into the view. */
function tellView() {
  const longestFirst = (one, other) => (other.to - other.from) - (one.to - one.from);
  const worst = services.filter(service => service.for_clients).flatMap(({ name, outages }) => {
    const inView = outages.filter(({ from, to }) => to > view.from && from < view.to).sort(longestFirst);
    return inView.length ? [{ ...inView[0], name, count: inView.length }] : [];
  }).sort(longestFirst);
  const words = worst.slice(0, 4).map(({ name, lasted, count }) => `${name} ${lasted}${count > 1 ? ` (the longest of ${count})` : ''}`);
  if (worst.length > 4) words.push(`and ${worst.length - 4} more`);
  element('in-view').textContent = words.length ? `No answer from ${words.join('; ')}.` : '';
}

const noHost = service => service.for_clients ? 'no answer' : 'none';

/** The holders of a span in a split brain, which may have others before and after. */
function tellSplitBrain(service, all, lasted) {
  const what = [service.for_clients ? 'split brain' : 'overlap', lasted].filter(Boolean).join(' ');
  return `${what}: ${service.for_clients ? 'served by ' : ''}${hostNames(all)} at once`;
}

/** Changes of a service as lines beside those of the trace. */
function serviceLines(service) {
  const line = (time, style, text) => ({ time, host: null, kind: service.name, text, style, event: true });
  const outageUntil = new Map(service.outages.map(interval => [interval.to, interval]));
  const lines = service.seen.flatMap((span, place) => {
    const { from, how, all, removed, splitBrain } = span;
    if (how === 'out') return [];
    if (how === 'never') return removed && place ? [line(from, how, 'removed from the configuration')] : [];
    const now = how === 'served' ? `${service.for_clients ? 'served by ' : ''}${hostNames(all)}`
      : tellSplitBrain(service, all, splitBrain?.from < from ? 'continues' : splitBrain?.lasted);
    const ended = outageUntil.get(from);
    const before = ended ? `; ${service.for_clients ? 'it was down' : 'there was none'} ${ended.lasted}` : '';
    return [line(from, how, now + before)];
  });
  const outages = service.outages.map(({ from, lasted }) => line(from, 'out', `${noHost(service)} ${lasted}`));
  return [...lines, ...outages].sort((one, other) => one.time - other.time);
}

/** The label of a service's lane. */
const outage = ({ name, totals }) => totals ? `${name}. ${totals}` : name;

/** The tooltip of a service's lane. */
function tellService(service, time) {
  const span = service.changes[upTo(service.changes, time, change => change.from) - 1];
  if (!span) return '';
  const since = ({ from }) => `, from ${moment(from, 6)}`;
  const told = [];
  if (span.how === 'twice') told.push(tellSplitBrain(service, span.all, span.splitBrain?.lasted) + since(span.splitBrain ?? span));
  if (span.how === 'served') told.push(`served by ${hostNames(span.all)}${since(span)}`);
  if (span.how === 'never') told.push(span.removed ? 'not configured' : 'not served yet');
  if (span.outage) told.push(`${noHost(service)} ${span.outage.lasted}${since(span.outage)}`);
  if (span.outage && span.all.length) told.push(`clients still send to a host other than ${hostNames(span.all)}`);
  return told.join('\n');
}
