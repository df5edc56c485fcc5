// Remembers the log index of the state that each object on a page comes from. An action sends it with its request, and the
// servers reject that if the object has changed since.

/** The deepest objects that an action is about are the concerns in a changefeed's health. */
const DEPTH = 4;

/** @type {WeakMap<object, string>} */
const indexes = new WeakMap();

/**
 * @template T
 * @param {T} response
 */
export function noteSeen(response) {
  const { header } = /** @type {{ header?: { index: string } }} */ (response);
  /** @type {(value: unknown, depth: number) => void} */
  const visit = (value, depth) => {
    if (typeof value !== "object" || value === null || !header) return;
    indexes.set(value, header.index);
    if (depth < DEPTH) for (const part of Object.values(value)) visit(part, depth + 1);
  };
  visit(response, 0);
  return response;
}

/** @param {object} subject A part of a response. */
export function seenIndex(subject) {
  const index = indexes.get(subject);
  if (!index) throw new Error("an action must be about a part of a response");
  return index;
}
