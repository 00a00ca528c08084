// Keys and values as bytes. JSON has them as text if they are UTF-8, else as base64.

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

// textOf returns bytes as text, null if they are not UTF-8.
export function textOf(bytes) {
  try {
    return strict.decode(bytes);
  } catch {
    return null;
  }
}

export const toBytes = text => new TextEncoder().encode(text);
const fromBase64 = text => Uint8Array.from(atob(text), c => c.charCodeAt(0));

// A key in the page is text, or "base64:…" for bytes that are no text. A key of text that begins so is written as base64 too.
const BINARY = 'base64:';

export const keyOf = item => item.key != null && !item.key.startsWith(BINARY) ? item.key
  : BINARY + (item.key_b64 ?? btoa(String.fromCharCode(...toBytes(item.key))));

export const keyFrom = bytes => keyOf({ key: textOf(bytes), key_b64: btoa(String.fromCharCode(...bytes)) });

// keyBytes takes a key as text if it only begins like base64, as one does while somebody types it.
export function keyBytes(key) {
  try {
    return key.startsWith(BINARY) && key !== BINARY ? fromBase64(key.slice(BINARY.length)) : toBytes(key);
  } catch {
    return toBytes(key);
  }
}

export const showKey = key => showBytes(keyBytes(key));

// showBytes makes characters visible that would confuse a reader: control characters, and those that change the direction of text.
export function showBytes(bytes) {
  const text = textOf(bytes);
  if (text == null) return [...bytes].map(b => b > 32 && b < 127 ? String.fromCharCode(b) : `\\x${hex(b)}`).join('');
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, c => `\\u{${c.codePointAt(0).toString(16)}}`);
}

export const hex = b => b.toString(16).padStart(2, '0');

// escapeKey percent-encodes the bytes of a key, for a path or a query.
export const escapeKey = key => Array.from(keyBytes(key), b => /[\w~-]/.test(String.fromCharCode(b)) ? String.fromCharCode(b) : `%${hex(b)}`).join('');

// keyPath returns the path of a key, null for the two keys that a browser takes for directories.
export const keyPath = key => key === '.' || key === '..' ? null : `/v1/kv/${escapeKey(key)}`;

export const valueBytes = item => item.value != null ? toBytes(item.value) : item.value_b64 != null ? fromBase64(item.value_b64) : null;
