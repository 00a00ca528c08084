// The ring: one segment for each partition. The outer band has the leaders, the inner ones the followers. An unbroken outer band means that
// all keys are available; full depth means that no replica is missing.
import { h } from './dom.js';
import { TAU, frame, point, segment, short, thread } from './geometry.js';
import { fill, inkOn } from './nodes.js';
import { num } from './text.js';

const MANY = 256; // partitions that can still be told apart

const text = (x, y, size, props, words) => h('text', { x: short(x), y: short(y), dy: '.35em', 'text-anchor': 'middle', 'font-size': size, fill: 'var(--ink)', ...props }, words);

// drawRing returns the picture. size: 440 or 760. placement: see placement.js. centre: nodes inside the ring, {name, angle, r, note, big}.
// threads: {node, part, queued, band}. selected: a partition, -1 for none. marked: a node whose replicas stand out. pale: draw what is not
// fresh in pale colours.
export function drawRing(options) {
  const { size, placement, label, selected = -1, notes = [], props = {} } = options;
  const f = frame(size, placement.bands);
  const many = placement.parts.length > MANY;
  return h('svg', { viewBox: `0 0 ${size} ${size}`, role: 'img', 'aria-label': label, ...props, class: `ring${f.large ? ' large' : ''} ${props.class || ''}` },
    many ? plainBands(f, options) : cells(f, options), threads(f, options), scale(f, placement.parts.length, selected),
    selected >= 0 && outline(f, placement.parts.length, selected),
    notes.map(n => text(...point(f.c, f.inner * n.r, n.angle), 12, { fill: 'var(--muted)' }, n.text)),
    (options.centre || []).map(n => nodeInside(f, options.nodes, n)), options.middle && middle(f, options.middle));
}

function cells(f, { placement, nodes, marked, pale }) {
  const step = TAU / placement.parts.length, out = [];
  placement.parts.forEach((p, i) => {
    const at = i * step, faint = name => (pale || marked) && name !== marked;
    out.push(p.leader ? whole(f, 0, at, step, nodes.get(p.leader), faint(p.leader) && !p.fresh?.includes(p.leader)) : gap(f, 0, at, step));
    if (p.leader) out.push(leaderName(f, at, step, nodes.get(p.leader), faint(p.leader) && !p.fresh?.includes(p.leader)));
    p.followers.forEach((x, k) => {
      if (x.state) out.push(gap(f, k + 1, at, step));
      if (x.state === 'filling' && x.done > 0) out.push(part(f, k + 1, at, step, nodes.get(x.node), x.done));
      if (!x.state) out.push(whole(f, k + 1, at, step, nodes.get(x.node), faint(x.node) && !p.fresh?.includes(x.node)));
    });
  });
  return out;
}

const shade = (node, band, faint) => faint ? `color-mix(in srgb, ${fill(node)} 26%, var(--page))` : node?.colour || !band ? fill(node) : 'var(--line)';

function whole(f, band, at, step, node, faint) {
  const [r0, r1] = f.radii[band];
  return h('path', { d: segment(f.c, r0, r1, at, at + step), fill: shade(node, band, faint), class: band && !faint && node?.colour ? 'cell follower' : 'cell' });
}

function part(f, band, at, step, node, done) {
  const [r0, r1] = f.radii[band];
  return h('path', { d: segment(f.c, r1 - (r1 - r0) * done, r1, at, at + step), fill: fill(node), class: 'cell' });
}

// gap is a hatched place: for a missing replica, or in the outer band for a partition that nobody leads.
function gap(f, band, at, step) {
  const [r0, r1] = f.radii[band], inset = f.large ? 1.2 : 0.8;
  return h('path', { d: segment(f.c, r0 + inset, r1 - inset, at + inset / r1, at + step - inset / r1), class: band ? 'gap' : 'gap unled' });
}

function leaderName(f, at, step, node, faint) {
  const words = f.large && node?.name.length <= 3 ? node.name : node?.label;
  const [r0, r1] = f.radii[0], size = f.large ? 13 : 11;
  if (!words || words.length * size * 0.66 + 3 > step * r0) return null;
  const [x, y] = point(f.c, (r0 + r1) / 2, at + step / 2);
  return text(x, y, size, { fill: faint ? 'var(--ink)' : inkOn(node), 'font-weight': faint ? 400 : 650 }, words);
}

