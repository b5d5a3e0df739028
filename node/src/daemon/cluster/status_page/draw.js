
// Draws one answer of /page.json. `page_json.rs` has its fields.

/** A narrow screen shows so many rows at first, so that the nodes and the moves are within reach. `page.css` hides the others. */
const ROWS_ON_PHONE = 5;

/**
 * @param {object} page
 * @param {View} view That for which it was requested. The viewer may have gone on since.
 */
function draw(page, view) {
  const { label, sentence: text, tone } = page.verdict;
  byId("verdict").className = `banner ${tone}`;
  update(byId("verdict"), [element("strong", "", label), " ", element("span", "", text)]);
  update(byId("findings"), page.findings.flatMap(finding));
  byId("cluster").hidden = false;
  byId("stale").hidden = false;
  if (view.address !== currentView().address) return;

  const focused = document.activeElement;
  if (view.address) drawHistory(page, view);
  else drawOverview(page, view);
  if (!focused.isConnected) focusOn(focused.dataset.focus);

  byId("legend-omitted").hidden = !byId(view.address ? "chosen" : "overview").querySelector(".omitted");
}

/** @param {string} [key] The `data-focus` of a link or button, which stays the same if that is drawn anew. */
function focusOn(key) {
  if (key) document.querySelector(`#cluster > :not([hidden]) [data-focus="${CSS.escape(key)}"]`)?.focus({ preventScroll: true });
}

function drawOverview(page, view) {
  const { found, paging } = page;
  update(byId("found"), found ? [searchResult(page, view.search.trim())] : []);

  update(byId("address-count"), [found ? `${found.addresses} of ${page.address_count}` : String(page.address_count)]);
  drawRows("addresses", page, found ? "No address matches the search." : "No addresses are configured.");
  byId("all-rows").hidden = page.rows.length <= ROWS_ON_PHONE;
  update(byId("all-rows"), [`Show ${counted(page.rows.length - ROWS_ON_PHONE, "more row", "more rows")}`]);
  drawPageLink("previous-rows", paging.before, `← ${counted(paging.before, "earlier row", "earlier rows")}`, view, paging.page - 1);
  drawPageLink("next-rows", paging.after, `${counted(paging.after, "further row", "further rows")} →`, view, paging.page + 1);

  const nodes = page.nodes.filter((node) => !found?.nodes.length || found.nodes.includes(node.number));
  const filtered = nodes.length < page.nodes.length && `the search shows ${nodes.length} of ${page.nodes.length}`;
  update(byId("majority"), [[page.majority, filtered && `(${filtered})`].filter(Boolean).join(" ")]);
  update(byId("nodes"), nodes.map((node) => nodeCard(node, page)));

  const older = page.may_have_older_moves && `the last ${page.moves.length}; choose an address for all of its own`;
  update(byId("history-note"), [[older, historyNote(page)].filter(Boolean).join(" · ")]);
  const moves = page.moves.map((move) => moveRow(move, page, element("td", "", addressList(move.addresses, move.time))));
  const noMoves = found ? "No move matches the search." : "No move has been recorded.";
  drawTable("moves", ["Time", "Address", "Move", "Cause", "Downtime"], moves, page.is_past_outdated ? "Not known yet." : noMoves);

  byId("overview").classList.remove("outdated");
}

function searchResult({ found, moves }, search) {
  const addresses = found.addresses > 0 && counted(found.addresses, "address", "addresses");
  const nodes = found.nodes.length > 0 && counted(found.nodes.length, "node", "nodes");
  if (addresses || nodes) return `Found ${[addresses, nodes].filter(Boolean).join(" and ")}.`;
  return moves.length > 0 ? "Found only past moves." : `Nothing matches “${search}”.`;
}

function drawPageLink(id, rows, label, { search }, page) {
  byId(id).hidden = rows === 0;
  byId(id).href = linkTo({ search, page: page > 1 ? String(page) : "" });
  update(byId(id), [label]);
}

function historyNote(page) {
  if (page.is_past_outdated) return "the daemon is still reading the latest moves";
  return page.complete_since !== null && `the history is complete since ${moment(page.complete_since, page.now)}`;
}

function drawHistory(page, view) {
  update(byId("chosen-title"), breakable(page.chosen ?? view.address));
  update(byId("found"), []);

  const absent = page.moves.length > 0 ? "This address is no longer configured." : "This address is not configured in this cluster.";
  update(byId("chosen-note"), page.rows.length > 0 ? [] : [page.chosen ? absent : "This is not an IP address."]);
  byId("chosen-row").parentNode.hidden = page.rows.length === 0;
  drawRows("chosen-row", page, "");

  const count = page.moves.length > 0 && `${counted(page.moves.length, "event", "events")}, the newest first`;
  update(byId("chosen-history-note"), [[count, historyNote(page)].filter(Boolean).join(" · ")]);
  const others = ({ addresses, time }) => moreAddresses(addresses, `with ${counted(addresses.more, "other address", "other addresses")}`, time);
  const moves = page.moves.map((move) => moveRow(move, page, null, others(move)));
  drawTable("history", ["Time", "Move", "Cause", "Downtime"], moves, page.is_past_outdated ? "Not known yet." : "Nothing has been recorded.");
}

/** Removes what belongs to the address that was chosen before. */
function clearHistory() {
  update(byId("chosen-title"), [currentView().address]);
  for (const id of ["found", "chosen-note", "chosen-history-note"]) update(byId(id), []);
  for (const id of ["chosen-row", "history"]) drawTable(id, [], [], "Not known yet.");
}

function finding({ label, tone, text }) {
  if (label === "Next step") return [element("dd", "step", "Next step: ", sentence(text))];
  return [element("dt", `alarm ${tone}`, label), element("dd", "", sentence(text))];
}

