// Writes numbers, sizes, times and names.

import { make } from "./dom.js";
import { now } from "./server.js";

/** @param {number} value */
export const number = (value) =>
  value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });

/** @param {number} value @param {number} step @param {string[]} units */
function scaled(value, step, units) {
  const fits = Math.floor(Math.log(Math.max(value, 1)) / Math.log(step));
  const power = Math.min(fits, units.length - 1);
  return `${number(value / step ** power)} ${units[power]}`;
}

/** @param {number} value */
export const bytes = (value) => scaled(value, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]);

/** @param {number} value */
export const microseconds = (value) => scaled(value, 1000, ["\u00b5s", "ms", "s"]);

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${number(seconds / 86_400)} d`;
}

/**
 * A time in the zone of the store's machine, as the fields take it. The browser may be elsewhere.
 * @param {number} ms
 */
export const localTime = (ms) => new Date(ms).toLocaleString("sv", { timeZone: now.zone });

/** By the clock of the store's machine. @param {number} ms */
function fromNow(ms) {
  const text = duration(Math.abs(ms - now.time) / 1000);
  if (text === "0 s") return "now";
  return ms > now.time ? `in ${text}` : `${text} ago`;
}

/** @param {number | null} ms */
export const time = (ms) => ms != null && make("time", { title: fromNow(ms) }, localTime(ms));

/** @param {number | null} ms */
export const relativeTime = (ms) =>
  ms != null && make("time", { title: localTime(ms) }, fromNow(ms));

/** @param {number | null} ms */
export const bothTimes = (ms) =>
  ms != null && make("span", {}, time(ms), " ", make("small", {}, fromNow(ms)));

/** @param {string} text */
export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** The topic of a task has the special characters of its name as in a URL. @param {string} name */
export const readable = (name) =>
  name.replace(/%(?:RETRY|DLQ)%|(?:%[0-9A-F]{2})+/g, (escaped) => {
    try {
      const text = decodeURIComponent(escaped);
      return /[\w\p{C}-]/u.test(text) ? escaped : text;
    } catch {
      return escaped;
    }
  });
