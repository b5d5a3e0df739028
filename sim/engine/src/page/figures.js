// The figures of a run in words: its summary, its outages, and the changes of each service.

function addSummary() {
  const { verdict, tone, caveat, result, invariants, downtime, exits } = run.summary;
  element('verdict').textContent = verdict;
  element('verdict').className = tone;
  element('caveat').hidden = !caveat;
  // An incident's cause comes before remarks about its recordings.
  if (recorded) element('summary').after(element('caveat'));
  // Every other part was between backticks.
  element('caveat').append(...(caveat ?? '').split('`').map((part, at) => at % 2 ? make('code', {}, part) : part));
  const faults = run.faults.filter(fault => fault.text !== 'heal').length;
  const size = `${counted(run.nodes, 'host')}, ${counted(faults, 'fault')}, ${lasting(run.end)} ${recorded ? 'recorded' : 'simulated'}. `;
  element('summary').textContent = rehearsal ? result : recorded ? `${result} ${size}` : size + result;
  addDetails('invariants', `Invariants that held: ${invariants.map(([name]) => name).join(', ')}`,
    definitions(invariants.map(([name, statement]) => [name, statement.replaceAll('`', '')])));
  addDetails('exits', `Daemon exits${run.failure ? '' : ', expected under these faults'}`,
    exits.map(exit => make('li', {}, withHostNames(exit))));
  if (!downtime) return;
  element('causes').hidden = false;
  element('causes-heading').textContent = `Why ${downtime[0]} was down`;
  element('causes').lastElementChild.append(...definitions(downtime[1].map(([cause, time]) => [lasting(time), cause])));
}

function addStretches() {
  element('worst').hidden = !run.stretches.length;
  // What broke comes before what is only measured.
  if (run.failure) element('timeline').after(element('worst'), element('causes'));
  element('stretches').append(...run.stretches.map(({ services: places, twice, from, to, hosts }) => {
    const [first, ...others] = places.sort((one, other) => one - other).map(place => services[place].name);
    const name = others.length ? `${first} and ${counted(others.length, 'other')}` : first;
    const told = twice ? `split brain: ${name} on ${others.length ? 'two hosts' : hostNames(hosts)}` : `downtime of ${name}`;
    const words = make('span', {}, told);
    return make('li', { class: twice ? 'twice' : 'out' }, make('b', {}, from === run.end ? 'at end' : lasting(to - from)),
      make('p', {}, timeLink(spanTarget(from, to), 'timeline', words), ` at ${moment(from, 0)}`), messageLinks(from, to));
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

/** Says in words what the lanes show. */
function tellView() {
  const told = services.filter(service => service.for_clients).map(service => {
    const out = service.seen.filter(span => span.how === 'out' && span.to > view.from && span.from < view.to)
      .reduce((sum, span) => sum + Math.min(span.to, view.to) - Math.max(span.from, view.from), 0);
    return { name: service.name, out };
  }).filter(({ out }) => out).sort((one, other) => other.out - one.out);
  const words = told.slice(0, 4).map(({ name, out }) => `${name} for ${lasting(out)}`).join(', ');
  const more = told.length > 4 ? `, and ${told.length - 4} more` : '';
  element('in-view').textContent = words ? `No answer from ${words}${more}.` : '';
}

/** Changes of a service as lines beside those of the trace. */
function serviceLines(service) {
  const lines = [];
  service.seen.forEach((span, at) => {
    const before = service.seen[at - 1];
    const after = before?.how === 'out' && !untilRepaired(before) ? `, after ${lasting(before.to - before.from)}` : '';
    const by = hostNames(span.all);
    const served = service.for_clients ? 'served by ' : '';
    const told = {
      never: span.removed && before ? 'removed from the configuration' : null,
      out: `${service.for_clients ? 'no answer' : 'none'} ${during(span)}`,
      served: `${served}${by}${after}`,
      twice: `${service.for_clients ? 'split brain: ' : ''}${served}${by} at once, ${during(span)}`,
    }[span.how];
    if (told) lines.push({ time: span.from, host: null, kind: service.name, text: told, style: span.how, event: true });
  });
  return lines;
}

/** The time that a service was out, in words. */
function outage(service) {
  const sum = how => service.seen.reduce((sum, span) => sum + (span.how === how ? span.to - span.from : 0), 0);
  const [out, twice] = [sum('out'), sum('twice')];
  const split = finalOverlap(service) ? 'split brain at the failure' : `${lasting(twice)} of split brain`;
  return `${service.name}: ${lasting(out)} of downtime, ${split}`;
}

/** The tooltip of a service's lane. */
function tellService(service, time) {
  const none = service.for_clients ? 'no answer' : 'none';
  const span = service.seen[upTo(service.seen, time, span => span.from) - 1];
  if (!span) return '';
  const told = {
    served: `served by ${hostNames(span.all)}`,
    twice: `${service.for_clients ? 'split brain: ' : ''}served by ${hostNames(span.all)} at once`,
    out: span.all.length ? `no answer: clients still send to a host other than ${hostNames(span.all)}` : none,
    never: span.removed ? 'not configured' : 'not served yet',
  };
  return `${told[span.how]}, for ${lasting(span.to - span.from)} from ${moment(span.from)}`;
}
