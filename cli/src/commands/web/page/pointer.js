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

/**
 * Whether the mouse is on a control of `shown`, and `wanted` has another action in that place.
 * @param {HTMLElement} shown @param {HTMLElement} wanted
 */
export function changesAction(shown, wanted) {
  const under = pointer && document.elementFromPoint(pointer.x, pointer.y);
  const control = under?.closest("main :is(a, button, input)");
  if (!pointer || !control) {
    shown.style.minHeight = "";
    return false;
  }
  const { x, y } = pointer;
  const { left, top, width } = shown.getBoundingClientRect();
  // Otherwise a view that gets shorter would scroll.
  shown.style.minHeight = `${innerHeight - top}px`;
  const place = { left: `${left}px`, top: `${top}px`, width: `${width}px` };
  Object.assign(wanted.style, place, { position: "fixed", visibility: "hidden" });
  document.body.append(wanted);
  const next = [...wanted.querySelectorAll(ACTIONS)].find((one) => {
    const box = one.getBoundingClientRect();
    return box.left - 1 <= x && x <= box.right + 1 && box.top - 1 <= y && y <= box.bottom + 1;
  });
  wanted.remove();
  return actionOf(next) !== actionOf(control);
}

addEventListener("pointermove", ({ clientX: x, clientY: y }) => {
  pointer = { x, y };
});
document.documentElement.addEventListener("pointerleave", forgetPointer);
