// The views of jobs: a list, one job, the series, and the filters for which jobs wait.

import { bodyCard, resultCard } from "./body.js";
import { make } from "./dom.js";
import { bothTimes, capitalized, number, readable, relativeTime } from "./format.js";
import {
  address,
  badge,
  button,
  buttons,
  buttonUnless,
  card,
  chosen,
  code,
  errorText,
  facts,
  groupLink,
  link,
  note,
  pageHeader,
  problem,
  quiet,
  rest,
  searchForm,
  table,
  topicLink,
} from "./parts.js";
import { searchProgress } from "./search.js";
import { ask, changes, now } from "./server.js";

/** @typedef {import("./server.js").Json} Json */
/** @typedef {import("./server.js").Fields} Fields */
/** @typedef {import("./parts.js").Columns} Columns */
/** @typedef {import("./parts.js").View} View */

/** The states by which jobs are listed. */
export const STATES = ["ready", "running", "scheduled", "retrying", "dead"];
const UNFINISHED = ["ready", "running", "scheduled"];
/** The colour and the name of each outcome that its state does not tell.
 * @type {Record<string, [string, string]>} */
const OUTCOMES = {
  expired: ["retrying", "Expired"],
  deleted: ["cancelled", "Deleted"],
  dead_letter_deleted: ["dead", "Dead letter, deleted"],
  maybe_skipped: ["unknown", "Finished or skipped"],
};

/** In a plain log, only a group makes a job of a message. @param {string} [group] */
export const noun = (group) => (group || now.is_job_queue ? "job" : "message");

/** @param {Json} row */
export function pauseButton({ group, topic, paused, group_is_paused: isWhole, has_left: hasLeft }) {
  if (isWhole) return button("Resume the group", { act: "resume", group });
  if (hasLeft && !paused) return null;
  const act = paused ? "resume" : "pause";
  return group && button(capitalized(act), { act, group, topic });
}

/** @param {Json} row */
export const filtersLink = ({ group, topic, absent_filters: texts }) =>
  texts && link(texts.join(", "), "filters", { group, topic });

/** @param {Json} answer @param {Fields} series With the id of its next run. */
function extraRunButton({ busy_series: busy }, { topic, key, id }) {
  const reason = busy.includes(id) && "Its last run is unfinished, and its runs must not overlap.";
  return buttonUnless(reason, "Run now", { act: "run_series", topic, key });
}

/** @param {string} group @param {Json} job @param {Json} [answer] A run of a series needs it. */
function jobButtons(group, { id, topic, state, series, cancelled }, answer) {
  const retry = { act: "retry_one", group, id };
  const cancel = { act: "cancel_job", group, id };
  if (state === "dead") {
    return [button("Retry", retry), button("Delete", { act: "delete_one", group, id }, "danger")];
  }
  if (series) {
    return [
      extraRunButton(answer, { topic, key: series, id }),
      button("Skip this run", { act: "skip_run", id }),
      button("End the series", cancel, "danger"),
    ];
  }
  return [
    group && state === "scheduled" && button("Run now", retry),
    button("Cancel", cancel, "danger", !cancelled),
  ];
}

/** The buttons in the view of one job, which stay when its state changes.
 * @param {string} group @param {Json} answer */
function allJobButtons(group, answer) {
  const { id, state, series, cancelled } = answer.job;
  if (series) return jobButtons(group, answer.job, answer);
  const canCancel = UNFINISHED.includes(state) && !cancelled;
  const retry = { act: "retry_one", group, id };
  return [
    button("Run now", retry, "", state === "scheduled"),
    button("Cancel", { act: "cancel_job", group, id }, "danger", canCancel),
    button("Retry", retry, "", state === "dead"),
    button("Delete", { act: "delete_one", group, id }, "danger", state === "dead"),
  ];
}

/** Each key leads to the jobs that have it. @param {string[]} keys @param {Fields} list */
function keyLinks(keys, list) {
  const links = keys.map((key) => link(key, "jobs", { ...list, key }, "key"));
  return links.length > 0 && make("span", { class: "keys" }, ...links);
}

/** Without a group, a job has no attempts, so this leads to its message.
 * @param {string} group @param {Json} job */
function jobLink(group, { id, task, body, physical_offset: offset }) {
  const href = group ? address("job", { group, id }) : address("message", { offset });
  return make("a", { href, class: "job" }, task && make("strong", {}, task), code(body || " "));
}

/** @param {string} group @param {Json} answer */
export function deadLetterTable(group, answer) {
  /** @type {Columns} */
  const columns = {
    Job: (row) => jobLink(group, row),
    Topic: topicLink,
    Keys: (row) => keyLinks(row.first_keys, { group, topic: row.topic, state: "dead" }),
    Attempts: (row) => row.reconsume_times,
    "Last error": (row) => errorText(row.error),
    Since: (row) => relativeTime(row.store_timestamp),
    ...(changes && { Change: ({ id }) => buttons(...jobButtons(group, { id, state: "dead" })) }),
  };
  return [table(answer.rows, columns, { key: (row) => row.id }), rest(answer, "the newest")];
}

