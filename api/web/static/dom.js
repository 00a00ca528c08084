// Trees of elements, and the patcher that brings the document in line with them. Text always stays text: nothing here parses HTML.

const SVG = 'http://www.w3.org/2000/svg';

// h describes an element. Properties that begin with "on" are event handlers, "style" is an object, "key" identifies the element among
// its siblings, and "mounted" is called once with the new element. Children that are null, undefined or false are left out.
export function h(tag, props, ...children) {
  return { tag, props: props || {}, children: present(children) };
}

const present = children => children.flat(Infinity).filter(c => c != null && c !== false && c !== '');

// memo returns a function that repeats its last result while its arguments are the same, so that patch skips that part of the tree.
export function memo(build) {
  let args = null, result;
  return (...now) => {
    if (!args || args.length !== now.length || now.some((a, i) => a !== args[i])) [args, result] = [now, build(...now)];
    return result;
  };
}

// patch makes the children of an element match those described. Elements that stay keep their focus, selection and scroll position.
// Children with the same key are matched in their order.
export function patch(parent, described) {
  const children = present(described), keyed = new Map();
  for (const node of parent.childNodes) {
    const key = node.from?.props?.key;
    if (key != null) keyed.set(key, [...keyed.get(key) || [], node]);
  }
  children.forEach((child, i) => {
    const at = parent.childNodes[i] || null;
    let node = child.props?.key != null ? keyed.get(child.props.key)?.shift() : at;
    if (node && node.from?.props?.key !== child.props?.key) node = null;
    if (!node || !fits(node, child)) node = create(child, parent);
    if (node.contains(document.activeElement)) { // to move it would take the focus
      while (parent.childNodes[i] !== node) parent.childNodes[i].remove();
    } else if (node !== at) parent.insertBefore(node, at);
    update(node, child);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const fits = (node, child) => child.tag ? node.from?.tag === child.tag : node.nodeType === Node.TEXT_NODE;

function create(child, parent) {
  if (!child.tag) return document.createTextNode(child);
  const svg = child.tag === 'svg' || (parent.namespaceURI === SVG && parent.localName !== 'foreignObject');
  return svg ? document.createElementNS(SVG, child.tag) : document.createElement(child.tag);
}

function update(node, child) {
  if (!child.tag) {
    const text = String(child);
    if (node.data !== text) node.data = text;
    return;
  }
  const old = node.from;
  if (old === child) return;
  node.from = child;
  patch(node, child.children); // before the properties: the value of a select needs its options
  setProps(node, old?.props || {}, child.props);
  if (!old) child.props.mounted?.(node);
}

function setProps(node, old, now) {
  for (const name in old) if (!(name in now)) setProp(node, name, old[name], null);
  for (const name in now) if (now[name] !== old[name]) setProp(node, name, old[name], now[name]);
}

function setProp(node, name, old, value) {
  if (name === 'key' || name === 'mounted') return;
  if (name.startsWith('on')) node[name] = value;
  else if (name === 'style') setStyle(node, old || {}, value || {});
  else if (name === 'value' || name === 'checked' || name === 'open') node[name] = value ?? ''; // of the control, not its default
  else if (value == null || value === false) node.removeAttribute(name);
  else node.setAttribute(name, value === true ? '' : value);
}

function setStyle(node, old, now) {
  for (const name in old) if (!(name in now)) node.style.removeProperty(name);
  for (const name in now) if (now[name] !== old[name]) node.style.setProperty(name, now[name]);
}

// copy puts a text on the clipboard, and says so on the button. shown is the element that has the text.
export async function copy(text, button, shown) {
  try {
    await navigator.clipboard.writeText(text);
    button.textContent = 'Copied';
  } catch { // plain HTTP has no clipboard: select the text instead
    getSelection().selectAllChildren(shown);
  }
}
