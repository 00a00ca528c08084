// Which view is open, as the part of the address after "#": #keys?prefix=stock/ for example. Links and the back button work.

const VIEWS = ['now', 'ring', 'hot', 'keys', 'watch', 'indexes'];

// route has the name of the view and its parameters.
export const route = { view: 'now', params: new URLSearchParams() };

let draw = () => {}, waiting = false;

// onChange sets the function that draws the page.
export function onChange(fn) {
  draw = fn;
  addEventListener('hashchange', () => {
    read();
    redraw();
  });
}

// redraw draws the page soon, once for any number of calls.
export function redraw() {
  if (waiting) return;
  waiting = true;
  setTimeout(() => {
    waiting = false;
    draw();
  }, 0);
}

function read() {
  const [view, query] = location.hash.slice(1).split(/\?(.*)/s);
  route.view = VIEWS.includes(view) ? view : 'now';
  route.params = new URLSearchParams(query || '');
}

// link returns the address of a view. Parameters that are null or empty are left out.
export function link(view, params = {}) {
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => value != null && value !== ''));
  return `#${view}${query.size ? `?${query}` : ''}`;
}

export function go(view, params) { location.hash = link(view, params); }

// change sets parameters of the open view without a new entry in the history.
export function change(params) {
  history.replaceState(null, '', link(route.view, { ...Object.fromEntries(route.params), ...params }));
  read();
  redraw();
}

read();
