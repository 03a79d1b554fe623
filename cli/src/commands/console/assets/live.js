// Keeps a page up to date: loads it again and replaces the parts that have changed. All pages also work without this script.
"use strict";

const PARTS = "main > *, [data-part]";
// A slow page is loaded less often, so that it takes at most a fifth of the time.
const REST = 4;
const REST_MAX_MS = 10000;
const INCLUDE_EVERY_MS = 15000;
const LOAD_MAX_MS = 30000;
// So long may a part stay out of date while the user works with it, and a page while its next version loads.
const HOLD_MAX_MS = 8000;
// A swipe goes on after the finger has left the screen.
const SWIPE_MS = 500;

const toggle = document.getElementById("live");
const offline = document.getElementById("offline");
/** The HTML that the server last sent for each part. */
const known = new Map([...document.querySelectorAll(PARTS)].map((part) => [part.id, part.outerHTML]));
/** Since when each part waits for its replacement. @type {Map<string, number>} */
const heldSince = new Map();
/** The last element that has scrolled. @type {{ target: EventTarget | null, at: number }} */
let swipe = { target: null, at: 0 };
document.addEventListener("scroll", ({ target }) => (swipe = { target, at: performance.now() }), true);

/** @param {string} url @returns {Promise<Document>} */
async function load(url) {
  const response = await fetch(url, { signal: AbortSignal.timeout(LOAD_MAX_MS) });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (!page.querySelector("main")) throw new Error(`${response.status} is no page of the console`);
  return page;
}

/** @param {Element} part @returns {Map<string, HTMLElement>} the cells of a map by topic and partition */
function cells(part) {
  const all = /** @type {NodeListOf<HTMLElement>} */ (part.querySelectorAll("[data-worker]"));
  return new Map([...all].map((cell) => [`${cell.closest("a")?.getAttribute("href")}/${cell.textContent}`, cell]));
}

/** Replaces a part, and keeps the focus and the scrolling within it. @param {Element} old @param {Element} part */
function replace(old, part) {
  const focused = old.contains(document.activeElement) ? document.activeElement : null;
  const scrolled = old.querySelector(".table")?.scrollLeft ?? 0;
  const before = cells(old);
  for (const [key, cell] of cells(part)) {
    if (before.has(key) && before.get(key)?.dataset.worker !== cell.dataset.worker) cell.classList.add("moved");
  }
  // Rows can shift, so a link is found again by its target. Several rows can link to the same page.
  const alike = (/** @type {Element} */ root) =>
    [...root.querySelectorAll("a, [tabindex]")].filter((it) => it.getAttribute("href") === focused?.getAttribute("href"));
  const place = focused ? alike(old).indexOf(focused) : -1;
  old.replaceWith(part);
  part.querySelector(".table")?.scrollTo(scrolled, 0);
  /** @type {HTMLElement | undefined} */ (alike(part)[place])?.focus({ preventScroll: true });
}

/** Whether the user clicks, types or swipes in a part, or has selected text in it. @param {Element} part */
function isInUse(part) {
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && selection.containsNode(part, true);
  const isSwiped = performance.now() - swipe.at < SWIPE_MS && swipe.target instanceof Element && part.contains(swipe.target);
  return isSelected || isSwiped || part.matches(":active");
}

/** Replaces a part, unless the user works with it. It is then marked, and replaced a little later anyway.
 * @param {Element} old @param {Element} part @returns {boolean} whether it was replaced */
function update(old, part) {
  // A form has no figures, and would lose what the user has typed.
  if (old.matches("form:focus-within")) return false;
  const since = heldSince.get(old.id) ?? performance.now();
  if (isInUse(old) && performance.now() - since < HOLD_MAX_MS) {
    heldSince.set(old.id, since);
    old.classList.add("held");
    return false;
  }
  heldSince.delete(old.id);
  if (old.contains(getSelection()?.anchorNode ?? null)) getSelection()?.removeAllRanges();
  replace(old, part);
  return true;
}

