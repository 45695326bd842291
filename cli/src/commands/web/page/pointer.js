// Finds out whether a refresh would change what a click does.

const ACTIONS = "button[data-act], form[data-act] button, input[data-ids]";

/** Where the mouse is in the window. @type {{x: number, y: number} | null} */
let pointer = null;

/** The user has done what they pointed at. Any refresh may follow until the mouse moves. */
export function forgetPointer() {
  pointer = null;
}

/** @param {Element | undefined} control */
function actionOf(control) {
  if (!control?.matches(ACTIONS)) return null;
  return control.closest("[data-act]")?.getAttribute("data-act") ?? control.ariaLabel;
}

/** Also finds a control behind a question. @param {HTMLElement} view @param {string} selector */
function underPointer(view, selector) {
  if (!pointer) return undefined;
  const { x, y } = pointer;
  return [...view.querySelectorAll(selector)].find((one) => {
    const box = one.getBoundingClientRect();
    const isInColumn = box.width > 0 && box.left - 1 <= x && x <= box.right + 1;
    return isInColumn && box.top - 1 <= y && y <= box.bottom + 1;
  });
}

/**
 * Whether the mouse is on a control of `shown`, and `wanted` has another action in that place.
 * @param {HTMLElement} shown @param {HTMLElement} wanted
 */
export function changesAction(shown, wanted) {
  const control = underPointer(shown, ACTIONS) ?? underPointer(shown, "a, button, input");
  if (!control) {
    shown.style.minHeight = "";
    return false;
  }
  const { left, top, width } = shown.getBoundingClientRect();
  // Otherwise a view that gets shorter would scroll.
  shown.style.minHeight = `${innerHeight - top}px`;
  const place = { left: `${left}px`, top: `${top}px`, width: `${width}px` };
  Object.assign(wanted.style, place, { position: "fixed", visibility: "hidden" });
  document.body.append(wanted);
  const next = underPointer(wanted, ACTIONS);
  wanted.remove();
  return actionOf(next) !== actionOf(control);
}

addEventListener("pointermove", ({ clientX: x, clientY: y }) => {
  pointer = { x, y };
});
document.documentElement.addEventListener("pointerleave", forgetPointer);
