// What the caller may do. Without access control, everything.
import { escapeKey, keyOf } from './bytes.js';
import { getJSON } from './client.js';
import { redraw } from './route.js';

// rights.self is the caller's token as /v1/auth/self shows it, null without access control or as long as it is not known.
export const rights = { self: null };

export async function loadRights() {
  try {
    rights.self = await getJSON('/v1/auth/self');
  } catch (err) {
    if (err.status === 0 || err.status === 401) setTimeout(loadRights, 5000);
    rights.self = null;
  }
  redraw();
}

export const isAdmin = () => !rights.self || rights.self.admin;

const within = (prefixes, key) => isAdmin() || (prefixes || []).some(p => escapeKey(key).startsWith(escapeKey(keyOf({ key: p }))));

export const mayRead = key => within(rights.self?.read, key);
export const mayWrite = key => within(rights.self?.write, key);

// who names the caller and the widest right.
export function who() {
  const self = rights.self;
  if (!self) return '';
  const right = self.admin ? 'admin' : self.backup ? 'backup' : self.monitor ? 'monitor' : '';
  return self.name === self.id ? self.name : [self.name, right].filter(Boolean).join(', ');
}
