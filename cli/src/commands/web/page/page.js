// Shows the view that the address names, and handles what the user does in it.

import { find, make, update } from "./dom.js";
import { capitalized } from "./format.js";
import { filters, job, jobs, series } from "./job_views.js";
import { delayed, message, messages, topics } from "./log_views.js";
import { group, groups, queues, store } from "./overview.js";
import { address, chosen, note, pageHeader, problem } from "./parts.js";
import { changesAction, forgetPointer } from "./pointer.js";
import { answersOf, stopSearch } from "./search.js";
import { ask, changes, now, refreshNow, token } from "./server.js";

/** @typedef {import("./server.js").Fields} Fields */
/** @typedef {import("./dom.js").Child} Child */

const REFRESH_MS = 2000;
/** After a long search, a view rests this many times as long as it took. */
const REST = 10;
/** @type {Record<string, import("./parts.js").View>} */
const VIEWS = {
  queues,
  jobs,
  job,
  series,
  filters,
  groups,
  group,
  topics,
  messages,
  delayed,
  message,
  now: store,
};

const dialog = /** @type {HTMLDialogElement} */ (find("dialog"));

/** Draws the last answer of the present view again. */
let redraw = () => {};
/** The timer of a refresh that waits for the mouse to leave a control. */
let held = 0;
/** The number of the last call of `follow`. Earlier ones stop. */
let following = 0;
/** The number of the last question. A late answer must not replace it with an earlier one. */
let asking = 0;

function presentView() {
  const [asked, query] = location.hash.slice(1).split("?");
  const name = Object.hasOwn(VIEWS, asked) ? asked : "queues";
  return { name, view: VIEWS[name], fields: Object.fromEntries(new URLSearchParams(query)) };
}

/** Draws new content, as soon as that leaves the action under the mouse as it is.
 * @param {() => Child[]} content */
function show(content) {
  const made = () => /** @type {HTMLElement} */ (make("main", {}, ...content()));
  const wanted = made();
  const mustWait = changesAction(find("main"), wanted);
  clearTimeout(held);
  find("#held").hidden = !mustWait;
  if (mustWait) {
    held = setTimeout(() => show(content), REFRESH_MS / 2);
    return;
  }
  redraw = () => update(find("main"), made());
  update(find("main"), wanted);
  chosen.jobs = new Set(selectedIds());
}

/** The ids of the selected jobs that the user sees. */
function selectedIds() {
  const boxes = [...document.querySelectorAll("td > input:checked")];
  return [...new Set(boxes.map((box) => box.getAttribute("data-ids") ?? ""))];
}

/** @param {boolean} isKnown Whether the last request about the store had an answer. */
function drawStore(isKnown) {
  const colour = !isKnown ? "dead" : now.state === "closed" ? "scheduled" : "finished";
  const lines = [
    make("strong", {}, now.store),
    make("span", { class: `dot ${colour}` }, isKnown ? now.state : "cannot be read"),
    now.zone && make("span", {}, `times in ${now.zone}`),
    make("span", {}, changes ? "changes are allowed" : "read-only"),
    token && now.refusal && make("span", {}, `${capitalized(now.refusal)}.`),
  ];
  update(find("#store"), make("div", {}, ...lines));
}

/** Loads the present view now, and a live one periodically. */
async function follow() {
  following += 1;
  const own = following;
  const { view, fields } = presentView();
  /** @param {() => Child[]} content */
  const present = (content) => {
    document.title = [view.title(fields), now.store, "cairnlog"].filter(Boolean).join(" - ");
    show(content);
    find("main").ariaBusy = null;
  };
  stopSearch(false);
  let isRefresh = false;
  do {
    let restMs = REFRESH_MS;
    try {
      await refreshNow().catch((failure) => {
        drawStore(false);
        throw failure;
      });
      drawStore(true);
      for await (const answer of answersOf(view, fields)) {
        if (own !== following) return;
        // A refresh keeps the whole list until it has the next one.
        if (!(isRefresh && answer?.isPartial)) present(() => view.draw(answer, fields));
        if (answer?.tookMs) restMs = REST * Math.max(REFRESH_MS, answer.tookMs);
      }
      isRefresh = true;
    } catch (failure) {
      if (own !== following) return;
      const text = /** @type {Error} */ (failure).message;
      present(() => [pageHeader(view.title(fields)), view.search?.(fields), problem(text)]);
      isRefresh = false;
      restMs = REFRESH_MS;
    }
    stopSearch(false);
    do await new Promise((wake) => setTimeout(wake, restMs));
    while (document.hidden && own === following);
  } while (view.isLive && own === following);
}

