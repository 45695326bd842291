// Ranks the sections of the manual for a question in ordinary words.
//
// The theme searches in a web worker, which a page from a directory cannot start. It also takes
// each word as a prefix, so that "c" would find everything. This script takes the worker's place.

/**
 * @typedef {{location: string, title: string, text: string, kind: string, language: string}} Entry
 * @typedef {Map<string, number>} Counts
 * @typedef {{entry: Entry, page: Entry, title: Counts, around: Counts, text: Counts,
 *   length: number}} Section
 */

/** @type {Record<string, number>} */
const WEIGHT_OF_KIND = { guide: 1, reference: 0.55, call: 0.3, internal: 0.15 };
const LANGUAGES = new Set("python django celery java spring c cpp rust shell go".split(" "));
const STOP_WORDS = new Set(
  `a an and are be can do does for from get how i if in is it me my of on or should that the this to
  use using what when where which why will with you your`.split(/\s+/),
);
// Words that users type, and the words of the manual for them.
/** @type {Map<string, string>} */
const SYNONYMS = new Map(
  Object.entries({ golang: "go", cli: "shell", fsync: "durable", dlq: "dead" }),
);
const MAX_RESULTS = 60;

/** Gives the forms of a word one spelling. @param {string} word */
function stem(word) {
  if (word.length <= 3 || LANGUAGES.has(word)) return word;
  return word
    .replace(/ie[sd]$/, "y")
    .replace(/([^su])s$/, "$1")
    .replace(/b(ly|ility)$/, "ble")
    .replace(/(?<=.{3})(ation|ate|ated|ating|ment|ing|ed|ure|e)$/, "")
    .replace(/(.)\1$/, "$1");
}

