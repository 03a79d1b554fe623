// Keeps a page up to date: loads it again and replaces the parts that have changed. All pages also work without this script.
"use strict";

const PARTS = "main > *, [data-part]";
// A slow page is loaded less often, so that it takes at most a fifth of the time.
const REST = 4;
const INCLUDE_EVERY_MS = 15000;
const LOAD_MAX_MS = 30000;

const toggle = document.getElementById("live");
const offline = document.getElementById("offline");
/** The HTML that the server last sent for each part. */
const known = new Map([...document.querySelectorAll(PARTS)].map((part) => [part.id, part.outerHTML]));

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
  const focusable = (/** @type {Element} */ root) => [...root.querySelectorAll("a, button, [tabindex]")];
  const focus = focusable(old).findIndex((element) => element === document.activeElement);
  const scrolled = old.querySelector(".table")?.scrollLeft ?? 0;
  const before = cells(old);
  for (const [key, cell] of cells(part)) {
    if (before.has(key) && before.get(key)?.dataset.worker !== cell.dataset.worker) cell.classList.add("moved");
  }
  old.replaceWith(part);
  part.querySelector(".table")?.scrollTo(scrolled, 0);
  /** @type {HTMLElement | undefined} */ (focusable(part)[focus])?.focus({ preventScroll: true });
}

/** Whether the user has selected text in a part, for example to copy a command. @param {Element} part */
function isSelected(part) {
  const selection = getSelection();
  return selection !== null && !selection.isCollapsed && selection.containsNode(part, true);
}

async function refresh() {
  const page = await load(location.href);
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
    } else if (known.get(part.id) !== html && !isSelected(old)) {
      replace(old, part);
      known.set(part.id, html);
    }
    if (isInMain) previous = document.getElementById(part.id);
  }
}

/** Fills the part that has a page of its own. */
async function include() {
  const part = /** @type {HTMLElement | null} */ (document.querySelector("[data-include]"));
  if (!part?.dataset.include || isSelected(part)) return;
  const page = await load(part.dataset.include);
  part.replaceChildren(...((page.getElementById(part.id) ?? page.getElementById("failure"))?.childNodes ?? []));
}

/** @param {() => Promise<void>} work @param {number} pauseMs */
async function repeat(work, pauseMs) {
  const began = performance.now();
  const isOn = !document.hidden && toggle?.getAttribute("aria-pressed") === "true";
  if (isOn) {
    const hasWorked = await work().then(() => true, () => false);
    offline?.toggleAttribute("hidden", hasWorked);
  }
  const rest = Math.min(REST * (performance.now() - began), 10 * pauseMs);
  setTimeout(() => repeat(work, pauseMs), isOn ? Math.max(pauseMs, rest) : 500);
}

const refreshMs = Number(document.body.dataset.refreshMs);
if (toggle && refreshMs) {
  toggle.hidden = false;
  toggle.addEventListener("click", () => toggle.setAttribute("aria-pressed", String(toggle.getAttribute("aria-pressed") !== "true")));
  setTimeout(() => repeat(refresh, refreshMs), refreshMs);
  repeat(include, INCLUDE_EVERY_MS);
}