/** @param {Json} answer @param {Fields} fields */
function stateTabs({ counts, has_other_groups: hasGroups }, { cursor: _, ...fields }) {
  /** @param {string} state */
  const tab = (state) =>
    make(
      "a",
      {
        href: address("jobs", { ...fields, state }),
        class: `dot ${state}`,
        "aria-current": state === fields.state && "true",
      },
      capitalized(state),
      // The counts are those of all keys.
      counts && !fields.key && make("small", {}, number(counts[state])),
    );
  const ofGroup = counts?.has_left ? ["dead"] : STATES;
  const states = fields.group ? ofGroup : hasGroups ? ["ready"] : ["ready", "scheduled"];
  return make("nav", { class: "tabs", "aria-label": "States" }, ...states.map(tab));
}

/** A change of all jobs leaves the series alone. @param {Json} answer @param {Fields} fields */
const hasJobsToChange = ({ rows, cursor }, fields) =>
  Boolean(cursor || fields.cursor) || rows.some((/** @type {Json} */ row) => !row.series);

/** The button that removes all jobs of a list, if the store can do that.
 * @param {Json} answer @param {Fields} list @param {string} all @param {boolean} hasJobs */
function removeAllButton({ has_topic: hasTopic, has_other_groups: isShared }, list, all, hasJobs) {
  const { group, state } = list;
  if (state === "running" || (state === "ready" && group && !hasTopic)) return null;
  // A job that has not run yet is scheduled for all groups of its topic.
  const verb = state === "scheduled" && isShared ? "cancel" : "delete";
  const act = { act: `${verb}_jobs`, ...list };
  return button(`${capitalized(verb)} ${all}`, act, "danger", hasJobs);
}

/** Buttons for the selected jobs, and for all jobs of a list.
 * @param {Json} answer @param {Fields} list @param {boolean} hasJobs */
function listButtons(answer, list, hasJobs) {
  const { group, state, key } = list;
  /** @type {Json[]} */
  const selected = answer.rows.filter((/** @type {Json} */ row) => chosen.jobs.has(row.id));
  const count = new Set(selected.map((row) => row.id)).size;
  const canRetry = selected.some((row) => row.state !== "ready");
  const isDead = state === "dead";
  const waits = group && (isDead || state === "scheduled" || state === "retrying");
  const retry = (/** @type {string} */ which) => (isDead ? `Retry ${which}` : `Run ${which} now`);
  const remove = { act: isDead ? "delete_selected" : "cancel_selected", group };
  const all = key ? "all with this key" : "all";
  return [
    buttons(
      waits && button(retry("selected"), { act: "retry_selected", group }, "", canRetry),
      button(isDead ? "Delete selected" : "Cancel selected", remove, "danger", count > 0),
      make("span", { class: "quiet selected" }, `${count} selected`),
    ),
    buttons(
      waits && button(retry(all), { act: "retry_jobs", ...list }, "", hasJobs),
      removeAllButton(answer, list, all, hasJobs),
    ),
  ];
}

/** @param {Json[]} rows @param {string} state @returns {Columns} */
function timeColumn(rows, state) {
  if (state === "scheduled" || state === "retrying") {
    return { Due: (row) => (row.state === "ready" ? badge("ready") : relativeTime(row.due_ms)) };
  }
  if (state !== "running") return { Since: (row) => relativeTime(row.due_ms) };
  // The start is missing if the writer has had no room for it in the live file.
  return rows.some((row) => row.running_since_ms != null)
    ? { Since: (row) => relativeTime(row.running_since_ms) }
    : { "Ready at": (row) => relativeTime(row.due_ms) };
}

/** @param {string[]} ids @param {string} label */
function checkbox(ids, label) {
  const checked = ids.every((id) => chosen.jobs.has(id)) && "";
  const attributes = { type: "checkbox", "data-ids": ids.join(","), "aria-label": label, checked };
  return ids.length > 0 && make("input", attributes);
}

/** Cancelling the next run of a series would end the series. @param {Json} job */
const canBeSelected = ({ series, cancelled }) => !series && !cancelled;