/** Returns the stems of a text. A name also gives those of its parts. @param {string} text */
function terms(text) {
  const prose = text.replace(/<[^>]*>|&#?\w+;/g, " ").replace(/\bc\+\+/gi, "cpp");
  const words = prose.match(/\w+/g) ?? [];
  return words
    .flatMap((word) => {
      const parts = word.split(/_|(?<=[a-z])(?=[A-Z])/).filter(Boolean);
      return parts.length > 1 ? [parts.join(""), ...parts] : parts;
    })
    .map((word) => word.toLowerCase())
    .filter((word) => !STOP_WORDS.has(word))
    .map((word) => stem(SYNONYMS.get(word) ?? word));
}

/** @param {string[]} list */
function counted(list) {
  /** @type {Counts} */
  const counts = new Map();
  for (const term of list) counts.set(term, (counts.get(term) ?? 0) + 1);
  return counts;
}

/** @param {Entry[]} entries @returns {Section[]} */
function sectionsOf(entries) {
  const byLocation = new Map(entries.map((entry) => [entry.location, entry]));
  return entries.map((entry) => {
    const path = entry.location.split("#")[0];
    const page = byLocation.get(path) ?? { ...entry, location: path };
    const text = terms(entry.text);
    const title = counted(terms(entry.title));
    const around = counted(terms(page.title));
    return { entry, page, title, around, text: counted(text), length: text.length };
  });
}

/** Returns how well a section fits a term: most for its heading. @param {Section} section
 * @param {string} term */
function fit(section, term) {
  const times = section.text.get(term) ?? 0;
  const inText = times / (times + 0.6 + section.length / 200);
  return inText + (section.title.has(term) ? 1.5 : section.around.has(term) ? 0.4 : 0);
}

/** @param {Section[]} sections @param {string} question */
function ranked(sections, question) {
  const asked = [...new Set(terms(question))];
  const languages = asked.filter((term) => LANGUAGES.has(term));
  const subjects = asked.filter((term) => !LANGUAGES.has(term));
  const wanted = (subjects.length ? subjects : asked).map((term) => completed(sections, term));
  const rarity = wanted.map((term) => {
    const count = sections.filter((section) => fit(section, term) > 0).length;
    return Math.log(2 + sections.length / (count + 20));
  });
  // A name such as append_many or Store.open asks for the reference of a call or an option.
  const name = /^\S*(\w[_.:]+\w|[a-z][A-Z])\S*$/.test(question.trim()) && question.trim();

  /** @param {Section} section */
  function score(section) {
    const { entry, title } = section;
    const fits = wanted.map((term) => fit(section, term));
    const sum = fits.reduce((total, one, index) => total + one * rarity[index], 0);
    const found = fits.filter(Boolean).length / wanted.length;
    const ofTitle = wanted.filter((term) => title.has(term)).length / (title.size || 1);
    const isNamed = entry.kind !== "guide" && name && isCalled(plain(entry.title), name);
    const weight = isNamed ? 3 : WEIGHT_OF_KIND[entry.kind];
    return sum * found * (1 + ofTitle / 2) * weight * forLanguage(section, languages);
  }

  return sections
    .map((section) => ({ section, score: score(section) }))
    .filter((result) => result.score > 0)
    .sort((a, b) => b.score - a.score)
    .slice(0, MAX_RESULTS);
}

/** @param {string} title @param {string} name */
function isCalled(title, name) {
  return title === name || title.endsWith(`.${name}`) || title.endsWith(`::${name}`);
}

/** Prefers the pages of the language in the question, and otherwise those for all languages.
 * @param {Section} section @param {string[]} languages */
function forLanguage({ entry, title }, languages) {
  if (!languages.length) return entry.language ? 0.65 : 1;
  if (languages.includes(entry.language)) return 2.5;
  if (languages.some((language) => title.has(language))) return 1.5;
  return entry.language ? 0.3 : 1;
}

/** Completes a word that is still being typed. @param {Section[]} sections @param {string} term */
function completed(sections, term) {
  if (sections.some((section) => fit(section, term) > 0)) return term;
  const known = sections.flatMap((section) => [...section.title.keys(), ...section.text.keys()]);
  return known.find((word) => word.startsWith(term)) ?? term;
}

/** @param {string} markup */
function plain(markup) {
  return markup.replace(/<[^>]*>/g, "").trim();
}

/** Returns a result as the theme shows it. @param {Entry} entry @param {number} score */
function shown({ location, title, text }, score) {
  const prose = plain(text.replace(/<pre>.*?<\/pre>/gs, " ").replace(/<(p|li)>/g, " ") || text);
  const teaser = prose.length > 220 ? `${prose.slice(0, 220).replace(/\S*$/, "")}...` : prose;
  return { location, title, text: teaser, score, terms: {} };
}

/** Groups the results by page. Each group must have its page. @param {Section[]} sections
 * @param {string} question */
function results(sections, question) {
  /** @type {Map<string, {page: Entry, items: ReturnType<typeof shown>[]}>} */
  const groups = new Map();
  for (const { section, score } of ranked(sections, question)) {
    const group = groups.get(section.page.location) ?? { page: section.page, items: [] };
    group.items.push(shown(section.entry, score));
    groups.set(section.page.location, group);
  }
  return [...groups.values()].map(({ page, items }) =>
    items.some((item) => item.location === page.location) ? items : [...items, shown(page, 0)],
  );
}

// The types of the messages between the theme and its worker.
const [SETUP, READY, RESULT] = [0, 1, 3];

class SearchWorker extends EventTarget {
  /** @type {Section[]} */
  sections = [];

  /** @param {{type: number, data: string & {docs: Entry[]}}} message */
  postMessage({ type, data }) {
    if (type === SETUP) this.sections = sectionsOf(data.docs);
    const answer =
      type === SETUP
        ? { type: READY }
        : { type: RESULT, data: { items: results(this.sections, data) } };
    setTimeout(() => this.dispatchEvent(new MessageEvent("message", { data: answer })));
  }
}

Object.assign(window, { Worker: SearchWorker });
