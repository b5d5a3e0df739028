// What happened in a run, in the order of time: lines of its trace, changes of its services, and messages.

/** Lines of these kinds repeat the messages. */
const DETAIL_KINDS = ['input', 'effect', 'lost'];

/** Looks up a text by its number, with node IDs explained. */
function dictionary(words) {
  const explained = [];
  return number => explained[number] ??= withIdsExplained(words[number]);
}

function traceLines(of) {
  const word = dictionary(of.trace.words);
  return of.trace.lines.map(([time, host, kind, text]) => {
    const event = host === null;
    return { time, host, kind: word(kind), text: word(text), style: event ? 'fault' : '', event };
  });
}

function messagesOf(of) {
  const word = dictionary(of.close_up.words);
  const messages = of.close_up.messages.map(([time, from, to, text, read, lost, cause], number) => (
    { isMessage: true, of, number, time, from, to, text: word(text), read, lost, cause }));
  for (const message of messages) message.cause = messages[message.cause];
  return messages;
}

/** Names one turn of a daemon, in which it reads a message, logs and sends. */
const turn = (host, time) => `${host}@${time}`;

function historyOf(of) {
  const messages = messagesOf(of);
  const lines = [...traceLines(of), ...of === run ? services.flatMap(serviceLines) : []];
  const rows = [...lines, ...messages].sort((one, other) => one.time - other.time);

  // A daemon that resumes reads many messages at one moment, so none of them is known as a line's cause.
  const readInTurn = new Map();
  for (const message of messages.filter(({ read }) => read !== null)) {
    const key = turn(message.to, message.read);
    readInTurn.set(key, readInTurn.has(key) ? null : message);
  }
  const sentInTurn = new Map(messages.toReversed().map(message => [turn(message.from, message.time), message]));
  for (const line of lines) {
    const key = turn(line.host, line.time);
    line.message = readInTurn.get(key) ?? sentInTurn.get(key);
  }
  return { of, messages, rows };
}

/** Of the run, and of the run that passes if there is one. */
const histories = [run, run.passing].filter(Boolean).map(historyOf);
const hasMessages = histories[0].messages.length > 0;

/** What led to a message, itself, and all that came of it, with what the daemons logged meanwhile. */
function chainOf({ messages, rows }, followed) {
  const chain = new Set([followed]);
  for (const message of messages) {
    if (chain.has(message.cause)) chain.add(message);
  }
  for (let message = followed.cause; message; message = message.cause) chain.add(message);

  const turns = new Set([...chain].flatMap(({ from, time, to, read }) => [turn(from, time), turn(to, read)]));
  return rows.filter(row => row.isMessage ? chain.has(row) : turns.has(turn(row.host, row.time)));
}

const route = ({ from, to }) => `${shortName(from)}${BLANK}→${BLANK}${shortName(to)}`;

/** What became of a message. */
function fate({ time, read, lost }) {
  if (lost) return `lost, ${lost}`;
  if (read !== null) return `read after ${lasting(read - time)}`;
  return recorded ? 'arrival not recorded' : 'not read';
}

/** Says which messages between two times a file lacks; empty if it has them all. */
function missingMessages(of, from, to) {
  const gaps = of.close_up.left_out.filter(([begin, end]) => begin <= to && end >= from);
  if (!gaps.length) return '';

  const count = gaps.reduce((sum, [, , missing]) => sum + missing, 0);
  const times = gaps.map(([begin, end]) => `from ${moment(begin, 3)} to ${moment(end, 3)}`);
  const where = gaps.length > 3 ? `in ${gaps.length} gaps` : times.join(' and ');
  return `Not in this file: ${counted(count, 'message')} ${where}.`;
}
