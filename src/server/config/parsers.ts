// A parser turns the text of an option into its value, or throws an Error that names what was
// expected and what was found.

import { existsSync, realpathSync } from 'node:fs';
import path from 'node:path';
import { commaList } from '../../base/comma-list.ts';
import { hostName } from '../../base/host-name.ts';
import { parseNetwork } from '../../base/ip-networks.ts';
import { parseAllowed } from '../../base/sink-address.ts';
import { parseDuration, type DurationUnit } from '../../base/times.ts';

const MEBIBYTE = 1 << 20;

type Parser<T> = (text: string) => T;

export function integerIn(min: number, max: number): Parser<number> {
  return (text) => {
    const value = Number(text);
    if (/^-?\d+$/.test(text) && value >= min && value <= max) return value;
    throw new Error(`expected an integer from ${min} to ${max}, found "${text}"`);
  };
}

export function mebibytes(min: number, max: number): Parser<number> {
  const parse = integerIn(min, max);
  return (text) => parse(text) * MEBIBYTE;
}

/** A bare number has `unit`. */
export function durationMs(min: number, unit: Extract<DurationUnit, 's' | 'ms'> = 's'): Parser<number> {
  return (text) => {
    const value = Math.round(parseDuration(text, unit) * (unit === 's' ? 1000 : 1));
    if (value >= min) return value;
    throw new Error(
      `expected a duration of at least ${min}ms such as 90 (90${unit}), 500ms, 10m or 30d, found "${text}"`,
    );
  };
}

export function matching(pattern: RegExp, expected: string): Parser<string> {
  return (text) => {
    if (pattern.test(text)) return text;
    throw new Error(`expected ${expected}, found ${JSON.stringify(text)}`);
  };
}

/**
 * A node outlives its working directory, such as the folder of an old release, so its paths must not lead through that
 * directory. Symbolic links stay in the path, because certificates are renewed by replacing a link.
 */
export function absolutePath(text: string): string {
  if (text.trim() === '') throw new Error(`expected a path, found ${JSON.stringify(text)}`);
  // After a symbolic link, `..` is the parent of the link's target, which only the file system knows.
  const [, upwards = '', rest = ''] = /^((?:.*\/)?\.\.)(?:\/+(.*))?$/s.exec(text) ?? [];
  return existsSync(upwards) ? path.resolve(realpathSync.native(upwards), rest) : path.resolve(text);
}

export const optionalPath: Parser<string> = (text) => (text === '' ? '' : absolutePath(text));

export function parseHosts(text: string): string[] {
  return commaList(text).map((entry) => {
    const hasPort = /^[^:]*:[^:]*$|\]:/.test(entry);
    if (hostName(entry) !== '' && !hasPort) return entry;
    throw new Error(`expected names of hosts without a port, such as db.example, found "${entry}"`);
  });
}

export function parseNetworks(text: string): string[] {
  const entries = commaList(text);
  for (const entry of entries) parseNetwork(entry);
  return entries;
}

/** Validates an entry of `--feed-allow`. It is kept as written, so that the operator recognises it in lists. */
export function checkAllowed(entry: string): string {
  parseAllowed(entry);
  return entry;
}

export const port = integerIn(0, 65_535);

export function parsePartitionCount(text: string): number {
  const value = integerIn(1, 256)(text);
  if ((value & (value - 1)) === 0) return value;
  throw new Error('expected a power of two from 1 to 256');
}

export function oneOf<T extends string>(names: readonly T[]): Parser<T> {
  return (text) => {
    const name = names.find((known) => known === text);
    if (name !== undefined) return name;
    throw new Error(`expected one of ${names.join(', ')}, found "${text}"`);
  };
}

export const host = matching(/^[^\s/]+$/, 'a host name or an IP address');

export const anyText: Parser<string> = (text) => text;

export function trueOrFalse(text: string): boolean {
  if (text === 'true' || text === 'false') return text === 'true';
  throw new Error(`expected true or false, found "${text}"`);
}

/**
 * An entry of `--cors-origin` as browsers write it in `Origin`. Other schemes than HTTP's stay as
 * they are.
 */
export function normalOrigin(entry: string): string {
  return /^https?:\/\/[^/?#@]+\/?$/i.test(entry) && URL.canParse(entry) ? new URL(entry).origin : entry;
}

/** Why a normal entry is probably a mistake, or null. */
export function originWarning(origin: string): string | null {
  if (origin === '*' || /^[a-z][a-z\d+.-]*:\/\/[^/?#@*\s]*$/i.test(origin)) return null;
  if (origin === 'null') return '--cors-origin: "null" allows all websites, as any page can hide its origin';
  return (
    `--cors-origin: "${origin}" is not an origin, so it allows no page; ` +
    'expected origins such as https://app.example or capacitor://localhost'
  );
}