/** @param {Json} answer @param {Fields} list @returns {Columns} */
function jobColumns(answer, list) {
  const { rows, counts } = answer;
  const { group, state } = list;
  /** @param {Json} row */
  const select = (row) =>
    canBeSelected(row) && checkbox([row.id], `Select ${noun(group)} ${row.id}`);
  const has = (/** @type {string} */ name) => rows.some((/** @type {Json} */ row) => row[name]);
  return {
    ...(changes && { Select: select }),
    [capitalized(noun(group))]: (row) => jobLink(group, row),
    ...(has("cancelled") && { State: (row) => row.cancelled && badge("cancelled") }),
    ...(has("keys") && { Keys: (row) => keyLinks(row.first_keys, list) }),
    ...(has("series") && { "Run of series": (row) => row.series }),
    ...(has("attempts") && { Attempts: (row) => row.attempts }),
    ...(has("error") && { "Last error": (row) => errorText(row.error) }),
    ...(counts?.absent_filters && { "Waits for the filter": (row) => row.waits_for_filter }),
    ...timeColumn(rows, state),
    ...(changes && { Change: (row) => buttons(...jobButtons(group, row, answer)) }),
  };
}

/** @param {Fields} fields */
const keySearch = (fields) => searchForm({ key: "Key" }, fields, ["group", "topic", "state"]);

/** @type {View} */
export const jobs = {
  title: ({ topic = "Jobs" }) => readable(topic),
  menu: "queues",
  isLive: true,
  search: keySearch,
  cursor: "cursor",
  load: (fields) => ask("jobs", fields),
  draw(answer, fields) {
    const { rows, cursor, counts, isPartial } = answer;
    const { group, topic, state } = fields;
    const key = fields.key?.trim();
    const list = { group, topic, state, ...(key && { key }) };
    const ids = rows.filter(canBeSelected).map((/** @type {Json} */ row) => row.id);
    const things = `${noun(group)}s`;
    const withKey = key ? ` with the key ${key}` : "";
    const where = isPartial ? " in the part that was searched" : "";
    const empty = `No ${state} ${things}${withKey}${where}.`;
    const heads = { Select: checkbox(ids, `Select all ${things} of this page`) };
    const unsubscribe = { act: "unsubscribe", group, topic };
    const isInUse = answer.has_worker && "Stop the workers of this topic first.";
    const header = pageHeader(this.title(fields), {
      above: [link("Overview", "queues", {})],
      below: [
        group ? "Group " : "No group",
        groupLink(fields),
        " \u00b7 ",
        link("Messages", "messages", { topic }),
        counts?.paused && badge("paused"),
      ],
      tools: [
        counts && pauseButton(counts),
        answer.has_topic && buttonUnless(isInUse, "Take the topic away", unsubscribe, "danger"),
      ],
    });
    const toolbar = make(
      "header",
      {},
      buttons(keySearch(fields), key && link("All keys", "jobs", { group, topic, state })),
    );
    const pages = [
      fields.cursor && link("First", "jobs", list),
      cursor && !isPartial && link("Next", "jobs", { ...list, cursor }),
    ];
    return [
      header,
      stateTabs(answer, fields),
      card("", [
        toolbar,
        changes &&
          make("header", {}, ...listButtons(answer, list, hasJobsToChange(answer, fields))),
        searchProgress(answer, things, counts?.[state]),
        counts?.absent_filters && problem("Filters without a worker: ", filtersLink(counts)),
        table(rows, jobColumns(answer, list), { key: (row) => row.id, empty, heads }),
        pages.some(Boolean) && note(buttons(...pages)),
      ]),
    ];
  },
};

/**
 * The failed attempts, the newest first. A job keeps its last five errors, and its history has the
 * attempts whose records are still in the log.
 * @param {Json} answer
 */
function failedAttempts({ job, life }) {
  /** @type {Json[]} */
  const kept = job.errors;
  /** @param {Json} event */
  const isKept = ({ attempt, time }) =>
    kept.some((error) => error.attempt === attempt && (time == null || error.time_ms === time));
  const others = life
    .filter((/** @type {Json} */ event) => event.attempt != null && !isKept(event))
    .map((/** @type {Json} */ { attempt, time, error }) => ({
      attempt,
      time_ms: time,
      text: error,
    }));
  return [...others, ...kept].sort((one, other) => one.time_ms - other.time_ms).reverse();
}

/** @param {Json} answer */
function attemptsCard(answer) {
  const attempts = failedAttempts(answer);
  const traceback = answer.job.errors.at(-1)?.traceback;
  /** @type {Columns} */
  const columns = {
    Attempt: (row) => `${row.attempt}`,
    Time: (row) => bothTimes(row.time_ms),
    Error: (row) => errorText(row.text) || quiet("The worker has given no reason."),
  };
  const isSkipped = answer.job.outcome && answer.job.outcome !== "acknowledged";
  const elsewhere = "The files have no errors of this job. `cairnlog jobs --id` asks its leader.";
  const empty = answer.job.attempts > 0 ? elsewhere : "No attempt has failed.";
  if (attempts.length === 0 && answer.job.attempts === 0 && isSkipped) return null;
  return card("Failed attempts", [
    table(attempts, columns, { empty }),
    traceback && make("pre", { "aria-label": "Traceback", tabindex: "0" }, traceback),
  ]);
}

