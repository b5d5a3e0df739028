
// Follows the viewer's clicks, keys and navigation.

/** The view that is on the screen. */
let shownView = currentView();
/** The overview from which an address was chosen, and where the viewer was in it. */
const leftOverview = { view: {}, scroll: 0, focus: undefined, openAddresses: [] };
/** Enter was pressed in the search before its answer had arrived. */
let isEnterPending = false;
/** The click or tap that has begun last. An answer waits for its end, since drawing could move or replace its target. */
let press = null;
/** A longer press is no click, and must not let the page go stale. */
const PRESS_MAX = SECOND;

/** To be called when the link has changed. */
function followLink() {
  const before = shownView;
  shownView = currentView();
  isEnterPending = false;

  if (shownView.address && !before.address) {
    leftOverview.view = before;
    leftOverview.openAddresses = [...openAddresses];
    // It is not updated while it is hidden.
    byId("overview").classList.add("outdated");
  }
  if (shownView.address !== before.address) {
    prepareForAddress();
    // A history begins with closed lists, as it does for those who get its link.
    openAddresses.clear();
    if (!shownView.address) for (const key of leftOverview.openAddresses) openAddresses.add(key);
  }
  showControls();

  if (shownView.address && shownView.address !== before.address) {
    byId("chosen-title").focus({ preventScroll: true });
    byId("cluster").scrollIntoView();
  } else if (before.address && !shownView.address && document.activeElement === byId("search")) {
    // The findings above it have opened.
    byId("search").scrollIntoView({ block: "nearest" });
  } else if (before.address && !shownView.address) {
    focusOn(leftOverview.focus);
    scrollTo(0, leftOverview.scroll);
  } else if (shownView.page !== before.page && shownView.search === before.search) {
    byId("addresses-title").focus({ preventScroll: true });
    byId("cluster").scrollIntoView();
  }
  refresh();
}

/** To be called when another address has been chosen, or none. */
function prepareForAddress() {
  clearHistory();
  // The findings can fill several screens, and concern the whole cluster.
  byId("details").open = !shownView.address;
  byId("details").querySelector("summary").hidden = !shownView.address;
}

/** Shows what needs no answer from the daemon. */
function showControls() {
  const { address, search, period } = shownView;
  byId("overview").hidden = Boolean(address);
  byId("chosen").hidden = !address;
  byId("back").href = linkTo({ search: leftOverview.view.search, page: leftOverview.view.page });

  if (byId("search").value !== search) byId("search").value = search;
  for (const button of byId("ranges").children) {
    button.setAttribute("aria-pressed", String(button.dataset.minutes === (period || "0")));
  }
}

/**
 * @param {Partial<View>} view
 * @param {"pushState" | "replaceState"} method
 */
function navigate(view, method) {
  history[method](null, "", linkTo(view));
  followLink();
}

/** Carries out a pending Enter: it chooses the address that the search has found, if that is only one. */
function chooseOnlyMatch() {
  if (!isEnterPending || !isViewDrawn()) return;
  isEnterPending = false;
  if (latest.page.found?.addresses === 1) byId("addresses").querySelector("a.address").click();
}

function toggle({ kind, key }) {
  const keys = kind === "addresses" ? openAddresses : openNodes;
  if (!keys.delete(key)) keys.add(key);
  if (openAddresses.size > OPEN_MAX) openAddresses.delete(openAddresses.values().next().value);
  refresh();
}

byId("cluster").addEventListener("click", ({ target }) => {
  if (target.matches("button.more")) toggle(target.dataset);
  if (target.matches("#ranges button")) {
    navigate({ ...shownView, period: target.dataset.minutes === "0" ? "" : target.dataset.minutes }, "replaceState");
  }
  if (target.matches("#overview a.address")) Object.assign(leftOverview, { scroll: scrollY, focus: target.dataset.focus });
});
byId("all-rows").addEventListener("click", () => {
  byId("overview").classList.remove("few-rows");
  byId("addresses").tBodies[0]?.rows[ROWS_ON_PHONE]?.querySelector("a").focus();
});
byId("search").addEventListener("input", () => {
  openAddresses.clear();
  // Back then undoes a search, and not each of its keys.
  navigate({ search: byId("search").value }, shownView.search ? "replaceState" : "pushState");
});
byId("search").addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.isComposing) return;
  isEnterPending = true;
  chooseOnlyMatch();
});
addEventListener("pointerdown", () => {
  press = Promise.withResolvers();
  setTimeout(press.resolve, PRESS_MAX);
});
for (const type of ["click", "pointercancel"]) {
  // With a timeout, so that the browser follows a link first.
  addEventListener(type, () => press && setTimeout(press.resolve));
}
addEventListener("hashchange", followLink);
history.scrollRestoration = "manual";
prepareForAddress();
showControls();