/**
 * @param {string} id
 * @param {(string | HTMLElement)[]} headings
 * @param {HTMLElement[]} rows
 * @param {string} ifEmpty
 */
function drawTable(id, headings, rows, ifEmpty) {
  if (rows.length === 0) return update(byId(id), [element("caption", "faint", ifEmpty)]);
  const head = element("tr", "", headings.map((heading) => element("th", typeof heading === "string" ? "" : "time", heading)));
  update(byId(id), [element("thead", "", head), element("tbody", "", rows)]);
}

/** A cell that shows its label on a narrow screen, where the table has no head. */
function labelledCell(label, classes, ...children) {
  const cell = element("td", classes, ...children);
  cell.dataset.label = label;
  return cell;
}

function drawRows(id, page, ifEmpty) {
  const minutes = Number(currentView().period);
  const first = page.rows.reduce((first, row) => Math.min(first, row.spans[0]?.from ?? first), page.now - 10 * SECOND);
  const period = { from: minutes > 0 ? page.now - minutes * MINUTE : first, to: page.now };
  const headings = ["Address", "Served by", "Can take over", axis(period), "Downtime"];
  drawTable(id, headings, page.rows.map((row) => addressRow(row, page, period, minutes)), ifEmpty);
}

/**
 * @param {number | string} host A node's number, or the address of a host that has left the cluster.
 * @returns {Host}
 */
const hostOf = (host, page) => page.nodes.find((node) => node.number === host) ?? { name: String(host) };

const note = (text) => text && element("small", "", sentence(text));

function addressRow(row, page, period, minutes) {
  const since = row.since !== null
    && `for ${row.at_least ? "at least " : ""}${elapsed(page.now - row.since)}, since ${moment(row.since, page.now).slice(0, -3)}`;
  const spans = row.spans.map((span) => ({ ...span, host: span.kind === "served" && hostOf(span.host, page) }));
  const total = row.totals[minutes];
  const unobserved = total.unobserved > 0 && `${row.drawn_for ? "≤ " : ""}${duration(total.unobserved / 1000, Math.ceil)} unknown`;
  return element("tr", row.tone,
    element("td", "", addressList(row.addresses, "row"), note(row.description)),
    labelledCell("Served by", "",
      row.alarm && element("div", "alarm", row.alarm),
      row.holder !== null && hostName(hostOf(row.holder, page)),
      note(row.problem),
      note(since)),
    labelledCell("Can take over", "", standbys(row, page), obstacles(row, page)),
    element("td", "time", timeline(spans, period, row.drawn_for)),
    labelledCell("Downtime", row.tone === "bad" ? "downtime alarm" : "downtime", downtime(total.downtime), note(unobserved)));
}

function standbys(row, page) {
  if (row.standbys.length === 0) return element("span", row.tone === "good" ? "" : "alarm", row.no_standby);
  const names = row.standbys.map((node) => hostOf(node, page).name);
  return nodeList(names, CHARACTERS_OF_STANDBYS, `standbys ${row.addresses.listed[0]}`, (names) => breakable(names.join(", ")));
}

function obstacles(row, page) {
  const texts = row.obstacles.map(([node, why]) => `${hostOf(node, page).name}: ${why}`);
  return nodeList(texts, CHARACTERS_OF_OBSTACLES, `obstacles ${row.addresses.listed[0]}`, (texts) => texts.map(note));
}

function nodeCard(node, page) {
  // Through a proxy, a tunnel or the demo, the nodes' own addresses may lead nowhere, or to other machines.
  const isDirect = Number(location.port || 80) === page.port && !/^(localhost$|127\.|\[::1\]$)/.test(location.hostname);
  const address = element(node.link && isDirect ? "a" : "span", "address faint", node.address);
  if (node.link && isDirect) address.href = node.link;
  return element("li", node.tone,
    element("p", "",
      element("span", "", hostName(node), element("small", "", node.roles)),
      element("strong", node.tone === "good" ? "" : "alarm", sentence(node.state))),
    element("p", "", address, element("span", "faint", `serves ${node.serves}`)),
    element("ul", "tags", node.tags.map((tag) => element("li", tag.is_bad ? "alarm bad" : "", tag.text))));
}

/**
 * @param {?HTMLElement} addressCell
 * @param {Child[]} belowCause
 */
function moveRow(move, page, addressCell, belowCause = []) {
  const unobserved = move.unobserved?.map((time) => moment(time, page.now));
  const isOngoing = move.downtime?.kind === "ongoing";
  const whose = move.downtime?.micros >= 100_000 && move.downtime_of && element("small", "", breakable(move.downtime_of));
  return element("tr", "",
    element("td", "faint", moment(move.time, page.now), note(move.is_found && "or before")),
    addressCell,
    element("td", "wide", route(move, page)),
    element("td", "wide",
      sentence(move.why),
      note(unobserved && `unknown from ${unobserved[0]} to ${unobserved[1]}: no node observed that time`),
      note(move.is_local && `only in the history of ${page.source.name}`),
      belowCause),
    move.downtime
      ? labelledCell("Downtime", isOngoing ? "downtime alarm bad" : "downtime", downtime(move.downtime), whose)
      : element("td", "downtime"));
}

function route({ from, to, downtime, is_unserved }, page) {
  const name = (host) => hostName(hostOf(host, page));
  const faint = (text) => element("span", "faint", text);
  if (!downtime) return [faint("placed on "), name(to)];
  if (to !== null && to === from) return [faint("stayed on "), name(to)];

  const nobody = is_unserved ? element("span", "alarm bad", "no node") : element("span", "alarm warning", "unknown");
  const target = element("span", "target", faint("→ "), to === null ? nobody : name(to));
  return [from === null ? faint("no known node") : name(from), " ", target];
}
