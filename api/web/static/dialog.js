// One dialog at a time. It opens with the focus on the field with data-focus, or else on Cancel. Escape closes it.
import { h } from './dom.js';
import { redraw } from './route.js';

let describe = null, serial = 0, opener = null;

// openDialog shows a dialog. build gets the function that closes it, and returns {title, body, buttons}. It is called at every drawing, so
// that the dialog can change.
export function openDialog(build) {
  if (!describe) opener = document.activeElement;
  describe = build;
  serial++;
  redraw();
}

export function closeDialog() {
  if (!describe) return;
  describe = null;
  redraw();
  setTimeout(() => opener?.isConnected && opener.focus(), 0); // where the reader was
}

export function drawDialog() {
  if (!describe) return null;
  const { title, body, buttons, wide } = describe(closeDialog);
  return h('dialog', { key: `dialog-${serial}`, class: wide ? 'wide' : null, 'aria-labelledby': 'dialog-title', mounted: show, onclose: closeDialog },
    h('h2', { id: 'dialog-title' }, title), h('div', { class: 'body' }, body), h('div', { class: 'row' }, buttons));
}

function show(element) {
  setTimeout(() => { // the element is not in the document yet
    element.showModal();
    const first = element.querySelector('[data-focus]') || element.querySelector('[data-cancel]');
    first?.focus();
    if (first?.localName === 'input') first.setSelectionRange(first.value.length, first.value.length);
  }, 0);
}
