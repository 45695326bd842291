// Shows a body or a result as JSON, as text or as bytes.

import { make } from "./dom.js";
import { bytes } from "./format.js";
import { card, chosen, note, quiet } from "./parts.js";

/** @typedef {import("./server.js").Json} Json */
/** @typedef {Record<string, () => (Node | string)[]>} Formats */

const SHOWN_BYTES = 65_536;
const MAX_INDENTS = 40;
const JSON_TOKENS = /"(?:\\.|[^"\\])*"|\[\s*\]|\{\s*\}|[{}[\],:]|[^\s"{}[\],:]+/g;

/** Indents JSON without parsing its values, which would round long numbers. @param {string} text */
function indented(text) {
  const tokens = text.match(JSON_TOKENS) ?? [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, MAX_INDENTS))}`;
  return tokens.map((token, at) => {
    if (token === "{" || token === "[") depth += 1;
    if (token === "}" || token === "]") depth -= 1;
    if (["{", "[", ","].includes(token)) return token + newLine();
    if (["}", "]"].includes(token)) return newLine() + token;
    if (token === ":") return ": ";
    if (tokens[at + 1] === ":") return token;
    return make("span", { class: token.startsWith('"') ? "string" : "value" }, token);
  });
}

/** @param {string} text */
const decoded = (text) => Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));

/** @param {Uint8Array} data */
function hex(data) {
  const digits = (/** @type {number} */ byte) => byte.toString(16).padStart(2, "0");
  return [Array.from(data.subarray(0, SHOWN_BYTES), digits).join(" ")];
}

/** The formats that fit some bytes, the best one first. @param {Uint8Array} content */
function formatsOf(content) {
  /** @type {Formats} */
  let formats = { Bytes: () => hex(content) };
  try {
    const whole = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(content);
    const text = whole.slice(0, SHOWN_BYTES);
    formats = { Text: () => [text], ...formats };
    JSON.parse(text);
    formats = { JSON: () => indented(text), ...formats };
  } catch {
    // The bytes have only the formats that were found so far.
  }
  return formats;
}

/** @param {string} title @param {Formats} formats @param {string} size @param {string} [remark] */
function contentCard(title, formats, size, remark) {
  const names = Object.keys(formats);
  const format = names.find((name) => name === chosen.formats.get(title)) ?? names[0];
  /** @param {string} name */
  const choice = (name) => {
    const pressed = `${name === format}`;
    return make("button", { type: "button", "data-format": title, "aria-pressed": pressed }, name);
  };
  const group = { class: "choices", role: "group", "aria-label": "Formats" };
  const shown = make("pre", { "aria-label": title, tabindex: "0" });
  for (const piece of formats[format]()) shown.append(piece);
  const content = [shown, remark && note(remark)];
  return card(title, content, quiet(size), make("div", group, ...names.map(choice)));
}

/** @param {Json} answer */
export function bodyCard(answer) {
  const { message, decompressed_base64: decompressed, is_cut: isCut, body_error: error } = answer;
  const stored = message.body_base64
    ? decoded(message.body_base64)
    : new TextEncoder().encode(message.body);
  if (error) {
    const size = `${bytes(stored.length)}, compressed`;
    return contentCard("Body", { "Compressed bytes": () => hex(stored) }, size, error);
  }
  const content = decompressed == null ? stored : decoded(decompressed);
  const { is_pack: isPack, packed_messages: count } = answer;
  const pack = count === 1 ? "a pack of 1 message" : `a pack of ${count} messages`;
  /** @type {Formats} */
  const formats = isPack ? { Bytes: () => hex(content) } : formatsOf(content);
  if (decompressed != null) formats["Compressed bytes"] = () => hex(stored);
  const size = isCut
    ? `${bytes(stored.length)}, compressed`
    : `${bytes(content.length)}${decompressed == null ? "" : ", decompressed"}`;
  const isTruncated = isCut || content.length > SHOWN_BYTES;
  const remarks = [
    isTruncated && "The body is truncated. `cairnlog query` prints all of it.",
    count && (isPack ? `This is ${pack}.` : `This message is in ${pack}, which is one job.`),
  ];
  return contentCard("Body", formats, size, remarks.filter(Boolean).join(" "));
}

/** @param {Json} result */
export function resultCard({ base64, size, is_cut: isCut }) {
  const remark = isCut ? "The result is truncated." : undefined;
  return contentCard("Result", formatsOf(decoded(base64)), bytes(size), remark);
}
