// All that a daemon knew, at the moments that the file has.

/** Opens the state of a host in this run or the passing one that is nearest to a time. */
function showState(of, host, time) {
  const { words, states } = of.close_up;
  const own = states.filter(([, whose]) => whose === host);
  const distances = own.map(([at]) => Math.abs(at - time));
  const place = distances.indexOf(Math.min(...distances));
  const [at, , lines] = own[place] ?? [time, host, []];
  const before = new Set(own[place - 1]?.[2] ?? lines);
  const which = of === run ? '' : ', in the run that passes';
  element('state-heading').textContent = `${hostName(host)} at ${moment(at, 3)}${which}`;
  const shown = lines.map(line => make(before.has(line) ? 'span' : 'mark', {}, `${withIdsExplained(words[line])}\n`));
  element('state').lastElementChild.replaceChildren(...own.length ? shown : ['No state of this host is in the file.']);
  for (const [id, other] of [['state-earlier', own[place - 1]], ['state-later', own[place + 1]]]) {
    Object.assign(element(id), { disabled: !other, onclick: () => showState(of, host, other[0]) });
  }
  if (!element('state').open) element('state').showModal();
}
