// Building the page from text nodes, and wording times. Nothing from the server is ever parsed as HTML.
"use strict";

const SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE, DAY = 24 * HOUR;
/** The hues of the nodes. They avoid red and green, which are for verdicts. */
const HUES = [217, 268, 182, 42, 322, 196, 244, 62];

/** @typedef {{name: string, number?: number}} Host A node, or without a number a host that has left the cluster. */
/** @typedef {{kind: string, micros?: number}} Figure A downtime, as `downtime.rs` has it. */
/** @typedef {Node | string | null | undefined | false} Child */

/** @param {string} id */
const byId = (id) => document.getElementById(id);

/**
 * @param {string} tag
 * @param {string} classes
 * @param {...(Child | Child[])} children Those that are missing or false are left out.
 */
function element(tag, classes, ...children) {
  const node = document.createElement(tag);
  if (classes) node.className = classes;
  for (const child of children.flat()) if (child) node.append(child);
  return node;
}

/**
 * Gives a parent these children, and keeps those that are unchanged, so that the focus and a selection survive a poll.
 * @param {Node} parent
 * @param {(Node | string)[]} children
 */
function update(parent, children) {
  const old = [...parent.childNodes];
  children.forEach((child, at) => {
    const wanted = typeof child === "string" ? document.createTextNode(child) : child;
    const present = old[at];
    if (!present) parent.appendChild(wanted);
    else if (present.isEqualNode(wanted)) return;
    else if (present.cloneNode().isEqualNode(wanted.cloneNode())) update(present, [...wanted.childNodes]);
    else present.replaceWith(wanted);
  });
  for (const surplus of old.slice(children.length)) surplus.remove();
}

/** Such as "1 node" or "2 nodes". */
const counted = (count, one, several) => `${count} ${count === 1 ? one : several}`;

/** @param {string} text A sentence in which commands stand between backticks. */
function sentence(text) {
  return text.split("`").map((part, at) => (at % 2 ? element("code", "", part) : part));
}

/**
 * @param {HTMLElement} node
 * @param {Host} host
 */
function inColourOf(node, host) {
  node.style.setProperty("--hue", String(HUES[(host.number ?? 0) % HUES.length]));
  node.style.setProperty("--saturation", host.number === undefined ? "0%" : "65%");
  return node;
}

/** @param {string} text Names or an address. If it is long, it wraps after its dots and colons, and not within a number. */
function breakable(text) {
  return text.length <= 16 ? [text] : text.match(/[^.:]+[.:]*|[.:]+/g).flatMap((part) => [element("wbr", ""), part]).slice(1);
}

/** @param {Host} host */
const hostName = (host) => inColourOf(element("span", "host", breakable(host.name)), host);

/** @param {number} length How long something has lasted so far, such as "7 s" or "2 h 59 min". */
function elapsed(length) {
  return length < 2 * MINUTE ? `${Math.max(0, Math.floor(length / SECOND))} s` : duration(length, Math.floor);
}

/**
 * A length such as "412 ms", "23.4 s" or "3 h 5 min".
 * @param {number} length
 * @param {(value: number) => number} round A bound is rounded so that it stays true.
 */
function duration(length, round) {
  if (length < SECOND) return `${round(length)} ms`;
  if (length < 2 * MINUTE) return `${(round(length / 100) / 10).toFixed(1)} s`;
  const units = [[DAY, "d"], [HOUR, "h"], [MINUTE, "min"], [SECOND, "s"]];
  const at = units.findIndex(([unit]) => length >= unit);
  const [large, largeName] = units[at];
  const [small, smallName] = units[at + 1];
  const rounded = round(length / small) * small;
  const rest = (rounded % large) / small;
  return `${Math.floor(rounded / large)} ${largeName}${rest > 0 ? ` ${rest} ${smallName}` : ""}`;
}

/** @param {Figure} figure */
function downtime({ kind, micros }) {
  const length = micros / 1000;
  switch (kind) {
    case "at_least":
      return `≥ ${duration(length, Math.floor)}`;
    case "exact":
    case "at_most":
      // The daemon cannot tell a shorter downtime from none.
      if (length < 100) return "< 0.1 s";
      return kind === "exact" ? duration(length, Math.round) : `≤ ${duration(length, Math.ceil)}`;
    case "none":
      return "none";
    case "none_seen":
      return "none seen";
    case "ongoing":
      return "ongoing";
    default:
      return "unknown";
  }
}

/** @param {number} time As "2027-01-04 16:43:46", in UTC. */
const dateAndTime = (time) => new Date(time).toISOString().slice(0, 19).replace("T", " ");

/**
 * The same without the date, if that is today's.
 * @param {number} time
 * @param {number} now
 */
function moment(time, now) {
  return dateAndTime(time).slice(Math.floor(time / DAY) === Math.floor(now / DAY) ? 11 : 0);
}
