// The timeline: a lane for each address, duty and host, the whole run above them.

const lanes = [];
const timeline = element('lanes');
const marks = element('marks');
const overview = element('overview');
let plotWidth = 0;

/** A lane with its name, painted while it is in sight. `height` tells how high it has to be for a time. */
function addLane(name, title, height, paint, tell, host, of) {
  const canvas = make('canvas', { role: 'img', 'aria-label': title });
  const label = make('span', {}, name);
  if (host !== undefined) {
    const colour = make('i', {});
    colour.style.background = `var(--host${host % HOST_COLOURS})`;
    label.prepend(colour);
  }
  const row = make('div', { class: host === undefined ? 'lane' : 'lane host' }, label, canvas);
  timeline.append(row);
  lanes.push({ row, label, canvas, heightFor: height, height: 0, paint, tell, host, of });
  return row;
}

const heading = words => timeline.append(make('h3', {}, words));

/** The overlap that began as the run failed, if a service has one. */
const finalOverlap = service => run.failure && service.for_clients
  && service.seen.find(span => span.how === 'twice' && span.from === run.end);

function addService(service) {
  const none = service.for_clients ? 'no answer' : 'none';
  const overlap = finalOverlap(service);
  const paint = (pen, scale) => {
    paintService(pen, service.seen, scale, none);
    if (overlap) paintFinalOverlap(pen, overlap, scale);
  };
  return addLane(service.name, outage(service), () => SERVICE_HEIGHT, paint, time => tellService(service, time));
}

/** Puts faults that overlap below each other, in a few rows at most. */
function inRows(faults) {
  const rows = [];
  faults.forEach(fault => {
    const free = rows.find(row => (row[row.length - 1].until ?? row[row.length - 1].at) <= fault.at);
    if (free) free.push(fault);
    else if (rows.length < 4) rows.push([fault]);
    else rows[rows.length - 1].push(fault);
  });
  return rows;
}

/** How many rows have something to show in a time. */
function rowsIn(rows, from, to) {
  const met = row => {
    const last = row[upTo(row, to, fault => fault.at) - 1];
    return last && (last.until ?? last.at) >= from;
  };
  return rows.reduce((used, row, place) => met(row) ? place + 1 : used, 0);
}

const tellFaults = (faults, time, near) => faults
  .filter(fault => fault.at - near <= time && time <= (fault.until ?? fault.at) + near)
  .map(fault => fault.lasted ? `${fault.text}, ${fault.lasted}` : fault.text);

/** A fault's text in the lane of its host. The texts of rehearsals and incidents end with the host. */
const without = (text, host) => text.replace(`${rehearsal || recorded ? ':' : ''} ${host}`, '');

function addHost(of, states, host) {
  // A fault of all hosts is told once, above them.
  const faults = of.faults.filter(fault => fault.hosts.includes(host) && fault.hosts.length < run.nodes);
  const rows = inRows(faults.map(fault => {
    const alone = fault.hosts.length === 1;
    return { ...fault, words: alone ? without(fault.text, hostName(host)) : fault.text };
  }));
  const paint = (pen, scale) => {
    paintStates(pen, states, host, scale);
    paintFaults(pen, rows, STATE_HEIGHT, scale);
  };
  const tell = (time, near) => {
    const span = states[upTo(states, time, span => span.from) - 1];
    return [span ? meaning(span.shown).means : '', ...tellFaults(faults, time, near)].join('\n');
  };
  const height = (from, to) => STATE_HEIGHT + rowsIn(rows, from, to) * FAULT_HEIGHT + 5;
  return addLane(hostName(host), `${hostName(host)} and its faults`, height, paint, tell, host, of);
}

/** Adds a lane for each; of very many only those with most trouble are shown at first. */
function addMany(things, what, add, trouble) {
  const rows = things.map(add);
  if (things.length <= MANY) return;
  const order = things.map((thing, at) => at).sort((one, other) => trouble(things[other], other) - trouble(things[one], one));
  const hidden = order.slice(MANY).map(at => rows[at]);
  hidden.forEach(row => { row.hidden = true; });
  const button = make('button', { type: 'button' }, `Show ${number(hidden.length)} more ${what}`);
  button.addEventListener('click', () => {
    hidden.forEach(row => { row.hidden = false; });
    button.remove();
    timeline.focus({ preventScroll: true });
    settle();
  });
  timeline.append(button);
}
const MANY = 16;
const timeOut = service => service.seen.reduce((sum, span) => sum + (span.how === 'out' ? span.to - span.from : 0), 0);
const timeUnwell = states => states.reduce((sum, span) => sum + (meaning(span.shown).well ? 0 : span.to - span.from), 0);

function addLanes() {
  addLane(recorded ? 'UTC' : '', 'Time', () => 20, paintAxis, () => '');
  const addresses = services.filter(service => service.address);
  const used = services.filter(service => service.for_clients && !service.address);
  if (addresses.length) heading(recorded ? 'Virtual IPs' : 'Virtual IPs, as a client sees them');
  addMany(addresses, 'addresses', addService, service => finalOverlap(service) ? run.end : timeOut(service));
  if (used.length) heading('Served to clients');
  addMany(used, 'lanes', addService, timeOut);
  addOperations();
  heading('Hosts and their faults');
  services.filter(service => !service.for_clients).forEach(addService);
  const common = run.faults.filter(fault => !fault.hosts.length || fault.hosts.length === run.nodes);
  if (common.length) {
    const rows = inRows(common.map(fault => ({ ...fault, words: without(fault.text, 'all') })));
    const height = (from, to) => Math.max(rowsIn(rows, from, to), 1) * FAULT_HEIGHT + 5;
    const paint = (pen, scale) => paintFaults(pen, rows, 2, scale);
    const tell = (time, near) => tellFaults(common, time, near).join('\n');
    addLane('all hosts', 'Faults of all hosts', height, paint, tell);
  }
  addMany(hosts, 'hosts', addHost.bind(null, run), timeUnwell);
  if (!run.passing) return;
  heading(`The nearest run that passes: ${run.passing.title}`);
  addMany(servicesOf(run.passing), 'lanes', addService, timeOut);
  addMany(hostsOf(run.passing), 'hosts', addHost.bind(null, run.passing), timeUnwell);
}

