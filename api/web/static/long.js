// Names that may be too long for their column.
import { h } from './dom.js';

export const long = (text, title = text) => h('span', { class: 'mono long', title }, halves(text));

// halves splits a text, so that its last characters stay visible in a narrow column.
export function halves(text) {
  const chars = [...text], at = Math.max(0, chars.length - 8);
  return [h('span', { class: 'front' }, chars.slice(0, at).join('')), h('span', {}, chars.slice(at).join(''))];
}
