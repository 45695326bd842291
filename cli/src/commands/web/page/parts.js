// The parts of which views are made. They have no listeners: page.js handles all events by the
// attributes `data-...`.

import { make } from "./dom.js";
import { capitalized, number, readable, time } from "./format.js";
import { changes, encoded } from "./server.js";

/** @typedef {import("./server.js").Json} Json */
/** @typedef {import("./server.js").Fields} Fields */
/** @typedef {import("./dom.js").Child} Child */
/** @typedef {Record<string, (row: Json) => Child | number>} Columns */

/**
 * A view loads an answer, and draws it. A live one does so periodically. `menu` is the view whose
 * link is marked, if that is another one. `search` is the form that stays if loading fails.
 * `cursor` names the field of an answer with which its search continues.
 * @typedef {object} View
 * @property {(fields: Fields) => string} title
 * @property {string} [menu]
 * @property {boolean} [isLive]
 * @property {string} [cursor]
 * @property {(fields: Fields) => Child} [search]
 * @property {(fields: Fields) => Promise<Json>} load
 * @property {(answer: Json, fields: Fields) => Child[]} draw
 */

/** What the user has chosen in the present view. */
export const chosen = {
  /** The ids of the selected jobs. @type {Set<string>} */
  jobs: new Set(),
  /** The format of the body and of the result. @type {Map<string, string>} */
  formats: new Map(),
};

/** @param {string} view @param {Fields} fields */
export const address = (view, fields) => `#${view}?${encoded(fields)}`;

/** @param {Child} text @param {string} view @param {Fields} fields @param {string} [kind] */
export const link = (text, view, fields, kind) =>
  make("a", { href: address(view, fields), class: kind }, text);

/** @param {number | null} ms @param {number} offset */
export const messageLink = (ms, offset) => link(time(ms), "message", { offset: `${offset}` });

/** @param {Json} row */
export const topicLink = ({ topic }) => link(readable(topic), "messages", { topic });

/** @param {Json} row */
export const groupLink = ({ group }) => group && link(readable(group), "group", { group });

/** The fields with which an answer has the store's own topics only if the user has asked for them.
 * @param {Fields} fields */
export const hidingOwn = (fields) => (fields.own ? fields : { ...fields, hide_own: "yes" });

/** @param {string} view @param {Fields} fields */
export function ownTopicsLink(view, { own, after: _, before: __, ...others }) {
  const text = `${own ? "Hide" : "Show"} the store's own topics`;
  return link(text, view, own ? others : { ...others, own: "show" });
}

/** @param {Child[]} children */
export const quiet = (...children) => make("span", { class: "quiet" }, ...children);

/** @param {Child[]} children */
export const note = (...children) => make("p", { class: "note" }, ...children);

/** @param {string | null} text */
export const code = (text) => text != null && make("code", {}, text);

/** @param {string | null} text */
export const errorText = (text) => text != null && make("span", { class: "error" }, text);

/** @param {Child[]} children */
export const problem = (...children) => make("div", { class: "problem" }, ...children);

/** A word in the colour of a state. @param {string} state @param {string} text */
export const badge = (state, text = capitalized(state)) =>
  make("span", { class: `badge ${state}` }, text);

/** Says that a table has only a part of its rows. @param {Json} answer @param {string} which */
export const rest = ({ count, rows }, which) =>
  count > rows.length && note(`${rows.length} of ${number(count)}: ${which}.`);

/** @param {string} title @param {{above?: Child[], below?: Child[], tools?: Child[]}} parts */
export function pageHeader(title, { above, below, tools = [] } = {}) {
  const path = above && make("nav", { class: "path", "aria-label": "Path" }, ...above);
  const details = below && make("p", {}, ...below);
  const text = make("div", { class: "title" }, path, make("h1", {}, title), details);
  return make("header", {}, text, make("div", { class: "buttons" }, ...tools));
}

/** @param {string} title @param {Child[]} content @param {Child[]} tools */
export function card(title, content, ...tools) {
  const has = tools.some(Boolean);
  const head = [title && make("h2", {}, title), has && make("div", { class: "buttons" }, ...tools)];
  return make(
    "section",
    { "data-key": title },
    (title !== "" || has) && make("header", {}, ...head),
    ...content,
  );
}