/** Shows why the page is out of date, or nothing. @param {string} why @param {boolean} [offersReload] */
function showOutdated(why, offersReload = false) {
  document.body.classList.toggle("outdated", why !== "");
  if (toggle) toggle.textContent = why ? "Out of date" : "Live";
  if (!offline || offline.dataset.why === why) return;
  Object.assign(offline, { hidden: !why, textContent: `${why} This page is out of date.` }).dataset.why = why;
  if (offersReload) offline.append(" ", Object.assign(document.createElement("a"), { href: "./", textContent: "Show the controllers" }));
}

async function refresh() {
  const slow = setTimeout(() => showOutdated("The fleet responds slowly."), HOLD_MAX_MS);
  const page = await load(location.href).catch(() => null);
  clearTimeout(slow);
  if (!page) return showOutdated("The console does not respond.");
  // An election takes seconds, and must not cost the user the position, the focus and what is typed.
  const isWithoutLeader = page.body.hasAttribute("data-without-leader");
  if (isWithoutLeader && !document.body.hasAttribute("data-without-leader")) {
    const session = page.getElementById("session");
    if (session) document.getElementById(session.id)?.replaceWith(session);
    known.delete("session");
    return showOutdated("No controller leads.", true);
  }
  document.body.toggleAttribute("data-without-leader", isWithoutLeader);
  showOutdated("");
  const parts = [...page.querySelectorAll(PARTS)];
  document.title = page.title;
  for (const id of [...known.keys()].filter((id) => !page.getElementById(id))) {
    document.getElementById(id)?.remove();
    known.delete(id);
  }
  let previous = null;
  for (const part of parts) {
    const [old, html, isInMain] = [document.getElementById(part.id), part.outerHTML, part.matches("main > *")];
    if (!old) {
      if (previous) previous.after(part);
      else document.querySelector("main")?.prepend(part);
      known.set(part.id, html);
    } else if ((known.get(part.id) !== html || heldSince.has(part.id)) && update(old, part)) {
      known.set(part.id, html);
    }
    if (isInMain) previous = document.getElementById(part.id);
  }
}

/** Fills the part that has a page of its own. Without a response, its placeholder returns: the old result may be wrong by now. */
async function include() {
  const url = /** @type {HTMLElement | null} */ (document.querySelector("[data-include]"))?.dataset.include;
  if (!url) return;
  const page = await load(url).catch(() => null);
  const old = document.querySelector("[data-include]");
  if (!old || page?.body.hasAttribute("data-without-leader")) return;
  const part = /** @type {Element} */ (old.cloneNode());
  const placeholder = new DOMParser().parseFromString(known.get(old.id) ?? "", "text/html");
  const content = page?.getElementById(old.id) ?? page?.getElementById("failure") ?? placeholder.getElementById(old.id);
  part.append(...(content?.childNodes ?? []));
  if (part.innerHTML !== old.innerHTML) replace(old, part);
}

/** @param {() => Promise<void>} work @param {number} pauseMs */
async function repeat(work, pauseMs) {
  const began = performance.now();
  const isOn = !document.hidden && toggle?.getAttribute("aria-pressed") === "true";
  if (isOn) await work();
  const rest = Math.min(REST * (performance.now() - began), REST_MAX_MS);
  setTimeout(() => repeat(work, pauseMs), isOn ? Math.max(pauseMs, rest) : 500);
}

const refreshMs = Number(document.body.dataset.refreshMs);
if (toggle && refreshMs) {
  toggle.hidden = false;
  toggle.addEventListener("click", () => toggle.setAttribute("aria-pressed", String(toggle.getAttribute("aria-pressed") !== "true")));
  setTimeout(() => repeat(refresh, refreshMs), refreshMs);
  repeat(include, INCLUDE_EVERY_MS);
}
