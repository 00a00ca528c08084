// Folders of keys. The name of a folder ends with "/" or ":", as the parts of "ringkv du" do.
import { keyBytes, keyFrom } from './bytes.js';

const endsFolder = byte => '/:'.includes(String.fromCharCode(byte));

// folderBelow returns the next folder below a prefix in which a key lies, null if there is none.
export function folderBelow(prefix, key) {
  const bytes = keyBytes(key), from = keyBytes(prefix).length, at = bytes.findIndex((b, i) => i >= from && endsFolder(b));
  return at < 0 ? null : keyFrom(bytes.subarray(0, at + 1));
}

// foldersOf returns all folders in which a key lies, the outermost first.
export function foldersOf(key) {
  const bytes = keyBytes(key);
  return [...bytes].flatMap((b, i) => endsFolder(b) ? keyFrom(bytes.subarray(0, i + 1)) : []);
}

export const parentOf = key => foldersOf(key).at(-1) || '';

// nameIn returns the part of a key that follows its folder.
export const nameIn = (folder, key) => keyFrom(keyBytes(key).subarray(keyBytes(folder).length));

export const delimiterOf = folder => String.fromCharCode(keyBytes(folder).at(-1));

// pastFolder returns the first key that sorts after all keys of a folder.
export function pastFolder(folder) {
  const bytes = keyBytes(folder);
  bytes[bytes.length - 1]++;
  return keyFrom(bytes);
}