/**
 * A button for a change, if changes are allowed. Disable a button that does not apply now, so
 * that the others keep their places.
 * @param {string} text @param {Fields} act
 */
export function button(text, act, kind = "", isEnabled = true) {
  const attributes = { class: kind, "data-act": JSON.stringify(act), disabled: !isEnabled && "" };
  return changes && make("button", { type: "button", ...attributes }, text);
}

/** A button that is disabled for as long as there is a reason against it.
 * @param {string | false} reason @param {string} text @param {Fields} act */
export const buttonUnless = (reason, text, act, kind = "") =>
  changes && make("span", { title: reason }, button(text, act, kind, !reason));

/** @param {Child[]} children */
export const buttons = (...children) => make("div", { class: "buttons" }, ...children);

/**
 * `key` names the thing that a row shows. `empty` stands in the place of a table without rows.
 * `heads` has the heads that are no text.
 * @param {Json[]} rows @param {Columns} columns
 * @param {{key?: (row: Json) => string, empty?: string, heads?: Record<string, Child>}} options
 */
export function table(rows, columns, { key, empty = "None.", heads = {} } = {}) {
  if (rows.length === 0) return make("p", { class: "empty" }, empty);
  const names = Object.keys(columns);
  const values = rows.map((row) => names.map((name) => columns[name](row)));
  /** @param {Child | number} value */
  const isNumber = (value) =>
    typeof value === "number" || (value instanceof Element && value.matches(".count"));
  const kinds = names.map((_, at) => values.some((row) => isNumber(row[at])) && "number");
  /** @param {Child | number} value @param {number} at */
  const cell = (value, at) => {
    const content = typeof value === "number" ? number(value) : value;
    return make("td", { "data-label": names[at], class: kinds[at] }, content);
  };
  /** @param {string} name @param {number} at */
  const head = (name, at) =>
    make("th", { scope: "col", "data-name": name, class: kinds[at] }, heads[name] ?? name);
  const body = rows.map((row, at) =>
    make("tr", { "data-key": key?.(row) }, ...values[at].map(cell)),
  );
  const thead = make("thead", {}, make("tr", {}, ...names.map(head)));
  return make("table", {}, thead, make("tbody", {}, ...body));
}

/** Names with their values. It leaves out those without one. @param {Json} values */
export function facts(values) {
  const given = Object.entries(values).filter(([, value]) => value != null);
  if (given.length === 0) return make("p", { class: "empty" }, "None.");
  /** @param {[string, Json]} pair */
  const fact = ([name, value]) => {
    const shown = value instanceof Node ? value : `${value}`;
    return make("div", { class: "fact" }, make("dt", {}, name), make("dd", {}, shown));
  };
  return make("dl", {}, ...given.map(fact));
}

/** @param {Fields} labels @param {Fields} values */
function inputs(labels, values) {
  const isAlone = Object.keys(labels).length === 1;
  return Object.entries(labels).map(([name, label]) => {
    const plain = { name, value: values[name], autocapitalize: "off", spellcheck: "false" };
    return isAlone
      ? make("input", { ...plain, type: "search", placeholder: label, "aria-label": label })
      : make("label", {}, label, make("input", plain));
  });
}

/**
 * A form that shows the present view with other fields. Those in `kept` stay as they are.
 * @param {Fields} labels @param {Fields} fields @param {string[]} kept
 */
export function searchForm(labels, fields, kept = []) {
  const same = Object.entries(fields).filter(([name]) => [...kept, "own"].includes(name));
  const attributes = { role: "search", "data-kept": JSON.stringify(Object.fromEntries(same)) };
  return make("form", attributes, ...inputs(labels, fields), make("button", {}, "Search"));
}

/** A form whose fields complete an act. @param {Fields} labels @param {string} text
 * @param {Fields} act */
export const actForm = (labels, text, act) =>
  make(
    "form",
    { "data-act": JSON.stringify(act) },
    ...inputs(labels, {}),
    make("button", {}, text),
  );
