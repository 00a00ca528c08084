// Starts the page, and draws it whenever something has changed.
import { h, patch } from './dom.js';
import { feeds, start, want } from './feeds.js';
import { frame } from './frame.js';
import { loadRights } from './rights.js';
import { onChange, redraw, route } from './route.js';
import { listen } from './shortcuts.js';
import { drawDialog } from './dialog.js';
import { hot } from './views/hot.js';
import { indexes } from './views/indexes.js';
import { keys } from './views/keys.js';
import { now } from './views/now.js';
import { ring } from './views/ring.js';
import { watch } from './views/watch.js';

const views = { now, ring, hot, keys, watch, indexes };
const page = document.getElementById('page');
let shown = '';

function draw() {
  const view = views[route.view];
  if (shown !== route.view) {
    views[shown]?.leave?.();
    want(view.feeds);
    view.enter?.();
    shown = route.view;
    if (document.activeElement === document.body) scrollTo(0, 0);
  }
  patch(page, [...frame(views, view), h('main', { key: route.view, id: 'main', tabindex: -1 }, view.draw()), drawDialog()]);
  document.title = titleOf(view);
  tell();
}

function titleOf(view) {
  const health = feeds.health.data;
  return `${health && health.state !== 'ok' ? health.summary : view.title} · ringkv ${location.host}`;
}

// tell shows the state in the icon, and says the sentence to screen readers when it changes.
function tell() {
  const { data } = feeds.health, icon = document.getElementById('icon'), said = document.getElementById('said');
  const name = `icon-${['ok', 'warning', 'outage'].includes(data?.state) ? data.state : 'unknown'}.svg`;
  if (icon.getAttribute('href') !== name) icon.setAttribute('href', name);
  if (data && said.textContent !== data.summary) said.textContent = data.summary;
}

onChange(draw);
addEventListener('resize', redraw); // the ring has two sizes
listen(views);
start(redraw);
loadRights();
draw();
