// The views that tell whether everything is all right: the overview, the groups and the store.

import { line, lineChart, minuteChart } from "./charts.js";
import { make } from "./dom.js";
import {
  bytes,
  capitalized,
  duration,
  microseconds,
  number,
  readable,
  relativeTime,
} from "./format.js";
import { deadLetterTable, filtersLink, noun, pauseButton, STATES } from "./job_views.js";
import { delayedTable } from "./log_views.js";
import {
  actForm,
  badge,
  button,
  card,
  errorText,
  groupLink,
  hidingOwn,
  link,
  messageLink,
  note,
  ownTopicsLink,
  pageHeader,
  problem,
  quiet,
  rest,
  searchForm,
  table,
  topicLink,
} from "./parts.js";
import { ask, changes, now } from "./server.js";

/** @typedef {import("./server.js").Json} Json */
/** @typedef {import("./server.js").Fields} Fields */
/** @typedef {import("./parts.js").Columns} Columns */
/** @typedef {import("./parts.js").View} View */

/** The problems of the store, or that it has none. */
function verdict() {
  const count = now.problem_count;
  /** @param {string} colour @param {string} text @param {string} remark */
  const sentence = (colour, text, remark) =>
    make("p", { class: `verdict ${colour}` }, make("strong", {}, text), " ", quiet(remark));
  if (count === 0 && !now.is_checked) return sentence("scheduled", "Checking the store ...", "");
  if (count === 0 && now.state === "closed") {
    return sentence("scheduled", "The store is closed.", "No job runs until a program opens it.");
  }
  if (count === 0) return sentence("finished", "Everything is all right.", "No problem was found.");
  /** @param {Json} found */
  const item = ({ what, advice, group, topic, state, id }) => {
    const job = id && link("Show the job", "job", { group, id });
    const where = topic
      ? link("Show the jobs", "jobs", { group, topic, state: state ?? "ready" })
      : group && link("Show the group", "group", { group });
    const text = make("div", {}, make("strong", {}, readable(what)), " ", quiet(advice));
    return make("div", { class: `problem ${state ?? ""}` }, text, job || where);
  };
  const more = rest({ count, rows: now.problems }, "the worst");
  return card(count === 1 ? "1 problem" : `${count} problems`, [...now.problems.map(item), more]);
}

/** The jobs of all topics in each state. @param {Json} totals */
function tiles(totals) {
  /** @type {Fields} */
  const remarks = {
    ready: totals.ready > 0 ? `oldest ${duration(totals.oldest_ready_seconds)}` : "for a worker",
    running: "in a worker",
    scheduled: "for a later time",
    retrying: "of the unfinished",
    dead: "without attempts left",
  };
  /** @param {string} state */
  const tile = (state) =>
    make(
      "div",
      { class: `tile ${state} ${totals[state] > 0 ? "has-jobs" : ""}` },
      make("span", { class: "dot" }, capitalized(state)),
      make("strong", {}, number(totals[state])),
      make("small", {}, remarks[state]),
    );
  return make("div", { class: "tiles" }, ...STATES.map(tile));
}

/** @param {import("./charts.js").Minute[] | null} minutes */
function minuteCard(minutes) {
  const title = "Jobs per minute";
  if (!minutes) {
    const why = "The program that has opened the store last does not count its jobs.";
    return card(title, [make("p", { class: "empty" }, why)]);
  }
  /** @param {"finished" | "failed"} name @param {string} colour */
  const legend = (name, colour) => {
    const sum = minutes.reduce((before, minute) => before + minute[name], 0);
    return make("span", { class: `dot ${colour}` }, `${number(sum)} ${name}`);
  };
  return card(
    title,
    [minuteChart(minutes)],
    legend("finished", "finished"),
    legend("failed", "dead"),
  );
}

/** A count that leads to its jobs. @param {string} state @returns {Columns[string]} */
const countOf = (state) => (row) => {
  const { group, topic, [state]: count } = row;
  if (count == null) return null;
  if (count === 0) return make("span", { class: "count none" }, "0");
  const kind = `count ${state}`;
  return topic
    ? link(number(count), "jobs", { group, topic, state }, kind)
    : make("span", { class: kind }, number(count));
};