// plainBands is for more partitions than can be told apart: on plain bands it marks only gaps and the replicas of one node.
function plainBands(f, { placement, marked }) {
  const step = TAU / placement.parts.length;
  const mark = (band, i, look) => {
    const [r0, r1] = f.radii[band], middle = (i + 0.5) * step, half = Math.max(step / 2, 1.3 / r1);
    return [h('path', { d: segment(f.c, r0 - 1, r1 + 1, middle - half - 1 / r1, middle + half + 1 / r1), fill: 'var(--page)' }),
      h('path', { d: segment(f.c, r0 - 1, r1 + 1, middle - half, middle + half), class: look })];
  };
  return [
    f.radii.map(([r0, r1], band) => h('circle', { cx: f.c, cy: f.c, r: short((r0 + r1) / 2), fill: 'none', stroke: band ? 'var(--line)' : 'var(--strong)', 'stroke-width': short(r1 - r0) })),
    placement.parts.map((p, i) => [
      p.leader ? p.leader === marked && mark(0, i, 'mark') : mark(0, i, 'mark bad'),
      p.followers.map((x, k) => x.state && !marked ? mark(k + 1, i, 'mark quiet') : x.node && x.node === marked && mark(k + 1, i, 'mark')),
    ]),
  ];
}

function threads(f, { placement, nodes, centre = [], threads: list = [] }) {
  const step = TAU / placement.parts.length;
  return list.map(t => {
    const from = centre.find(n => n.name === t.node);
    if (!from) return null;
    const end = t.band == null ? 0 : f.radii[t.band][0] + 2;
    const d = thread(f.c, point(f.c, f.inner * from.r, from.angle), f.inner, end, (t.part + 0.5) * step);
    return [end > f.inner && h('path', { d, class: 'thread halo' }), h('path', { d, class: `thread${t.queued ? ' queued' : ''}`, stroke: fill(nodes.get(t.node)) })];
  });
}

function scale(f, partitions, selected) {
  const marks = [], every = Math.max(1, partitions / 8);
  for (let i = 0; i < partitions; i += every) {
    const angle = (i / partitions) * TAU, [x0, y0] = point(f.c, f.outer + 2, angle), [x1, y1] = point(f.c, f.outer + 7, angle);
    const near = selected >= 0 && Math.abs(((i - selected - 0.5 + partitions * 1.5) % partitions) - partitions / 2) < partitions / 24;
    marks.push(h('path', { d: `M${short(x0)} ${short(y0)}L${short(x1)} ${short(y1)}`, stroke: 'var(--strong)' }));
    if (!near) marks.push(text(...point(f.c, f.outer + (f.large ? 18 : 15), angle), f.large ? 12 : 11, { fill: 'var(--muted)' }, num(i)));
  }
  return marks;
}

function outline(f, partitions, selected) {
  const step = TAU / partitions, d = segment(f.c, f.inner - 3, f.outer + 3, selected * step - 0.004, (selected + 1) * step + 0.004);
  return [h('path', { d, class: 'outline halo' }), h('path', { d, class: 'outline' }),
    text(...point(f.c, f.outer + 18, (selected + 0.5) * step), 14, { 'font-weight': 650 }, num(selected))];
}

// nodeInside draws a node as a circle, or as a pill if its name is long.
function nodeInside(f, nodes, { name, angle, r, note, big, inside, fresh }) {
  const node = nodes.get(name), radius = big ? f.large ? 44 : 36 : f.large ? 24 : 17, size = big ? 22 : f.large ? 16 : 13;
  const [x, y] = point(f.c, f.inner * r, angle), half = Math.max(radius, (name.length * size * 0.68) / 2 + 6), gone = node && !node.alive;
  const box = extra => ({ x: short(x - half - extra), y: short(y - radius - extra), width: short(2 * (half + extra)), height: 2 * (radius + extra), rx: radius + extra });
  return h('g', { 'data-node': name, class: 'inside' },
    h('rect', fresh ? { ...box(4), class: 'gone' } : { ...box(5), fill: 'var(--page)' }),
    h('rect', gone ? { ...box(-1), class: 'gone' } : { ...box(0), fill: fill(node) }),
    inside && h('text', { x: short(x), y: short(y + 20), 'text-anchor': 'middle', 'font-size': f.large ? 13 : 11, fill: inkOn(node) }, inside),
    text(x, y - (inside ? 6 : 0), size, { 'font-weight': 650, fill: gone ? 'var(--ink)' : inkOn(node) }, name),
    note && text(x, y + radius + 13, 12, { fill: 'var(--muted)', class: 'halo' }, note));
}

const middle = (f, [title, ...lines]) => [text(f.c, f.c - 24, 28, { 'font-weight': 650 }, title), lines.map((line, i) => text(f.c, f.c + 8 + 20 * i, 14, { fill: 'var(--muted)' }, line))];

// bothSizes draws the ring for the width of the window: on a phone the small one, which has figures in place of names.
export const bothSizes = (options, props) => drawRing({ ...options, props, size: innerWidth < 700 ? 440 : 760 });

// around places nodes inside the ring: one in the middle, several in a circle.
export const around = (names, more) => names.map((name, i) => names.length === 1
  ? { name, angle: 0, r: 0, big: true, ...more(name) } : { name, angle: (i / names.length) * TAU, r: 0.32 });
