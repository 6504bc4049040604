// Redraws by changing only what differs. Focus, selected text and open <details> survive a live update.

/** Attributes that result from what the user has done. */
const OWN = ["open", "data-result"];

const keyOf = (node) => node.dataset?.key;

function update(old, next) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!OWN.includes(name) && !next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) === value) continue;
    // The content security policy forbids setting this attribute as text.
    if (name === "style") old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  old.onclick = next.onclick;
  match(old, [...next.childNodes]);
}

function match(parent, wanted) {
  const known = new Map();
  const identity = (node) => `${node.nodeName} ${keyOf(node) ?? ""}`;
  for (const node of parent.childNodes) known.get(identity(node))?.push(node) ?? known.set(identity(node), [node]);
  const nodes = wanted.map((next) => {
    const old = known.get(identity(next))?.shift();
    if (old) update(old, next);
    return old ?? next;
  });
  for (const left of known.values()) for (const node of left) node.remove();
  let place = parent.firstChild;
  for (const node of nodes) {
    if (node === place) place = place.nextSibling;
    else parent.insertBefore(node, place);
  }
}

/**
 * Makes the children of `parent` equal to `children`, which must be new nodes. An element with "data-key" only takes
 * the place of one with the same key. Of the listeners, only "onclick" is renewed.
 */
export function morph(parent, ...children) {
  const focused = document.activeElement;
  const wanted = children.flat(Infinity).filter((child) => child || child === 0);
  match(parent, wanted.map((child) => (child instanceof Node ? child : new Text(child))));
  // An element that is moved loses the focus.
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({ preventScroll: true });
}
