// Short forms of hosts' names, and the hosts behind a protocol's node IDs.

// Longer names are shortened where there is little room.
const SHORT_NAME_MAX = 12;
// So many characters that all names share are kept, if that completes a word.
const CONTEXT_MAX = 5;

/** How many characters at their beginning can be left out of names, because all have them. */
function sharedLength(names) {
  const [first] = names;
  let length = 0;
  while (names.every(name => length < name.length - 1 && name[length] === first[length])) length++;

  const openWord = /[a-z\d]*$/i.exec(first.slice(0, length))[0];
  const openNumber = /\d*$/.exec(openWord)[0];
  return length - (openWord.length <= CONTEXT_MAX ? openWord : openNumber).length;
}

/** The part of each name that tells it from the others: `…lb07…` for `eu-west-lb07.example.net`. */
function shortened(names) {
  if (names.length < 2 || names.every(name => name.length <= SHORT_NAME_MAX)) return names;

  const reversed = name => [...name].reverse().join('');
  const head = sharedLength(names);
  const rests = names.map(name => name.slice(head));
  const tail = sharedLength(rests.map(reversed));
  return rests.map(rest => `${head ? '…' : ''}${rest.slice(0, rest.length - tail)}${tail ? '…' : ''}`);
}

const shortNames = shortened(hosts.map((_, host) => hostName(host)));
const shortName = host => shortNames[host] ?? hostName(host);

/** The hosts that have sent messages under each node ID. Several have if one was cloned. */
const hostsById = new Map();
for (const [id, host] of [run, run.passing].flatMap(of => of?.close_up.node_ids ?? [])) {
  hostsById.set(id, (hostsById.get(id) ?? new Set()).add(host));
}
const ID_LENGTH = [...hostsById.keys()][0]?.length;

/** A text with the host after each node ID: `n0007a1c (n0)`. */
function withIdsExplained(text) {
  if (!hostsById.size) return text;
  return text.replace(/\w+/g, word => {
    const owners = hostsById.get(word.slice(0, ID_LENGTH));
    return owners ? `${word} (${hostNames([...owners])})` : word;
  });
}
