
// Asks the daemon, and decides whether its last answer is still fresh. Only the browser can notice that the host has died.

const POLL_EVERY = 2 * SECOND;
const FRESH_FOR = 6 * SECOND;
/** A request is given up in time for another to keep the page fresh. */
const REQUEST_TIMEOUT = 3 * SECOND;
/** Without the credentials that the page's URL may have, which `fetch` refuses. */
const DATA_URL = new URL("page.json", location.origin + location.pathname);
const REFUSALS = { 429: "the daemon is busy with other searches", 503: "the daemon is starting, or it hangs" };

/** The last answer, its view and query, and the `Copy` from which it was made. */
let latest = null;
/** @typedef {{sequence: number, age: number, asked: {steady: number, wall: number}}} Copy A copy of the status, and its first request. */
/** The newest copy that each daemon has sent. */
const copies = new Map();
/** Why the last request has brought nothing new. */
let failure = "no answer yet";
let isAsking = false;

/** The steady clock may stop while the device sleeps, and the time of day may be set back, so both are read. */
const readClocks = () => ({ steady: performance.now(), wall: Date.now() });

/** The age of the latest data. It never compares the clocks of two machines. */
function age() {
  const now = readClocks();
  const { copy } = latest;
  return copy.age + Math.max(now.steady - copy.asked.steady, now.wall - copy.asked.wall);
}

/** Whether the latest answer is that for the present view. */
const isViewDrawn = () => latest?.query === queryOf(currentView());

/** Shows the view after a change: at once what the latest answer allows, and the rest when the daemon has answered. */
function refresh() {
  if (latest) draw(latest.page, latest.view);
  showFreshness();
  if (!isViewDrawn()) poll();
}

async function poll() {
  if (isAsking || document.hidden) return;
  isAsking = true;
  const view = currentView();
  const query = queryOf(view);
  const asked = readClocks();
  try {
    const options = { cache: "no-store", signal: AbortSignal.timeout(REQUEST_TIMEOUT) };
    const response = await fetch(query ? `${DATA_URL}?${query}` : DATA_URL, options);
    if (response.ok) {
      const page = await response.json();
      await press?.promise;
      accept({ page, view, query }, asked);
    } else {
      failure = REFUSALS[response.status] ?? `the server answers ${response.status}`;
    }
  } catch (error) {
    failure = describeError(error);
  }
  isAsking = false;

  if (query !== queryOf(currentView())) poll();
  else if (!isViewDrawn()) update(byId("found"), [`Not updated: ${failure}.`]);
  else chooseOnlyMatch();
  showFreshness();
}

/** A browser does not reveal whether a connection was refused, so a dead daemon cannot be told from a dead host. */
function describeError(error) {
  if (error.name === "TimeoutError") return "the daemon does not answer: it hangs, or its host cannot be reached";
  if (/fetch|load|network/i.test(error.message)) return "the daemon does not answer: it has stopped, or its host cannot be reached";
  return "its answer cannot be read";
}

function accept(answer, asked) {
  const { page } = answer;
  if (page.document !== document.documentElement.dataset.version) {
    failure = "the daemon has another version of this page";
    // Not at once, since a balancer may alternate between two versions.
    if (performance.now() > FRESH_FOR) location.reload();
    return;
  }

  // Another view may be made from the same copy, which does not make that copy any younger.
  const daemon = `${page.source.address} ${page.source.started}`;
  const isNew = page.sequence > (copies.get(daemon)?.sequence ?? 0);
  if (isNew) copies.set(daemon, { sequence: page.sequence, age: page.age_ms, asked });
  failure = isNew ? "this page was not updated" : "the answers are repeats of an old one";
  if (page.sequence < copies.get(daemon).sequence) return;

  draw(page, answer.view);
  if (latest && latest.page.source.address !== page.source.address) {
    const [before, after] = [latest.page, page].map((one) => one.source.name);
    update(byId("switched"), [`Since ${moment(page.now, page.now)}, ${after} answers here instead of ${before}. All of this page is now its view.`]);
  }
  latest = { ...answer, copy: copies.get(daemon) };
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
  const label = !document.hidden && (isFresh ? latest.page.verdict.label : "NO DATA");
  const subject = (currentView().address && latest?.page.chosen) || latest?.page.title;
  const title = [label, subject, latest?.page.source.name, "Standin"].filter(Boolean).join(" · ");
  if (document.title !== title) document.title = title;
  byId("cluster").setAttribute("aria-busy", String(!isViewDrawn()));
  // This text must also be true if the script dies now.
  const reason = isFresh ? "this page is out of date." : `${failure}.${latest ? " What follows is out of date." : ""}`;
  update(byId("no-data-reason"), [reason]);
  if (latest) update(byId("source"), [`as seen by ${latest.page.source.name}, ${elapsed(age())} ago`]);
}

document.addEventListener("visibilitychange", () => {
  showFreshness();
  poll();
});
setInterval(showFreshness, SECOND / 4);
setInterval(poll, POLL_EVERY);
poll();
