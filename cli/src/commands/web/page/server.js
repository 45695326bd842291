// Asks `cairnlog web`.

/** @typedef {any} Json */
/** @typedef {Record<string, string>} Fields */

/** How far back the charts of the seconds go. */
export const HISTORY_MS = 300_000;
/** The token for changes, if the address has one. */
export const token = new URLSearchParams(location.search).get("changes");
/** Whether the address and the store allow changes. If not, the page has no buttons for them. */
export let changes = false;
/** The last answer about the store as a whole, with all seconds so far. @type {Json} */
export let now = { seconds: [] };

/** Leaves out a field without a value, such as the group of jobs that have none.
 * @param {Fields} fields */
export const encoded = (fields) =>
  new URLSearchParams(Object.entries(fields).filter(([, value]) => value != null));

/** @param {string} name @param {Fields} fields @returns {Promise<Json>} */
export async function ask(name, fields = {}) {
  const body = encoded(fields);
  const request =
    name === "act"
      ? fetch(name, { method: "POST", body, headers: { "cairnlog-changes": token ?? "" } })
      : fetch(`${name}?${body}`);
  const response = await request.catch(() => {
    throw new Error("`cairnlog web` does not answer.");
  });
  const answer = response.ok ? await response.json() : { failure: await response.text() };
  if (answer.failure) throw new Error(answer.failure);
  return answer;
}

/** Asks how the store is now. */
export async function refreshNow() {
  const answer = await ask("now", { after: now.seconds.at(-1)?.time ?? "" });
  const first = answer.seconds[0]?.time ?? Infinity;
  const kept = now.seconds.filter(
    (/** @type {Json} */ row) => row.time < first && row.time > answer.time - HISTORY_MS,
  );
  now = { ...answer, seconds: [...kept, ...answer.seconds] };
  changes = Boolean(token) && !now.refusal;
}
