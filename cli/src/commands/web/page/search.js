// A search that takes several requests. Each answer says where the next one continues.

import { make } from "./dom.js";
import { number } from "./format.js";
import { buttons, note } from "./parts.js";

/** @typedef {import("./server.js").Json} Json */
/** @typedef {import("./server.js").Fields} Fields */
/** @typedef {import("./parts.js").View} View */

/** A search ends when it has this many rows. */
const MAX_ROWS = 50;

let isStopped = false;
let wake = () => {};

/** Stops the present search, or lets it continue. @param {boolean} stops */
export function stopSearch(stops) {
  isStopped = stops;
  if (!stops) wake();
}

/**
 * Yields the answer of a view as it grows. Each one but the last has the field `isPartial`.
 * @param {View} view @param {Fields} fields
 */
export async function* answersOf(view, fields) {
  const { cursor } = view;
  let answer = await view.load(fields);
  while (cursor && answer[cursor] != null && answer.rows.length < MAX_ROWS) {
    yield { ...answer, isPartial: true, isLong: true };
    if (isStopped) {
      await new Promise((resolve) => {
        wake = () => resolve(null);
      });
    }
    const limit = `${MAX_ROWS - answer.rows.length}`;
    const begun = performance.now();
    const next = await view.load({ ...fields, [cursor]: `${answer[cursor]}`, limit });
    answer = {
      ...next,
      rows: [...answer.rows, ...next.rows],
      damage: [...new Set([answer, next].flatMap((one) => one.damage ?? []))].slice(0, MAX_ROWS),
      searched: answer.searched + next.searched,
      isLong: true,
      tookMs: (answer.tookMs ?? 0) + performance.now() - begun,
    };
  }
  yield answer;
}

/** Says how far a long search is. @param {Json} answer @param {string} things
 * @param {number} [total] */
export function searchProgress({ isLong, isPartial, searched, rows }, things, total = 0) {
  if (!isLong) return null;
  const attributes = {
    type: "button",
    "data-search": isStopped ? "continue" : "stop",
    disabled: !isPartial && "",
  };
  const toggle = make("button", attributes, isStopped && isPartial ? "Continue" : "Stop");
  if (!isPartial) {
    const end = rows.length < MAX_ROWS ? "reached the end" : "filled this page";
    return note(buttons(toggle, `The search has ${end}.`));
  }
  // The search also passes jobs of other topics, which the total does not count.
  const hasTotal = searched <= total;
  const amount = `about ${number(searched)}${hasTotal ? ` of ${number(total)}` : ""} ${things}`;
  if (isStopped) return note(buttons(toggle, `Stopped after ${amount}. The list is incomplete.`));
  const share = hasTotal ? { value: `${searched}`, max: `${total}` } : {};
  const bar = make("progress", { ...share, "aria-label": "Progress" });
  return note(buttons(toggle, bar, `Searching: ${amount} were read.`));
}
