
// What the viewer looks at. The link's fragment has it, so that it can be shared, and reload and Back work. `view.rs` reads the query.

/** @typedef {{address: string, search: string, period: string, page: string}} View Each is empty by default. */

/** Longer text is cut, so that a query stays within the daemon's limit. */
const TEXT_MAX = 200;
/** The daemon opens no more lists of addresses at once. */
const OPEN_MAX = 10;

/** The keys of the open lists of addresses, oldest first. */
const openAddresses = new Set();
/** The same for lists of nodes, which the browser has whole. */
const openNodes = new Set();

/** @returns {View} */
function currentView() {
  const fields = new URLSearchParams(location.hash.slice(1));
  const field = (name) => (fields.get(name) ?? "").slice(0, TEXT_MAX);
  const isOffered = [...byId("ranges").children].some((button) => button.dataset.minutes === field("period"));
  return { address: field("address").trim(), search: field("search"), period: isOffered ? field("period") : "", page: field("page") };
}

/** @param {[string, string][]} fields Empty ones are left out. */
function encode(fields) {
  return new URLSearchParams(fields.filter(([, value]) => value)).toString().replaceAll("%3A", ":");
}

/** @param {Partial<View>} view It has the present period, unless it names another. */
function linkTo({ address, search, page, period = currentView().period }) {
  return `#${encode(Object.entries({ address, search, page, period }))}`;
}

/** @param {View} view What the daemon needs to know of it. Its answer has all periods. */
function queryOf({ address, search, page }) {
  const fields = address ? { address } : { search: search.trim(), page };
  return encode([...Object.entries(fields), ...[...openAddresses].map((key) => ["open", key])]);
}