function open() {
  const { name, view, fields } = presentView();
  chosen.jobs.clear();
  chosen.formats.clear();
  for (const one of find("aside nav").querySelectorAll("a")) {
    one.ariaCurrent = one.hash === `#${view.menu ?? name}` ? "page" : null;
  }
  find("#notice").replaceChildren();
  find("main").replaceChildren(pageHeader(view.title(fields)), note("Reading ..."));
  find("main").ariaBusy = "true";
  redraw = () => {};
  asking += 1;
  dialog.close();
  clearTimeout(held);
  find("#held").hidden = true;
  forgetPointer();
  follow();
}

/** @param {string} text @param {"finished" | "dead"} colour */
function tell(text, colour) {
  find("#notice").className = colour;
  find("#notice").replaceChildren(text);
}

/** Asks what an act will do, and does it if the user confirms. @param {Fields} fields */
async function act(fields) {
  const tellFailure = (/** @type {Error} */ failure) => tell(failure.message, "dead");
  find("#notice").replaceChildren();
  asking += 1;
  const own = asking;
  const plan = await ask("act", fields).catch(tellFailure);
  if (!plan || own !== asking) return;
  find("#will").replaceChildren(plan.will);
  find("#no").onclick = () => dialog.close();
  find("#yes").onclick = async () => {
    dialog.close();
    forgetPointer();
    const answer = await ask("act", { ...fields, ...plan, sure: "yes" }).catch(tellFailure);
    if (answer) tell(answer.done, "finished");
    chosen.jobs.clear();
    follow();
  };
  dialog.showModal();
}

find("main").addEventListener("click", ({ target }) => {
  const button = target instanceof Element && target.closest("button");
  if (!button) return;
  const { act: fields, format, search } = button.dataset;
  if (fields) act({ ...JSON.parse(fields), ids: selectedIds().join(",") });
  if (search) {
    stopSearch(search === "stop");
    redraw();
  }
  if (format) {
    chosen.formats.set(format, button.textContent ?? "");
    redraw();
  }
});

find("main").addEventListener("change", ({ target }) => {
  if (!(target instanceof HTMLInputElement && target.dataset.ids)) return;
  for (const id of target.dataset.ids.split(",")) {
    if (target.checked) chosen.jobs.add(id);
    else chosen.jobs.delete(id);
  }
  redraw();
});

find("main").addEventListener("submit", (event) => {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  const filled = [...form.querySelectorAll("input")].filter((input) => input.value.trim());
  const typed = Object.fromEntries(filled.map((input) => [input.name, input.value.trim()]));
  const { act: fields, kept = "{}" } = form.dataset;
  if (fields) {
    act({ ...JSON.parse(fields), ...typed });
    return;
  }
  const before = location.hash;
  location.hash = address(presentView().name, { ...JSON.parse(kept), ...typed });
  if (location.hash === before) follow();
});

find("#notice").addEventListener("click", () => find("#notice").replaceChildren());

addEventListener("keydown", (event) => {
  const search = document.querySelector("[role=search] input");
  const isTyping = document.activeElement?.matches("input:not([type=checkbox])");
  if (event.key === "Escape") find("#notice").replaceChildren();
  if (event.key === "/" && !isTyping && search instanceof HTMLElement) {
    event.preventDefault();
    search.focus();
  }
});

addEventListener("hashchange", () => {
  open();
  find("main").focus({ preventScroll: true });
  scrollTo(0, 0);
});
open();