// Below the whole run, what the lanes show of it is drawn out to their width.
const FUNNEL = 16;

/** The whole run: when something was not served, and where the lanes below are. */
function paintOverview() {
  const scale = scaleOf(0, run.end, plotWidth);
  const height = overview.clientHeight - FUNNEL;
  const pen = begin(overview.firstElementChild, plotWidth, overview.clientHeight);
  pen.fillStyle = colours.wash;
  pen.fillRect(0, 0, plotWidth, height);
  pen.beginPath();
  pen.moveTo(scale.x(view.from), height);
  pen.lineTo(scale.x(view.to), height);
  pen.lineTo(plotWidth, height + FUNNEL);
  pen.lineTo(0, height + FUNNEL);
  pen.fill();
  pen.strokeStyle = colours.line;
  pen.beginPath();
  [[view.from, 0.5], [view.to, plotWidth - 0.5]].forEach(([time, below]) => {
    pen.moveTo(scale.x(time), height);
    pen.lineTo(below, height + FUNNEL);
  });
  pen.stroke();
  const used = services.filter(service => service.for_clients).map(service => service.seen);
  // Without anything that clients use, when hosts were not well.
  const rows = used.length ? used : hosts;
  const share = (height - 8) / rows.length;
  rows.forEach((spans, place) => {
    const bar = (wanted, colour) => drawSpans(spans, scale, 1.5, wanted, (_, left, right, part) => {
      const full = Math.max(share - (share > 3 ? 1 : 0), 1);
      pen.fillStyle = colour;
      pen.fillRect(left, 4 + place * share + full * (1 - part), right - left, full * part);
    });
    bar(span => span.shown && !meaning(span.shown).well, colours.soft);
    bar(span => span.how === 'twice', colours.caution);
    bar(span => span.how === 'out', colours.bad);
  });
  if (run.failure) {
    pen.fillStyle = colours.bad;
    pen.fillRect(scale.x(run.failure.at) - 1, 0, 2, height);
  }
  const frame = element('window').style;
  frame.left = `${view.from / run.end * 100}%`;
  frame.width = `${(view.to - view.from) / run.end * 100}%`;
}

const inSight = box => box.bottom > -200 && box.top < innerHeight + 200;

/** Gives each lane room for what it shows; while the picture moves it only grows. */
function fitLanes(moving) {
  lanes.forEach(lane => {
    const height = Math.max(lane.heightFor(view.from, view.to), moving ? lane.height : 0);
    if (height === lane.height) return;
    lane.height = height;
    lane.canvas.style.height = `${height}px`;
  });
}

function paintLanes(all = false) {
  fitLanes(all !== true);
  const scale = scaleOf(view.from, view.to, plotWidth);
  const seen = lanes.filter(({ row }) => !row.hidden && (all === true || inSight(row.getBoundingClientRect())));
  seen.forEach(({ canvas, height, paint }) => paint(begin(canvas, plotWidth, height), scale));
  for (const mark of marks.children) {
    const x = scale.x(mark.dataset.at);
    mark.style.left = `${x}px`;
    mark.hidden = x < 0 || x > plotWidth;
    mark.classList.toggle('late', x > plotWidth / 2);
  }
}

// Up to so many lanes are also painted out of sight, for a picture of the whole page.
const PAINTED_MAX = 100;

/** Once nothing moves any more. */
function settle() {
  fitLanes(false);
  paintLanes(lanes.filter(({ row }) => !row.hidden).length <= PAINTED_MAX);
}

// Labels get this share of the width at most. Longer ones stand above their lanes, so that none is cut.
const LABEL_SHARE_MAX = 0.36;
// In pixels: the gap after a label, and the colour before a host's.
const LABEL_GAP = 12;
const SWATCH = 16;

/** Divides the width between labels and lanes. */
function measure() {
  const section = element('timeline');
  const { fontSize, fontFamily } = getComputedStyle(lanes[0].label);
  const pen = document.createElement('canvas').getContext('2d');
  pen.font = `${fontSize} ${fontFamily}`;
  // All digits are as wide as the zero.
  const widths = lanes.map(({ label, host }) => (
    pen.measureText(label.textContent.replace(/\d/g, '0')).width + (host === undefined ? 0 : SWATCH)));
  const needed = Math.ceil(Math.max(...widths)) + LABEL_GAP;
  const isStacked = needed > section.clientWidth * LABEL_SHARE_MAX;
  section.classList.toggle('stacked', isStacked);
  section.style.setProperty('--label', `${isStacked ? 0 : needed}px`);

  plotWidth = overview.clientWidth;
  settle();
  repaint();
}

function whenWidthChanges(box, adapt) {
  let width = box.clientWidth;
  new ResizeObserver(() => {
    if (box.clientWidth === width) return;
    width = box.clientWidth;
    // Adapting changes the height, which an observer must not do.
    requestAnimationFrame(adapt);
  }).observe(box);
}