/** @param {Fields} fields */
const idSearch = (fields) => searchForm({ id: "Id of a job" }, { group: fields.group }, ["group"]);

/** A job whose records retention has removed. @param {Json} answer @param {Fields} fields */
const onlyResult = ({ job, result, explanation }, fields) => [
  pageHeader("Job", {
    above: [link("Overview", "queues", {})],
    below: [badge(job.state), " Job ", code(job.id)],
    tools: [idSearch(fields)],
  }),
  note(`${capitalized(explanation)}. The store keeps only its result.`),
  resultCard(result),
];

/** @type {View} */
export const job = {
  title: () => "Job",
  menu: "queues",
  isLive: true,
  search: idSearch,
  load: (fields) => ask("job", fields),
  draw(answer, fields) {
    if (!answer.message) return onlyResult(answer, fields);
    const { group } = fields;
    const { id, topic, task, state, outcome, attempts, crashes, keys, cancelled } = answer.job;
    const isRetrying = attempts > 0 && (state === "scheduled" || state === "ready");
    const listed = isRetrying ? "retrying" : STATES.includes(state) ? state : "ready";
    const list = { group, topic, state: listed };
    const header = pageHeader(task ?? readable(topic), {
      above: [link("Overview", "queues", {}), link(readable(topic), "jobs", list)],
      below: [
        outcome in OUTCOMES ? badge(...OUTCOMES[outcome]) : badge(state),
        isRetrying && badge("retrying"),
        cancelled && state === "running" && badge("cancelled"),
        " Job ",
        code(id),
      ],
      tools: allJobButtons(group, answer),
    });
    const timeName = state === "scheduled" ? "Due" : state === "dead" ? "Dead since" : "Ready at";
    const offset = `${answer.message.physical_offset}`;
    const details = facts({
      Outcome: outcome && `${capitalized(answer.explanation)}.`,
      Topic: topicLink({ topic }),
      Group: groupLink(fields),
      Keys: keyLinks(keys, list) || null,
      [timeName]: bothTimes(answer.job.due_ms),
      "Running since": bothTimes(answer.job.running_since_ms) || null,
      // The count of the store begins again when a dead letter is retried.
      [attempts < failedAttempts(answer).length ? "Failed since its retry" : "Failed attempts"]:
        attempts,
      Crashes: crashes || null,
      "Run of series": answer.job.series,
      Schedule: answer.job.schedule,
      Message: link("Properties and history", "message", { offset }),
    });
    const main = [
      answer.result && resultCard(answer.result),
      bodyCard(answer),
      attemptsCard(answer),
    ];
    const side = card("Details", [details, idSearch(fields)]);
    return [header, make("div", { class: "with-details" }, make("div", {}, ...main), side)];
  },
};

/** @type {View} */
export const series = {
  title: () => "Series",
  isLive: true,
  load: (fields) => ask("series", fields),
  draw(answer, fields) {
    /** @param {Json} row */
    const change = ({ topic, key, id }) =>
      buttons(
        extraRunButton(answer, { topic, key, id }),
        button("Skip next run", { act: "skip_run", id }),
        button("Cancel", { act: "end_series", topic, key, id }, "danger"),
      );
    /** @type {Columns} */
    const columns = {
      Topic: topicLink,
      Key: (row) => row.key,
      Schedule: (row) => code(row.schedule),
      "Next run": (row) => bothTimes(row.next_run_ms),
      ...(changes && { Change: change }),
    };
    const key = (/** @type {Json} */ row) => `${row.topic} ${row.key}`;
    const rows = table(answer.rows, columns, { key, empty: "No recurring jobs." });
    return [
      pageHeader("Series", { tools: [searchForm({ name: "Topic or key" }, fields)] }),
      card("", [rows, rest(answer, "the first by topic and key")]),
    ];
  },
};

/** @type {View} */
export const filters = {
  title: () => "Filters",
  menu: "queues",
  load: (fields) => ask("filters", fields),
  draw(answer) {
    /** @param {Json} row */
    const drop = ({ group, topic, filter, has_worker: hasWorker }) =>
      !hasWorker && button("Drop", { act: "forget_filter", group, topic, filter }, "danger");
    /** @type {Columns} */
    const columns = {
      Topic: topicLink,
      Group: groupLink,
      Filter: (row) => code(row.filter),
      Worker: (row) => (row.has_worker ? badge("finished", "present") : badge("dead", "absent")),
      Ready: (row) => row.ready,
      "For no other filter": (row) => row.exclusive,
      ...(changes && { Change: drop }),
    };
    const rows = table(answer.rows, columns, { empty: "No group has a filter." });
    return [
      pageHeader("Filters", { above: [link("Overview", "queues", {})] }),
      card("", [rows, rest(answer, "the first")]),
    ];
  },
};