/** @param {string[]} states */
const countColumns = (states) =>
  Object.fromEntries(states.map((state) => [capitalized(state), countOf(state)]));

/** The jobs of each topic. @param {Json} answer @param {Columns} columns @param {string} [empty] */
function backlogTable(answer, columns = {}, empty = undefined) {
  /** @param {Json} row */
  const name = (row) => {
    const { group, topic } = row;
    const state = STATES.findLast((one) => row[one] > 0) ?? "ready";
    const toJobs = link(readable(topic), "jobs", { group, topic, state });
    return make("span", { class: "name" }, toJobs, row.paused && badge("paused"));
  };
  /** The view of a group has its own button to resume all of it. @param {Json} row */
  const pause = (row) => ("Group" in columns || !row.group_is_paused) && pauseButton(row);
  const hasFilters = answer.rows.some((/** @type {Json} */ row) => row.absent_filters);
  /** @type {Columns} */
  const all = {
    Topic: name,
    ...columns,
    ...countColumns(STATES),
    "Oldest ready": (row) => row.ready > 0 && duration(row.oldest_ready_seconds),
    ...(hasFilters && { "Filters without a worker": filtersLink }),
    ...(changes && { Change: pause }),
  };
  const key = (/** @type {Json} */ row) => `${row.group} ${row.topic}`;
  return [
    table(answer.rows, all, { key, empty }),
    rest(answer, "those with failures, and then those with the most unfinished jobs"),
  ];
}

/** @type {View} */
export const queues = {
  title: () => "Overview",
  isLive: true,
  // A damaged store has no counts, but its problems must show.
  load: (fields) => ask("queues", fields).catch((failure) => ({ failure: failure.message })),
  draw(answer, fields) {
    const top = [pageHeader("Overview"), verdict()];
    if (answer.failure) return [...top, problem(answer.failure)];
    const empty = fields.name
      ? "No topic or group has this name."
      : `No ${noun()}s yet. A topic appears here when it gets a ${noun()} or a worker.`;
    /** @param {Json} row */
    const group = (row) => groupLink(row) ?? quiet("no group");
    const search = searchForm({ name: "Topic or group" }, fields);
    const rows = backlogTable(answer, { Group: group }, empty);
    return [
      ...top,
      tiles(answer.totals),
      minuteCard(answer.minutes),
      card(`${capitalized(noun())}s by topic`, rows, search),
    ];
  },
};

/** @type {View} */
export const groups = {
  title: () => "Groups",
  isLive: true,
  load: (fields) => ask("groups", fields),
  draw(answer, fields) {
    /** @type {Columns} */
    const columns = {
      Group: groupLink,
      ...countColumns(["ready", "running", "scheduled", "dead"]),
      "Unfinished jobs": (row) => line(row.history),
      "Oldest unconsumed": (row) => relativeTime(row.oldest),
    };
    const rows = table(answer.rows, columns, { key: (row) => row.group, empty: "No groups." });
    return [
      pageHeader("Groups", { tools: [searchForm({ name: "Name" }, fields)] }),
      card("", [rows, rest(answer, "those with the most unfinished jobs")]),
      answer.topics.count > 0 && card("Topics without a group", backlogTable(answer.topics)),
    ];
  },
};

/** @type {Columns} */
const QUEUE_COLUMNS = {
  Topic: topicLink,
  Queue: (row) => row.queue_id,
  Position: (row) => row.next_consumed,
  End: (row) => row.next_offset,
  Lag: (row) => row.lag,
  "Oldest unconsumed": (row) =>
    errorText(row.damage) || (row.oldest && messageLink(row.oldest[0], row.oldest[1])),
  Processes: (row) => now.state !== "closed" && row.processes.join(", "),
};

