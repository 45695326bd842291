// The views of the log: topics, messages, delayed messages, and one message.

import { bodyCard } from "./body.js";
import { make } from "./dom.js";
import { number, time } from "./format.js";
import {
  button,
  buttons,
  card,
  code,
  errorText,
  facts,
  groupLink,
  hidingOwn,
  link,
  messageLink,
  note,
  ownTopicsLink,
  pageHeader,
  problem,
  rest,
  searchForm,
  table,
  topicLink,
} from "./parts.js";
import { searchProgress } from "./search.js";
import { ask, changes } from "./server.js";

/** @typedef {import("./server.js").Json} Json */
/** @typedef {import("./server.js").Fields} Fields */
/** @typedef {import("./parts.js").Columns} Columns */
/** @typedef {import("./parts.js").View} View */

const RETRY_PREFIX = "%RETRY%";

/** @type {View} */
export const topics = {
  title: () => "Topics",
  load: (fields) => ask("topics", hidingOwn(fields)),
  draw({ rows, count, after }, fields) {
    /** @type {Columns} */
    const columns = {
      Topic: topicLink,
      Queue: (row) => row.queue_id,
      Messages: (row) => row.messages,
      "First offset": (row) => row.first_offset,
      "Next offset": (row) => row.next_offset,
      "Last message": (row) => time(row.last_store_timestamp),
    };
    const tools = [ownTopicsLink("topics", fields), searchForm({ name: "Name" }, fields)];
    const next = after && link("Next", "topics", { ...fields, after });
    return [
      pageHeader("Topics", { tools }),
      card("", [
        table(rows, columns, { empty: "No topics." }),
        count > 0 && note(buttons(`Topics: ${number(count)}.`, next)),
      ]),
    ];
  },
};

/** @param {Fields} fields */
function messageSearch(fields) {
  const labels = {
    topic: "Topic",
    from: "From time",
    to: "To time",
    key: "Key (needs a topic)",
    id: "Id",
    tag: "Tags",
    sql: "SQL filter",
  };
  const form = searchForm(labels, fields);
  if (fields.key && isOfAllTopics(fields)) {
    form.querySelector("[name=topic]")?.setAttribute("aria-invalid", "true");
  }
  return form;
}

/** A search for a topic or an id also finds the store's own messages. @param {Fields} fields */
const isOfAllTopics = ({ topic, id }) => !topic && !id;

/** @type {View} */
export const messages = {
  title: () => "Messages",
  search: messageSearch,
  cursor: "before",
  load: (fields) => ask("messages", fields),
  draw(answer, fields) {
    const { rows, damage, before, isPartial } = answer;
    const none = damage.length > 0 ? "No undamaged message matches" : "No message was found";
    const empty = `${none}${isPartial ? " in the part that was searched" : ""}.`;
    /** @type {Columns} */
    const columns = {
      Stored: (row) => messageLink(row.store_timestamp, row.physical_offset),
      Topic: topicLink,
      Queue: (row) => row.queue_id,
      Tag: (row) => row.tags,
      Keys: (row) => row.keys,
      Body: (row) => code(row.body),
    };
    const tools = [isOfAllTopics(fields) && ownTopicsLink("messages", fields)];
    const older = { ...fields, before: `${before}` };
    return [
      pageHeader("Messages", { tools }),
      messageSearch(fields),
      ...damage.map((/** @type {string} */ text) => problem(text)),
      card("", [
        searchProgress(answer, "messages"),
        table(rows, columns, { empty }),
        before != null && !isPartial && note(link("Search older messages", "messages", older)),
      ]),
    ];
  },
};

/** @param {Json} answer @param {Columns} columns */
export function delayedTable(answer, columns) {
  /** @param {Json} row */
  const cancel = (row) =>
    row.can_cancel && button("Cancel", { act: "cancel", offset: row.physical_offset }, "danger");
  /** @type {Columns} */
  const all = {
    Due: (row) => messageLink(row.deliver_at, row.physical_offset),
    ...columns,
    Keys: (row) => row.keys,
    Body: (row) => code(row.body),
    ...(changes && { Change: cancel }),
  };
  return [
    table(answer.rows, all, { key: (row) => `${row.physical_offset}` }),
    rest(answer, "those that are due first"),
  ];
}

/** @param {Fields} fields */
const delayedSearch = (fields) => searchForm({ topic: "Topic", key: "Key" }, fields);

/** @param {Json} row */
function destination(row) {
  if (!row.topic.startsWith(RETRY_PREFIX)) return topicLink(row);
  const group = row.topic.slice(RETRY_PREFIX.length);
  return make("span", {}, "a retry in group ", groupLink({ group }));
}

/** @type {View} */
export const delayed = {
  title: () => "Delayed",
  isLive: true,
  search: delayedSearch,
  load: (fields) => ask("delayed", fields),
  draw: (answer, fields) => [
    pageHeader("Delayed"),
    delayedSearch(fields),
    card("", delayedTable(answer, { Topic: destination, Every: (row) => row.every })),
  ],
};

/** @type {View} */
export const message = {
  title: () => "Message",
  menu: "messages",
  load: (fields) => ask("message", fields),
  draw(answer) {
    const { body: _, body_base64: __, properties, ...others } = answer.message;
    /** @type {Columns} */
    const columns = {
      Event: (row) => row.what,
      Time: (row) =>
        row.physical_offset == null ? time(row.time) : messageLink(row.time, row.physical_offset),
      Group: groupLink,
      "Last error": (row) => errorText(row.error),
      // The last event of each group has no record.
      Job: ({ group, physical_offset: offset }) =>
        group && offset == null && link("Show the job", "job", { group, id: answer.id }),
    };
    return [
      pageHeader("Message", { above: [link("Messages", "messages", {})] }),
      bodyCard(answer),
      answer.life_failure && problem(answer.life_failure),
      card("History", [table(answer.life, columns)]),
      card("Properties", [facts(properties)]),
      card("Fields", [facts({ id: answer.id, ...others })]),
    ];
  },
};
