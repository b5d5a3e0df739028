
// Asks the daemon, and decides whether its last answer is still fresh. Only the browser can notice that the host has died.

const POLL_EVERY = 2 * SECOND;
const FRESH_FOR = 6 * SECOND;
/** A request is given up in time for another to keep the page fresh. */
const REQUEST_TIMEOUT = 3 * SECOND;
/** Without the credentials that the page's URL may have, which `fetch` refuses. */
const DATA_URL = new URL("page.json", location.origin + location.pathname);

/** The last new answer, and when it was requested. */
let latest = null;
/** The highest sequence number that each daemon has sent. */
const sequences = new Map();
/** Why the last request has brought nothing new. */
let failure = "no answer yet";
let isAsking = false;

/** The steady clock may stop while the device sleeps, and the time of day may be set back, so both are read. */
const readClocks = () => ({ steady: performance.now(), wall: Date.now() });

/** The age of the latest data. It never compares the clocks of two machines. */
function age() {
  const now = readClocks();
  return latest.page.age_ms + Math.max(now.steady - latest.asked.steady, now.wall - latest.asked.wall);
}

async function poll() {
  if (isAsking || document.hidden) return;
  isAsking = true;
  const asked = readClocks();
  try {
    const response = await fetch(DATA_URL, { cache: "no-store", signal: AbortSignal.timeout(REQUEST_TIMEOUT) });
    if (response.ok) accept(await response.json(), asked);
    else failure = response.status === 503 ? "the daemon is starting, or it hangs" : `the server answers ${response.status}`;
  } catch (error) {
    const isSilent = error.name === "TimeoutError" || /fetch|load|network/i.test(error.message);
    failure = isSilent ? "the host does not answer" : "its answer cannot be read";
  }
  isAsking = false;
  showFreshness();
}

function accept(page, asked) {
  const daemon = `${page.source.address} ${page.source.started}`;
  if (page.document !== document.documentElement.dataset.version) {
    failure = "the daemon has another version of this page";
    // Not at once, since a balancer may alternate between two versions.
    if (performance.now() > FRESH_FOR) location.reload();
    return;
  }
  if (page.sequence <= (sequences.get(daemon) ?? 0)) {
    failure = "the answers are repeats of an old one";
    return;
  }
  draw(page);
  if (latest && latest.page.source.address !== page.source.address) {
    const [before, after] = [latest.page, page].map((one) => one.source.name);
    update(byId("switched"), [`Since ${moment(page.now, page.now)}, ${after} answers here instead of ${before}. All of this page is now its view.`]);
  }
  sequences.set(daemon, page.sequence);
  latest = { page, asked };
  failure = "this page was not updated";
  restartColour();
}

/** Runs the animations of `page.css` for as long as the data stays fresh. */
function restartColour() {
  document.body.classList.remove("fresh");
  // Reading the layout ends the old animations.
  void document.body.offsetWidth;
  document.body.style.setProperty("--fresh-for", `${Math.max(0, FRESH_FOR - age())}ms`);
  document.body.classList.add("fresh");
}

function showFreshness() {
  const isFresh = latest !== null && age() < FRESH_FOR;
  if (!isFresh) document.body.classList.remove("fresh");
  byId("verdict").setAttribute("aria-hidden", String(!isFresh));
  byId("no-data").setAttribute("aria-hidden", String(isFresh));
  // A hidden tab does not poll, so it knows no verdict.
  const label = isFresh ? latest.page.verdict.label : "NO DATA";
  document.title = document.hidden ? "Standin" : `${label} · Standin`;
  // This text must also be true if the script dies now.
  const reason = isFresh ? "this page is out of date." : `${failure}.${latest ? " What follows is out of date." : ""}`;
  update(byId("no-data-reason"), [reason]);
  if (latest) update(byId("source"), [`as seen by ${latest.page.source.name}, ${roughly(age())} ago`]);
}

for (const button of byId("ranges").children) {
  button.addEventListener("click", () => {
    for (const other of byId("ranges").children) other.setAttribute("aria-pressed", String(other === button));
    drawAddresses(latest.page);
  });
}
byId("search").addEventListener("input", () => drawAddresses(latest.page));
document.addEventListener("visibilitychange", () => {
  showFreshness();
  poll();
});
setInterval(showFreshness, SECOND / 4);
setInterval(poll, POLL_EVERY);
poll();
