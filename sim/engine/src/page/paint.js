// Drawing on canvases, in the page's colours.

const colours = {};
const HOST_COLOURS = 8;
const hostColour = host => colours['host' + host % HOST_COLOURS];

/** Reads the colours of the theme in use. */
function readColours() {
  const style = getComputedStyle(document.documentElement);
  const names = ['paper', 'ink', 'soft', 'line', 'wash', 'bad', 'on-bad', 'off', 'on-off', 'unwell', 'fault', 'caution'];
  for (let host = 0; host < HOST_COLOURS; host++) names.push('host' + host);
  colours.font = `11px ${getComputedStyle(document.body).fontFamily}`;
  names.forEach(name => { colours[name] = style.getPropertyValue('--' + name).trim(); });
}

/** A canvas ready to be drawn on, in the page's own pixels. */
function begin(canvas, width, height) {
  const ratio = devicePixelRatio || 1;
  const [wide, high] = [Math.round(width * ratio), Math.round(height * ratio)];
  if (canvas.width !== wide || canvas.height !== high) Object.assign(canvas, { width: wide, height: high });
  const pen = canvas.getContext('2d');
  pen.setTransform(ratio, 0, 0, ratio, 0, 0);
  pen.clearRect(0, 0, width, height);
  pen.font = colours.font;
  pen.textBaseline = 'middle';
  return pen;
}

/** The first of these texts that fits into the part of a box that can be seen; else nothing. */
function write(pen, texts, left, right, middle, colour) {
  const from = Math.max(left, 0) + 5;
  const room = Math.min(right, pen.canvas.width / (devicePixelRatio || 1)) - from - 3;
  // Not even one character: most boxes of a long time, and measuring takes long.
  if (room < 6) return;
  const text = texts.find(text => pen.measureText(text).width <= room);
  if (!text) return;
  pen.fillStyle = colour;
  pen.fillText(text, from, middle);
}

/** Slanted lines over a box, for those who do not see its colour. */
function hatch(pen, left, top, width, height, colour) {
  pen.save();
  pen.beginPath();
  pen.rect(left, top, width, height);
  pen.clip();
  pen.strokeStyle = colour;
  pen.lineWidth = 1;
  pen.beginPath();
  const first = Math.floor(Math.max(left, 0) / 6) * 6 - height;
  for (let x = first; x < Math.min(left + width, pen.canvas.width); x += 6) {
    pen.moveTo(x, top + height);
    pen.lineTo(x + height, top);
  }
  pen.stroke();
  pen.restore();
}

// What is too short for a pixel is drawn so much lower, but never too low to be seen.
const LOWEST = 0.4;

/**
 * Calls `draw` with the left and right end of each span in view, and the height it has: 1, or the part of
 * its pixel that spans narrower than one fill together. So a day costs no more to draw than a minute.
 */
function drawSpans(list, scale, least, wanted, draw) {
  let narrow = null;
  const drawNarrow = () => {
    if (!narrow) return;
    const { span, pixel, filled } = narrow;
    narrow = null;
    draw(span, pixel, pixel + Math.max(least, 1), Math.min(Math.max(filled, LOWEST), 1));
  };
  for (let at = Math.max(upTo(list, scale.from, span => span.from) - 1, 0); at < list.length; at++) {
    const span = list[at];
    if (span.from > scale.to) break;
    if (span.to < scale.from || !wanted(span)) continue;
    const left = scale.x(span.from);
    const right = scale.x(span.to);
    if (right - left < 1) {
      const pixel = Math.floor(left);
      if (narrow?.pixel !== pixel) drawNarrow();
      narrow ??= { span, pixel, filled: 0 };
      narrow.filled += right - left;
    } else {
      drawNarrow();
      draw(span, left, Math.max(right, left + least), 1);
    }
  }
  drawNarrow();
}

const scaleOf = (from, to, width) => ({ from, to, width, x: time => (time - from) / (to - from) * width });

const SERVICE_HEIGHT = 20;

/** Who serves something: a host's colour, split between two; dark where none does. */
function paintService(pen, seen, scale, none = '') {
  const height = SERVICE_HEIGHT - 3;
  drawSpans(seen, scale, 0.5, span => span.how === 'served', (span, left, right) => {
    pen.fillStyle = hostColour(span.by);
    pen.fillRect(left, 0, right - left, height);
    write(pen, [hostName(span.by), shortName(span.by)], left, right, height / 2 + 0.5, colours.ink);
  });
  drawSpans(seen, scale, 0.5, span => span.how === 'never', (span, left, right) => {
    pen.fillStyle = colours.line;
    pen.fillRect(left, height / 2, right - left, 1);
  });
  drawSpans(seen, scale, 2, span => span.how === 'twice', (span, left, right, part) => {
    if (right - left < 4) {
      pen.fillStyle = colours.ink;
      return pen.fillRect(left, height * (1 - part), right - left, height * part);
    }
    const share = height / span.all.length;
    span.all.forEach((host, place) => {
      pen.fillStyle = hostColour(host);
      pen.fillRect(left, place * share, right - left, share);
    });
    pen.strokeStyle = colours.ink;
    pen.lineWidth = 1.5;
    pen.strokeRect(left + 0.75, 0.75, Math.max(right - left - 1.5, 0.5), height - 1.5);
    const names = [hostName, shortName].map(name => span.all.map(name).join(' + '));
    write(pen, names, left, right, height / 2 + 0.5, colours.ink);
  });
  drawSpans(seen, scale, 2, span => span.how === 'out', (span, left, right, part) => {
    pen.fillStyle = colours.bad;
    pen.fillRect(left, height * (1 - part), right - left, height * part);
    write(pen, [`${none} ${during(span)}`, during(span).replace('for ', '')], left, right, height / 2 + 0.5, colours['on-bad']);
  });
}

