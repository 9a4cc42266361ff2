// With `-o raw` a list has one key or value in each line. Keys and values come from other people, so
// a line break in them must not begin a line: a script would take the rest for a further key.
import { isUtf8 } from 'node:buffer';
import type { RawEntry } from '../../client/index.ts';
import { keyCell, printable, textOf, warn, type Terminal } from './output.ts';

const WARNED = new WeakSet<Terminal>();

export function rawKey(terminal: Terminal, key: Uint8Array): Uint8Array {
  if (terminal.stdout.isTTY === true) return Buffer.from(printable(keyCell(key)));
  return hasLineBreak(key) ? escaped(terminal, key) : key;
}

export function rawValue(
  terminal: Terminal,
  { bytes, contentType }: Pick<RawEntry, 'bytes' | 'contentType'>,
): Uint8Array {
  if (!hasLineBreak(bytes)) return bytes;
  if (contentType !== 'application/json') return escaped(terminal, bytes);
  // In JSON a line break is only white space.
  return Buffer.from(textOf(bytes).replaceAll(/[\r\n]/g, ' '));
}

function hasLineBreak(bytes: Uint8Array): boolean {
  return bytes.includes(0x0a) || bytes.includes(0x0d);
}

function escaped(terminal: Terminal, bytes: Uint8Array): Uint8Array {
  if (!WARNED.has(terminal)) {
    WARNED.add(terminal);
    warn(terminal, 'a key or value with a line break is printed as a JSON string, or in base64; -o json is exact');
  }
  return Buffer.from(isUtf8(bytes) ? JSON.stringify(textOf(bytes)) : keyCell(bytes));
}
