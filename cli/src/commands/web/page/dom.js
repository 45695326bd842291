// Makes and updates elements. Values get into the page only as text: through `append`, and through
// attributes whose names stand in the scripts.

/** @typedef {Node | string | null | undefined | false} Child */

const SVG_TAGS = ["svg", "g", "polyline", "polygon", "rect", "title"];

/** @param {string} selector */
export const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/**
 * Leaves out attributes and children that are null, undefined or false.
 * @param {string} tag @param {Record<string, string | null | undefined | false>} attributes
 * @param {Child[]} children
 */
export function make(tag, attributes = {}, ...children) {
  const space = SVG_TAGS.includes(tag) ? "2000/svg" : "1999/xhtml";
  const made = document.createElementNS(`http://www.w3.org/${space}`, tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value != null && value !== false) made.setAttribute(name, value);
  }
  made.append(...children.filter((child) => child != null && child !== false));
  return made;
}

/**
 * An element never becomes the row of another job, or the button of another act. Otherwise a
 * refresh could change what a click does.
 * @param {Node} node
 */
function identity(node) {
  if (!(node instanceof Element)) return node.nodeName;
  const names = ["data-key", "data-act", "href"];
  return JSON.stringify([node.nodeName, ...names.map((name) => node.getAttribute(name))]);
}

/**
 * Gives an element the children of `wanted`, and keeps those that it has already. So a refresh
 * keeps the focus, the selected text and what the user has typed.
 * @param {Element} shown @param {Element} wanted
 */
export function update(shown, wanted) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const node of shown.childNodes) {
    const same = unused.get(identity(node)) ?? [];
    same.push(node);
    unused.set(identity(node), same);
  }
  const children = [...wanted.childNodes].map((node) => {
    const old = unused.get(identity(node))?.shift();
    if (old) updateNode(old, node);
    return old ?? node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let next = shown.firstChild;
  for (const node of children) {
    // A node that moves loses the focus. So that one stays, and the others move behind it.
    if (node === next || node.contains(document.activeElement)) next = node.nextSibling;
    else shown.insertBefore(node, next);
  }
}

/** @param {Node} shown @param {Node} wanted */
function updateNode(shown, wanted) {
  if (!(shown instanceof Element && wanted instanceof Element)) {
    if (shown.nodeValue !== wanted.nodeValue) shown.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  if (shown instanceof HTMLInputElement) shown.checked = wanted.hasAttribute("checked");
  update(shown, wanted);
}