/** An overlap that stops the run has no length, so a label points at it. */
function paintFinalOverlap(pen, span, scale) {
  if (span.from < scale.from || span.from > scale.to) return;
  const height = SERVICE_HEIGHT - 3;
  const text = `split brain: ${span.all.map(shortName).join(' + ')}`;
  const tip = scale.x(span.from);
  const left = tip - pen.measureText(text).width - 22;
  pen.fillStyle = colours.ink;
  pen.beginPath();
  [[left, 0], [tip - 10, 0], [tip, height / 2], [tip - 10, height], [left, height]].forEach(point => pen.lineTo(...point));
  pen.fill();
  write(pen, [text], left, tip, height / 2 + 0.5, colours.paper);
}

// Hosts that are well may still differ: a master, a replica.
const ROLES = new Set(hosts.flat().map(span => span.shown).filter(shown => meaning(shown).well)).size > 1;
const STATE_HEIGHT = 18;
const FAULT_HEIGHT = 16;

/** How a host is: a thin line while it is well, a box with words while it is not. */
function paintStates(pen, states, host, scale) {
  const height = STATE_HEIGHT - 3;
  drawSpans(states, scale, 0.5, span => meaning(span.shown).well, (span, left, right) => {
    pen.fillStyle = hostColour(host);
    pen.fillRect(left, height - 4, right - left, 4);
    if (ROLES) write(pen, [meaning(span.shown).means], left, right, 5, colours.soft);
  });
  drawSpans(states, scale, 1, span => !meaning(span.shown).well, (span, left, right, part) => {
    const dark = '#-'.includes(span.shown);
    pen.fillStyle = dark ? colours.off : colours.unwell;
    pen.fillRect(left, height * (1 - part), right - left, height * part);
    if (span.shown === '-' && right - left > 4) hatch(pen, left, 0, right - left, height, colours.soft);
    const { means } = meaning(span.shown);
    write(pen, [means, span.shown], left, right, height / 2 + 0.5, dark ? colours['on-off'] : colours.ink);
  });
}

/** Faults in rows: a mark where each begins, a line for as long as it lasts, its words where there is room. */
function paintFaults(pen, rows, top, scale) {
  rows.forEach((row, place) => {
    const y = top + place * FAULT_HEIGHT;
    let next = Infinity;
    for (let at = upTo(row, scale.to, fault => fault.at) - 1; at >= 0; at--) {
      const fault = row[at];
      const left = scale.x(fault.at);
      const right = scale.x(fault.until ?? fault.at);
      if (right < 0 && left < -400) break;
      pen.fillStyle = colours.fault;
      // Where many stand close together, only that there are some can be seen.
      if (next - left > 6) pen.fillRect(left, y, 1.5, FAULT_HEIGHT - 3);
      pen.fillRect(left, y + FAULT_HEIGHT - 4, Math.max(right - left, 1.5), 1.5);
      if (right >= 0) {
        const words = [fault.words, `${fault.words.split(' ')[0]} …`];
        write(pen, words, left, Math.min(next, scale.width) - 2, y + FAULT_HEIGHT / 2 - 2, colours.ink);
      }
      next = left;
    }
  });
}

/** Times along the top, as round as they can be. */
function paintAxis(pen, scale) {
  const steps = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 10800, 21600, 43200, 86400, 604800, 2419200];
  const least = (scale.to - scale.from) / scale.width * (recorded ? 110 : 80) / SECOND;
  let step = steps.find(step => step >= least) ?? steps[steps.length - 1] * Math.ceil(least / 2419200);
  for (const part of [0.5, 0.2, 0.1, 0.05, 0.02, 0.01, 0.005, 0.002, 0.001, 0.0005, 0.0002, 0.0001]) {
    if (part >= least) step = part;
  }
  const offset = (run.began ?? 0) % (86400 * SECOND);
  const digits = Math.max(Math.ceil(-Math.log10(step) - 0.01), 0);
  for (let tick = Math.ceil((scale.from + offset) / SECOND / step); tick * step * SECOND - offset <= scale.to; tick++) {
    const time = tick * step * SECOND - offset;
    const [x, label] = [scale.x(time), moment(time, digits)];
    const half = pen.measureText(label).width / 2;
    pen.fillStyle = colours.line;
    pen.fillRect(x, 14, 1, 6);
    pen.fillStyle = colours.soft;
    pen.fillText(label, Math.min(Math.max(x, half), scale.width - half) - half, 7);
  }
}
