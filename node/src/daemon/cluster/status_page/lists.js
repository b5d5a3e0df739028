
// Lists of addresses and nodes that end in "and 5 more", which opens them.

/** @typedef {{listed: string[], more: number, key?: string, rest?: string[]}} AddressList As `address_list.rs` has it. */

/** A closed list of nodes shows as many as fit into so many characters, and at least one. */
const CHARACTERS_OF_STANDBYS = 48, CHARACTERS_OF_OBSTACLES = 120;

/**
 * @param {AddressList} list
 * @param {string} place Tells its links from those to the same addresses elsewhere.
 */
function addressList(list, place) {
  return [...list.listed.map((address) => addressLink(address, place)), ...moreAddresses(list, `and ${list.more} more`, place)];
}

/**
 * The button of a list, and what it has opened.
 * @param {AddressList} list
 * @param {string} label
 * @param {string} place
 */
function moreAddresses({ more, key, rest }, label, place) {
  if (more === 0) return [];
  const isOpen = openAddresses.has(key);
  const links = isOpen && rest && element("div", "rest", rest.map((address) => addressLink(address, place)));
  return [moreButton(label, "addresses", key, isOpen), links];
}

function addressLink(address, place) {
  const link = element("a", "address", breakable(address));
  link.href = linkTo({ address });
  link.dataset.focus = `${place} ${address}`;
  return link;
}

/**
 * @param {string[]} texts One for each node.
 * @param {number} characters See `CHARACTERS_OF_STANDBYS`.
 * @param {string} key
 * @param {(texts: string[]) => Child[]} draw
 */
function nodeList(texts, characters, key, draw) {
  let count = 1;
  while (count < texts.length && texts.slice(0, count + 1).join(", ").length <= characters) count++;
  if (texts.length - count <= 1) return draw(texts);

  const isOpen = openNodes.has(key);
  const rest = isOpen && element("div", "rest", draw(texts.slice(count)));
  return [...draw(texts.slice(0, count)), moreButton(`and ${texts.length - count} more`, "nodes", key, isOpen), rest];
}

/** @param {"addresses" | "nodes"} kind */
function moreButton(label, kind, key, isOpen) {
  const button = element("button", "more", label);
  button.type = "button";
  button.setAttribute("aria-expanded", String(isOpen));
  Object.assign(button.dataset, { kind, key, focus: `more ${key}` });
  return button;
}
