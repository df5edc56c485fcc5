// A minimal virtual DOM. Strings only ever become text nodes or attribute values. Patching in place keeps the focus, the text
// selection and a screen reader's position while the page refreshes.

/** @typedef {string | number | boolean | undefined | object} Prop */
/** @typedef {{ tag: string, props: Record<string, Prop>, children: Child[] }} VNode */
/** @typedef {VNode | string | false | undefined | Child[]} Child */

/** @type {WeakMap<Node, VNode>} */
const rendered = new WeakMap();
const SVG_TAGS = new Set(["svg", "path"]);

/**
 * Describes an element. Props are attributes, except `key` (identity among siblings), `style` (an object), `value`, `checked`
 * and event handlers.
 * @param {string} tag
 * @param {Record<string, Prop>} [props]
 * @param {Child[]} children
 * @returns {VNode}
 */
export function h(tag, props = {}, ...children) {
  return { tag, props, children };
}

/**
 * Makes the children of an element match a description.
 * @param {Element} parent
 * @param {Child} content
 */
export function patch(parent, content) {
  const old = [...parent.childNodes];
  const byKey = Map.groupBy(old, (node) => rendered.get(node)?.props.key);
  const next = flatten(content).map((child) =>
    typeof child === "string"
      ? updateText(byKey.get(undefined)?.shift(), child)
      : updateElement(byKey.get(child.props.key)?.shift(), child),
  );
  const kept = new Set(next);
  for (const node of old) if (!kept.has(node)) node.remove();
  let cursor = parent.firstChild;
  for (const node of next) {
    if (node === cursor) cursor = node.nextSibling;
    else parent.insertBefore(node, cursor);
  }
}

/**
 * An omitted child becomes empty text, so that its siblings keep their positions.
 * @param {Child} child
 * @returns {(VNode | string)[]}
 */
function flatten(child) {
  return Array.isArray(child) ? child.flatMap(flatten) : [child || ""];
}

/**
 * @param {ChildNode | undefined} node
 * @param {string} text
 * @returns {ChildNode}
 */
function updateText(node, text) {
  if (!(node instanceof Text)) return new Text(text);
  if (node.data !== text) node.data = text;
  return node;
}

/**
 * @param {ChildNode | undefined} node
 * @param {VNode} next
 * @returns {ChildNode}
 */
function updateElement(node, next) {
  const reusable = (node instanceof HTMLElement || node instanceof SVGElement) && node.localName === next.tag;
  const element = reusable ? node : create(next.tag);
  const before = rendered.get(element)?.props ?? {};
  rendered.set(element, next);
  if (!next.tag.includes("-")) patch(element, next.children); // a custom element manages its own children
  for (const name of Object.keys({ ...before, ...next.props })) {
    if (before[name] !== next.props[name]) setProp(element, name, next.props[name]);
  }
  return element;
}

/** @param {string} tag */
const create = (tag) =>
  SVG_TAGS.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);

/**
 * @param {HTMLElement | SVGElement} element
 * @param {string} name
 * @param {Prop} value
 */
function setProp(element, name, value) {
  if (name === "key") return;
  if (name === "style") {
    // The content security policy forbids style attributes, but not the CSS object model.
    element.style.cssText = "";
    for (const [property, text] of Object.entries(value ?? {})) element.style.setProperty(property, text);
  } else if (name.startsWith("on") || name === "value" || name === "checked") {
    Reflect.set(element, name, value ?? null);
  } else if (value === undefined || (value === false && !name.startsWith("aria-"))) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, String(value));
  }
}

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
