// @ts-check
// Elements from plain calls: h("button", { class: "main", onclick }, "Run").

/**
 * @typedef {import("./types.d.ts").Child} Child
 * @typedef {Record<string, any>} Props
 */

const SVG = "http://www.w3.org/2000/svg";

/**
 * Creates an HTML element. Functions become listeners, `true` an empty attribute; null and false are left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Props | null} [props]
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, props, ...children) {
  return fill(document.createElement(tag), props, children);
}

/**
 * Creates an SVG element.
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Props | null} [props]
 * @param {...Child} children
 * @returns {SVGElementTagNameMap[Tag]}
 */
export function svg(tag, props, ...children) {
  return fill(document.createElementNS(SVG, tag), props, children);
}

/**
 * @template {Element} Kind
 * @param {Kind} element
 * @param {Props | null | undefined} props
 * @param {Child[]} children
 * @returns {Kind}
 */
function fill(element, props, children) {
  for (const [name, value] of Object.entries(props ?? {})) {
    if (typeof value === "function") element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== null && value !== undefined && value !== false) element.setAttribute(name, value);
  }
  for (const child of /** @type {any[]} */ (children).flat(Infinity)) {
    if (child !== null && child !== undefined && child !== false) element.append(child);
  }
  return element;
}

/** A button with an icon, whose text is read by screen readers.
 * @param {string} path
 * @param {string} label
 * @param {() => void} onclick
 * @param {Props} [props]
 */
export function iconButton(path, label, onclick, props) {
  const icon = svg("svg", { viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d: path }));
  return h("button", { type: "button", class: "icon", "aria-label": label, title: label, onclick, ...props }, icon);
}

/**
 * Creates an element from HTML that comes from the tasks, never from a user.
 * @param {string} html
 */
export function prose(html) {
  const element = h("div", { class: "prose" });
  element.innerHTML = html;
  return element;
}

/**
 * Creates an element from HTML of the simulator. It can contain what a learner's code has written, so nothing in it may run.
 * @param {string} html
 * @param {string} name
 */
export function inert(html, name) {
  const { body } = new DOMParser().parseFromString(html, "text/html");
  for (const element of body.querySelectorAll("*")) {
    if (/^(script|iframe|object|embed|form|base|meta|link)$/i.test(element.localName)) element.remove();
    for (const { name: attribute, value } of [...element.attributes]) {
      if (/^on/i.test(attribute) || /^\s*(javascript|data):/i.test(value)) element.removeAttribute(attribute);
    }
  }
  return h("div", { class: name }, [...body.childNodes]);
}

/**
 * Copies a text, and says so on the button for a moment.
 * @param {HTMLElement} button
 * @param {string} text
 */
export async function copyText(button, text) {
  const words = button.textContent;
  try {
    await navigator.clipboard.writeText(text);
    button.textContent = "Copied";
  } catch {
    // Some browsers refuse this to pages from a file. The text stands beside the button.
    button.textContent = "Please copy it manually";
  }
  setTimeout(() => { button.textContent = words; }, 2000);
}
