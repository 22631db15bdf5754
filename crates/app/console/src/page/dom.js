// Making and renewing elements. Texts are put in as text, never as HTML.

export const byId = (id) => document.getElementById(id);

/** Direction marks in foreign text would reverse Ostler's own words after it. */
const safe = (child) => (typeof child === "string" ? child.replace(/[\u202A-\u202E\u2066-\u2069]/g, "\uFFFD") : child);

/** An element with properties or attributes, and children; empty ones are left out. */
export function el(tag, properties, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(properties || {})) {
    if (value === undefined || value === null) continue;
    if (name === "style") for (const [key, text] of Object.entries(value)) made.style.setProperty(key, text);
    else if (name in made) made[name] = value;
    else made.setAttribute(name, value);
  }
  made.append(...children.flat(2).filter((child) => child instanceof Node || (typeof child === "string" && child !== "")).map(safe));
  return made;
}

/** Changes a text only if it is another one: some are read out when they change. */
export function write(element, text) {
  if (element.textContent !== safe(text)) element.textContent = safe(text);
}

/** Fills a place anew, but only if what it shows has changed, so that focus and a screen reader's place stay. */
export function renew(place, data, make) {
  const text = JSON.stringify(data);
  if (place.shown === text) return false;
  place.shown = text;
  const focused = place.contains(document.activeElement) ? document.activeElement.dataset.key : undefined;
  place.replaceChildren(...[make()].flat().filter(Boolean));
  if (focused) place.querySelector(`[data-key="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
  return true;
}

/** Keeps one child for each key, in this order; `make` is called for new ones and `update` for all. */
export function list(place, keys, make, update) {
  place.children_ ??= new Map();
  const known = place.children_;
  const wanted = new Set(keys);
  for (const [key, child] of known) {
    if (!wanted.has(key)) {
      child.remove();
      known.delete(key);
    }
  }
  let before = place.firstElementChild;
  for (const key of keys) {
    let child = known.get(key);
    if (!child) known.set(key, (child = make(key)));
    if (child !== before) place.insertBefore(child, before);
    else before = before.nextElementSibling;
    update(child, key);
  }
}

const sizes = new ResizeObserver((entries) => {
  const changed = entries.filter(({ target, contentRect }) => target.room !== Math.floor(contentRect.width));
  for (const { target, contentRect } of changed) target.room = Math.floor(contentRect.width);
  if (changed.length) dispatchEvent(new Event("resize"));
});

/** The width of an element, without making the browser lay out the page to tell it. */
export function room(element) {
  if (element.room === undefined) {
    element.room = element.clientWidth;
    sizes.observe(element);
  }
  return element.room;
}
