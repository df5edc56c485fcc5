// Redraws the page at most once per animation frame.

let draw = () => {};
let requested = false;

/** @param {() => void} render */
export function startRendering(render) {
  draw = render;
  render();
}

/** Requests a redraw after a change of state. */
export function invalidate() {
  if (requested) return;
  requested = true;
  requestAnimationFrame(() => {
    requested = false;
    draw();
  });
}

/** @param {number} ms */
export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
