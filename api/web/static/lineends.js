// A textarea turns every line end into LF. These functions keep the line ends that a value had.

const END = /\r\n|\r|\n/g;

export const mixesEnds = text => new Set(text.match(END)).size > 1;

// withEndsOf gives an edited text the line ends of the original. If lines were added or removed, a line gets the end of an equal line of the
// original, or else the end of the line that stood in its place.
export function withEndsOf(original, edited) {
  if (!original.includes('\r')) return edited;
  const ends = original.match(END), lines = edited.split(END), last = lines.pop();
  const equal = Map.groupBy(original.split(END, lines.length === ends.length ? 0 : ends.length).map((line, i) => ({ line, end: ends[i] })).reverse(), l => l.line);
  return lines.map((line, i) => line + (equal.get(line)?.pop()?.end ?? ends[i] ?? ends.at(-1))).join('') + last;
}
