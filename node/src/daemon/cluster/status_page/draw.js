
// Draws one answer of /page.json. `page_json.rs` has its fields.

const ROWS_MAX = 50;
const ADDRESSES_IN_ROW = 3;
/** With fewer addresses than this, there is nothing to search for. */
const SEARCH_FROM = 8;

function draw(page) {
  const { label, sentence: text, tone } = page.verdict;
  byId("verdict").className = `banner ${tone}`;
  update(byId("verdict"), [element("strong", "", label), " ", element("span", "", text)]);
  update(byId("findings"), page.findings.flatMap(finding));
  drawAddresses(page);
  update(byId("majority"), [page.majority]);
  update(byId("nodes"), page.nodes.map((node) => nodeCard(node, page)));
  const dropped = page.complete_since !== null && `the history is complete since ${moment(page.complete_since, page.now)}`;
  update(byId("history-note"), [page.is_past_outdated ? "the daemon is still reading the latest ones" : dropped || ""]);
  const moves = page.moves.map((move) => moveRow(move, page));
  drawTable("moves", ["Time", "Address", "Move", "Cause", "Downtime"], moves, page.is_past_outdated ? "Not known yet." : "No move has been recorded.");
  byId("cluster").hidden = false;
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

function drawAddresses(page) {
  const count = page.rows.reduce((sum, row) => sum + row.addresses.length, 0);
  const query = byId("search").value.trim().toLowerCase();
  const found = page.rows.map((row) => matching(row, query)).filter((row) => row.addresses.length > 0);
  const shown = found.slice(0, ROWS_MAX);
  const minutes = Number(document.querySelector("#ranges [aria-pressed=true]").dataset.minutes);
  const first = shown.reduce((first, row) => Math.min(first, row.spans[0]?.from ?? first), page.now - 10 * SECOND);
  const period = { from: minutes > 0 ? page.now - minutes * MINUTE : first, to: page.now };
  const headings = ["Address", "Served by", "Can take over", axis(period), "Downtime"];
  const ifEmpty = count > 0 ? "No address matches the search." : "No addresses are configured.";
  drawTable("addresses", headings, shown.map((row) => addressRow(row, period, minutes)), ifEmpty);
  update(byId("address-count"), [String(count)]);
  update(byId("more-rows"), found.length > ROWS_MAX ? [`${found.length - ROWS_MAX} more rows: search to see them.`] : []);
  byId("search").hidden = count < SEARCH_FROM && !query;
  byId("legend-omitted").hidden = !byId("addresses").querySelector(".omitted");
}

/** The row with only those of its addresses that a search finds. */
function matching(row, query) {
  const isMatch = (text) => text.toLowerCase().includes(query);
  if (isMatch(row.description) || isMatch(row.holder?.name ?? "")) return row;
  return { ...row, addresses: row.addresses.filter(isMatch) };
}

function addressRow(row, period, minutes) {
  const listed = row.addresses.slice(0, ADDRESSES_IN_ROW), more = row.addresses.length - listed.length;
  const spans = within(row.spans, period), now = period.to;
  const note = (text) => text && element("small", "", sentence(text));
  const since = row.since !== null
    && `for ${row.at_least ? "at least " : ""}${roughly(now - row.since)}, since ${moment(row.since, now).slice(0, -3)}`;
  const total = row.totals[minutes];
  const unobserved = total.unobserved > 0 && `${duration(total.unobserved / 1000, Math.ceil)} unknown`;
  return element("tr", row.tone,
    element("td", "",
      listed.map((address) => element("span", "address", address)),
      note(more > 0 && `and ${more} more`),
      note(row.description)),
    labelledCell("Served by", "",
      row.alarm && element("div", "alarm", row.alarm),
      row.holder && hostName(row.holder),
      note(row.problem),
      note(since)),
    labelledCell("Can take over", "",
      row.standbys || element("span", row.tone === "good" ? "" : "alarm", row.no_standby),
      row.obstacles.map(note)),
    element("td", "time", timeline(spans, period, row.drawn_for)),
    labelledCell("Downtime", row.tone === "bad" ? "alarm" : "", downtime(total.downtime), note(unobserved)));
}

function nodeCard(node, page) {
  // Through a proxy, a tunnel or the demo, the nodes' own addresses may lead nowhere, or to other machines.
  const isDirect = Number(location.port || 80) === page.port && !/^(localhost$|127\.|\[::1\]$)/.test(location.hostname);
  const address = element(node.link && isDirect ? "a" : "span", "address faint", node.address);
  if (node.link && isDirect) address.href = node.link;
  return element("li", node.tone,
    element("p", "",
      element("span", "", hostName(node.host), element("small", "", node.roles)),
      element("strong", node.tone === "good" ? "" : "alarm", sentence(node.state))),
    element("p", "", address, element("span", "faint", `serves ${node.serves}`)),
    element("ul", "tags", node.tags.map((tag) => element("li", tag.is_bad ? "alarm bad" : "", tag.text))));
}

function moveRow(move, { now, source }) {
  const isOngoing = move.downtime.kind === "ongoing";
  const from = move.from ? hostName(move.from) : element("span", "faint", "no known node");
  const nobody = move.is_unserved ? element("span", "alarm bad", "no node") : element("span", "alarm warning", "unknown");
  const longest = move.is_of_several && move.downtime.micros >= 100_000 && element("small", "", "the longest");
  const unobserved = move.unobserved?.map((time) => moment(time, now));
  return element("tr", "",
    element("td", "faint", moment(move.time, now), move.is_found && element("small", "", "or before")),
    element("td", "address", move.addresses),
    element("td", "", from, element("span", "faint", " → "), move.to ? hostName(move.to) : nobody),
    element("td", "",
      sentence(move.why),
      unobserved && element("small", "", `unknown from ${unobserved[0]} to ${unobserved[1]}: no node observed that time`),
      move.is_local && element("small", "", `only in the history of ${source.name}`)),
    labelledCell("Downtime", isOngoing ? "alarm bad" : "", downtime(move.downtime), longest));
}
