// Preact renders the pages. It patches them in place, which keeps the focus, the text selection and a screen reader's position
// while they refresh. Strings only ever become text nodes or attribute values.
//
// Every refresh resets a control to its prop `value` or `checked`. A control that keeps its own state needs `defaultChecked`.

import { createElement } from "../preact/preact.mjs";

/** @typedef {string | number | boolean | undefined | object} Prop */
/** @typedef {import("../preact/preact.mjs").VNode<any>} VNode */
/** @typedef {VNode | string | false | undefined | Child[]} Child */

/**
 * Describes an element. Its type is narrower than Preact's, so that a number cannot be shown unformatted.
 * @type {(tag: string, props?: Record<string, Prop>, ...children: Child[]) => VNode}
 */
export const h = (tag, props = {}, ...children) => createElement(tag, props, children);

/**
 * Returns the value of the form control that an event came from.
 * @param {Event} event
 */
export function inputValue(event) {
  return /** @type {HTMLInputElement} */ (event.target).value;
}

/**
 * Resolves one of the theme's colours, which a canvas cannot take from a custom property. It sets the element's text colour.
 * @param {HTMLElement} element
 * @param {string} name
 */
export function themeColour(element, name) {
  element.style.color = `var(--${name})`;
  return getComputedStyle(element).color;
}
