// Builds elements, and updates the page in place. Strings always become text nodes, never markup.

const SVG_TAGS = new Set(['svg', 'path', 'line', 'circle']);
const HANDLERS = ['onclick', 'oninput', 'onsubmit'];

/** An element: `h('p.quiet', {title: 'x'}, 'text', child)`. The attributes are optional; false and null are left out. */
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split('.');
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
  const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (!isPresent(value)) continue;
    if (HANDLERS.includes(name)) element[name] = value;
    else if (name === 'class') classes.push(value);
    else element.setAttribute(name, value === true ? '' : value);
  }
  if (classes.length > 0) element.setAttribute('class', classes.join(' '));
  element.append(...rest.flat(Infinity).filter(isPresent));
  return element;
}

/** Makes the children of `old` equal to those of `fresh`. Focus, selection and typed text survive; an element follows its `data-key`. */
export function patch(old, fresh) {
  const wanted = [...fresh.childNodes];
  const keys = new Set(wanted.map(keyOf));
  for (const child of [...old.childNodes]) {
    if (!keys.has(keyOf(child))) child.remove();
  }
  wanted.forEach((next, index) => {
    const [present, key] = [old.childNodes[index], keyOf(next)];
    if (present && keyOf(present) === key) return update(present, next);
    const moved = next.dataset?.key && [...old.childNodes].slice(index).find((child) => keyOf(child) === key);
    const focused = document.activeElement;
    old.insertBefore(moved || next, present ?? null);
    if (!moved) return;
    update(moved, next);
    if (moved.contains(focused)) focused.focus({ preventScroll: true });
  });
  while (old.childNodes.length > wanted.length) old.lastChild.remove();
}

/** Has a screen reader say this. */
export function speak(text) {
  const region = document.getElementById('spoken');
  if (region.textContent !== text) region.textContent = text;
}

function update(present, next) {
  if (present.nodeType === Node.TEXT_NODE) {
    if (present.data !== next.data) present.data = next.data;
    return;
  }
  for (const name of present.getAttributeNames()) {
    if (!next.hasAttribute(name)) present.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (present.getAttribute(name) !== value) present.setAttribute(name, value);
  }
  for (const name of HANDLERS) present[name] = next[name];
  // After a click, a checkbox no longer follows its attribute.
  if (present.type === 'checkbox') present.checked = next.checked;
  patch(present, next);
}

const keyOf = (node) => `${node.nodeName} ${node.dataset?.key ?? ''}`;
const isPresent = (value) => value !== false && value !== null && value !== undefined && value !== '';
