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
  node.append(...children.flat().filter(Boolean));
  return node;
}

/**
 * Gives a parent these children, and keeps those that are unchanged, so that the focus and a selection survive a poll.
 * @param {Node} parent
 * @param {(Node | string)[]} children
 */
function update(parent, children) {
  children.forEach((child, at) => {
    const wanted = typeof child === "string" ? document.createTextNode(child) : child;
    const present = parent.childNodes[at];
    if (!present) parent.appendChild(wanted);
    else if (present.cloneNode().isEqualNode(wanted.cloneNode())) update(present, [...wanted.childNodes]);
    else present.replaceWith(wanted);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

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

/** @param {Host} host */
const hostName = (host) => inColourOf(element("span", "host", host.name), host);

/** @param {number} length In whole units, such as "4 min". */
function roughly(length) {
  const [unit, name] = [[DAY, "d"], [HOUR, "h"], [MINUTE, "min"]].find(([unit]) => length >= 2 * unit) ?? [SECOND, "s"];
  return `${Math.max(0, Math.floor(length / unit))} ${name}`;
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
