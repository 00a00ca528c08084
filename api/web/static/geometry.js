// Points and shapes on a ring. Angles begin at the top and grow clockwise.

export const TAU = Math.PI * 2;
export const short = x => String(Math.round(x * 10) / 10);
export const point = (centre, r, angle) => [centre + r * Math.sin(angle), centre - r * Math.cos(angle)];
const pair = p => `${short(p[0])} ${short(p[1])}`;

// segment is the path of a part of a band, between two radii and two angles. An arc that ends where it begins is not drawn, so one of
// more than half a circle consists of two.
export function segment(c, r0, r1, a0, a1) {
  const halfway = a1 - a0 > Math.PI ? [(a0 + a1) / 2] : [];
  const arc = (r, sweep, to) => [...halfway, to].map(a => `A${short(r)} ${short(r)} 0 0 ${sweep} ${pair(point(c, r, a))}`).join('');
  return `M${pair(point(c, r1, a0))}${arc(r1, 1, a1)}L${pair(point(c, r0, a1))}${arc(r0, 0, a0)}Z`;
}

// thread is a curve from a node inside the ring to the band at an angle.
export function thread(c, from, inner, end, angle) {
  const bend = pair(point(c, inner * 0.42, angle - 0.75)), turn = pair(point(c, inner * 0.7, angle));
  return `M${pair(from)}C${bend} ${turn} ${pair(point(c, inner - 1, angle))}${end > inner ? `L${pair(point(c, end, angle))}` : ''}`;
}

// frame measures a ring of a size in pixels with so many bands, the outermost first: radii of the bands, and of the room inside.
export function frame(size, bands) {
  const large = size > 600, gap = large ? 3 : 2, outer = size / 2 - (large ? 30 : 22);
  const first = large ? 44 : size * 0.066, other = Math.min(large ? 22 : size * 0.036, (outer * 0.28) / Math.max(1, bands - 1));
  const radii = [];
  let r = outer;
  for (let band = 0; band < bands; band++) {
    const width = band ? other : first;
    radii.push([r - width, r]);
    r -= width + gap;
  }
  return { large, c: size / 2, outer, radii, inner: r + gap };
}