/** @type {View} */
export const group = {
  title: ({ group = "" }) => `Group ${readable(group)}`,
  menu: "groups",
  isLive: true,
  async load(fields) {
    const { group } = fields;
    const [own, retries, workers] = await Promise.all([
      ask("group", hidingOwn(fields)),
      ask("delayed", { topic: `%RETRY%${group}` }),
      ask("workers", { group }),
    ]);
    const none = { count: 0, rows: [] };
    const letters = own.group.dead === 0 ? none : await ask("dead_letters", { group });
    return { own, retries, workers, letters };
  },
  draw({ own, retries, workers, letters }, fields) {
    const { group } = fields;
    const isPaused = own.topics.rows.some((/** @type {Json} */ row) => row.paused);
    const isWhole = own.topics.rows.some((/** @type {Json} */ row) => row.group_is_paused);
    const tools = [
      button("Pause the group", { act: "pause", group }, "", !isWhole),
      button("Resume the group", { act: "resume", group }, isPaused ? "primary" : "", isPaused),
    ];
    /** @type {Columns} */
    const ofWorker = {
      Process: (row) => `${row.process}`,
      Topics: (row) => readable(row.topics.join(", ")),
    };
    /** @type {Columns} */
    const ofRetry = {
      Attempts: (row) => row.reconsume_times,
      "Last error": (row) => errorText(row.error),
    };
    const position = {
      topic: "Topic",
      queue: "Queue (or all)",
      position: "first, last, offset, time",
    };
    const key = (/** @type {Json} */ row) => `${row.topic} ${row.queue_id}`;
    return [
      pageHeader(this.title(fields), { above: [link("Groups", "groups", {})], tools }),
      card("Jobs", backlogTable(own.topics), searchForm({ name: "Topic" }, fields, ["group"])),
      make(
        "div",
        { class: "halves" },
        lineChart("Unfinished jobs", own.group.history),
        card("Workers", [table(workers.rows, ofWorker, { empty: "No worker is running." })]),
      ),
      card(
        "Queues",
        [table(own.rows, QUEUE_COLUMNS, { key }), rest(own, "those with the largest lag")],
        ownTopicsLink("group", fields),
      ),
      changes && card("Position", [actForm(position, "Set", { act: "reset", group })]),
      card("Scheduled retries", delayedTable(retries, ofRetry)),
      card(
        "Dead letters",
        deadLetterTable(group, letters),
        letters.count > 0 && button("Retry dead letters", { act: "retry", group }),
      ),
    ];
  },
};

function speedCharts() {
  /** @param {(second: Json) => number} value */
  const over = (value) => now.seconds.map((/** @type {Json} */ row) => [row.time, value(row)]);
  const appends = over((row) => row.stats.messages / row.seconds);
  const consumed = over((row) => row.consumed);
  const ofAll = [
    lineChart("Appends per second", appends),
    lineChart("Consumed per second", consumed),
  ];
  if (now.state.includes("broker")) return ofAll;
  const syncs = over((row) => row.stats.syncs / row.seconds);
  const appendLatency = over((row) => row.stats.append_p99_us);
  const syncLatency = over((row) => row.stats.sync_p99_us);
  return [
    ...ofAll,
    lineChart("Syncs per second", syncs),
    lineChart("Append latency, p99", appendLatency, microseconds),
    lineChart("Sync latency, p99", syncLatency, microseconds),
  ];
}

/** @param {Fields} fields */
function diskCard(fields) {
  const { log_bytes: all = 0, read_bytes: read = 0, topics = [] } = now.survey ?? {};
  const isShown = (/** @type {Json} */ [topic]) => fields.own || !now.own_topics.includes(topic);
  const summary = note(
    `The disk is ${now.used_per_cent} % full, and ${bytes(now.available_bytes)} are free. `,
    now.survey ? `The log has ${bytes(all)}.` : "The log is being read.",
    read < all && ` These sizes are estimates from ${bytes(read)}.`,
  );
  /** @type {Columns} */
  const columns = {
    Topic: ([topic]) => topicLink({ topic }),
    Size: ([, size]) => bytes(size),
    Share: ([, size]) => make("progress", { value: size, max: all, "aria-label": "Share" }),
  };
  const rows = table(topics.filter(isShown), columns, { empty: "No topic has messages." });
  return card("Disk", [rows, summary], ownTopicsLink("now", fields));
}

/** @type {View} */
export const store = {
  title: () => "Store",
  isLive: true,
  load: async () => null,
  draw: (_, fields) => [
    pageHeader("Store"),
    verdict(),
    make("div", { class: "charts" }, ...speedCharts()),
    diskCard(fields),
  ],
};
