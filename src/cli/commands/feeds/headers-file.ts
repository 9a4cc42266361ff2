import type { HeadersJson } from '../../../base/feed-json.js';
import { readTextFile } from '../../../platform/disk/user-text.js';
import { messageOf, UsageError } from '../../exit-code.js';

/** Reads lines of `Name: value`. The values are secrets, so a UsageError names only the number of a line. */
export function readHeaders(file: string): HeadersJson {
  const wrong = (problem: string): UsageError => new UsageError(`--headers-file ${file}: ${problem}`);
  let text: string;
  try {
    text = readTextFile(file);
  } catch (error) {
    throw wrong(messageOf(error));
  }
  const headers = new Map<string, string>();
  for (const [index, line] of text.split('\n').entries()) {
    if (/^\s*(?:#|$)/.test(line)) continue;
    const [, name, value] = /^([^\s:]+)\s*:\s*(.+)$/.exec(line.trim()) ?? [];
    if (name === undefined) throw wrong(`expected "Name: value" in line ${index + 1}, found other text`);
    if (headers.has(name)) throw wrong(`expected each header once, found a repeat in line ${index + 1}`);
    headers.set(name, value!);
  }
  if (headers.size === 0) throw wrong('expected lines of "Name: value", found none');
  return Object.fromEntries(headers);
}
