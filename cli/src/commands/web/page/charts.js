// Draws numbers over time.

import { make } from "./dom.js";
import { localTime, number } from "./format.js";
import { HISTORY_MS, now } from "./server.js";

/** @typedef {{time: number, finished: number, failed: number}} Minute */

/** A drawing whose coordinates go from 0 to 1. */
const FRAME = { viewBox: "0 0 1 1", preserveAspectRatio: "none" };
/** The share of its minute that a bar covers. */
const BAR_WIDTH = 0.7;
/** A bar is at least so high, so that one failure shows among many jobs. */
const LEAST_HEIGHT = 0.02;

/** A line in steps, which ends now. @param {number[][]} points Times with their values. */
export function line(points) {
  const begin = Math.max(now.time - HISTORY_MS, now.seconds[0]?.time ?? 0);
  const most = Math.max(...points.map(([, value]) => value)) || 1;
  const x = (/** @type {number} */ ms) => Math.max(0, (ms - begin) / Math.max(now.time - begin, 1));
  const steps = points.map(([ms, value], at) => {
    const y = 1 - value / most;
    return `${x(ms)},${y} ${x(points[at + 1]?.[0] ?? now.time)},${y}`;
  });
  const area = [`${x(points[0]?.[0] ?? now.time)},1`, ...steps, `${x(now.time)},1`];
  return make(
    "svg",
    { ...FRAME, class: "line", "aria-hidden": "true" },
    make("polygon", { points: area.join(" ") }),
    make("polyline", { points: steps.join(" ") }),
  );
}

/** @param {string} title @param {number[][]} points @param {(value: number) => string} format */
export function lineChart(title, points, format = number) {
  const values = points.map(([, value]) => value);
  const seconds = Math.round((now.time - (now.seconds[0]?.time ?? now.time)) / 1000);
  const latest = make("strong", { class: "latest" }, format(values.at(-1) ?? 0));
  const caption = make("figcaption", {}, title, latest);
  const most = `peak ${format(Math.max(0, ...values))} in the last ${seconds} s`;
  return make("figure", {}, caption, line(points), make("small", {}, most));
}

/** The top of an axis: a round number whose half is a whole one. @param {number} most */
function roundedUp(most) {
  if (most <= 10) return Math.max(2, most + (most % 2));
  const power = 10 ** Math.floor(Math.log10(most));
  return ([1, 2, 3, 4, 6, 8].find((step) => step * power >= most) ?? 10) * power;
}

/** @param {number} ms */
const timeOfDay = (ms) => localTime(ms).slice(11, 16);

/** Bars of the finished jobs and the failed attempts. @param {Minute[]} minutes */
export function minuteChart(minutes) {
  const top = roundedUp(Math.max(...minutes.map(({ finished, failed }) => finished + failed)));
  const width = 1 / minutes.length;
  const heightOf = (/** @type {number} */ count) => count && Math.max(count / top, LEAST_HEIGHT);
  /** @param {Minute} minute @param {number} at */
  const bar = ({ time, finished, failed }, at) => {
    /** @param {string} kind @param {number} below @param {number} height */
    const part = (kind, below, height) =>
      make("rect", {
        class: kind,
        x: `${(at + (1 - BAR_WIDTH) / 2) * width}`,
        y: `${1 - below - height}`,
        width: `${BAR_WIDTH * width}`,
        height: `${height}`,
      });
    const text = `${timeOfDay(time)}: ${number(finished)} finished, ${number(failed)} failed`;
    return make(
      "g",
      {},
      make("title", {}, text),
      part("minute", 0, 1),
      part("dead", 0, heightOf(failed)),
      part("finished", heightOf(failed), heightOf(finished)),
    );
  };
  const label = "The jobs that have finished and failed in each minute";
  const counts = [top, top / 2, 0].map((count) => make("span", {}, number(count)));
  const marked = [0, 1, 2, 3].map((quarter) => minutes[(quarter * minutes.length) / 4].time);
  return make(
    "div",
    { class: "minutes" },
    make("div", { class: "counts", "aria-hidden": "true" }, ...counts),
    make("svg", { ...FRAME, role: "img", "aria-label": label }, ...minutes.map(bar)),
    make(
      "div",
      { class: "times", "aria-hidden": "true" },
      ...marked.map((ms) => make("span", {}, timeOfDay(ms))),
      make("span", {}, "now"),
    ),
  );
}
