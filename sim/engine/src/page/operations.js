// Client operations: a lane for each one that a failure lists, and a lane for each client.

const OPERATION_HEIGHT = 18;
const operationText = ({ key, text }) => key ? `key ${key}: ${text}` : text;
const clientName = ({ client }) => client === null ? 'client' : hostName(client);

function tellOperation(operation) {
  const { from, to, server } = operation;
  const time = to === null ? `from ${moment(from, 6)}` : `${moment(from, 6)} to ${moment(to, 6)}`;
  return `${operationText(operation)}\n${time}${server === null ? '' : `, answered by ${hostName(server)}`}`;
}

/** A lane of one operation: a bar from its request to its answer, with its words wherever they fit. */
function addConflict(operation) {
  const { from, to, server, is_wrong: isWrong } = operation;
  const words = operationText(operation) + (server === null ? '' : `, answered by ${hostName(server)}`);
  const paint = (pen, scale) => {
    const left = scale.x(from);
    const right = Math.max(scale.x(to ?? run.end), left + 3);
    const height = OPERATION_HEIGHT - 3;
    pen.fillStyle = isWrong ? colours.bad : to === null ? colours.unwell : hostColour(operation.client ?? 0);
    pen.fillRect(left, 0, right - left, height);
    if (right < 0 || left > scale.width) return;
    const needs = pen.measureText(words).width + 10;
    const outside = isWrong ? colours.bad : colours.ink;
    const [at, colour] = Math.min(right, scale.width) - Math.max(left, 0) >= needs
      ? [left, isWrong ? colours['on-bad'] : colours.ink]
      : [isWrong || right + needs > scale.width ? left - needs : right, outside];
    write(pen, [words], at, Math.max(at, 0) + needs, height / 2 + 0.5, colour);
  };
  const name = `${clientName(operation)}${isWrong ? ', wrong answer' : ''}`;
  addLane(name, words, () => OPERATION_HEIGHT, paint, () => tellOperation(operation));
}

/** A lane of one client. An operation without an answer is drawn in grey until the client's next request. */
function addClient(operations) {
  const bars = operations.map((operation, place) => (
    { operation, at: operation.from, until: operation.to ?? operations[place + 1]?.from ?? run.end }));
  const rows = inRows(bars).map(row => row.map(({ operation, at, until }) => ({ operation, from: at, to: until })));
  const paint = (pen, scale) => rows.forEach((row, place) => {
    const [top, height] = [place * OPERATION_HEIGHT, OPERATION_HEIGHT - 3];
    drawSpans(row, scale, 1.5, () => true, ({ operation }, left, right) => {
      const { client, key, text, is_answered: isAnswered, is_wrong: isWrong } = operation;
      pen.fillStyle = isWrong ? colours.bad : isAnswered ? hostColour(client ?? 0) : colours.unwell;
      pen.fillRect(left, top, Math.max(right - left - 0.5, 1.5), height);
      const words = [operationText(operation), text, key];
      write(pen, words, left, right, top + height / 2 + 0.5, isWrong ? colours['on-bad'] : colours.ink);
    });
  });
  const tell = (time, near) => bars.filter(({ at, until }) => at - near <= time && time <= until + near)
    .slice(0, 4).map(({ operation }) => tellOperation(operation)).join('\n');
  const name = clientName(operations[0]);
  return addLane(name, `${name}: ${counted(operations.length, 'operation')}`, () => rows.length * OPERATION_HEIGHT, paint, tell);
}

function addOperations() {
  const { operations } = run;
  const conflicting = operations.filter(({ conflicts }) => conflicts).sort((one, other) => one.is_wrong - other.is_wrong);
  if (conflicting.length) heading('Conflicting operations');
  conflicting.forEach(addConflict);
  const clients = [...new Set(operations.map(({ client }) => client))].sort((one, other) => one - other);
  if (clients.length) heading('Client operations (grey: refused, or no answer)');
  addMany(clients.map(host => operations.filter(({ client }) => client === host)), 'clients', addClient, all => all.length);
}
