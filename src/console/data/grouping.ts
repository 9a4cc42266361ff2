import { compareKeys } from './key-order.ts';

/** A key, or a group of keys that are the same up to a separator. */
export type Entry =
  | { readonly kind: 'group'; readonly prefix: string }
  | { readonly kind: 'key'; readonly key: string };

export interface LevelPage {
  readonly entries: readonly Entry[];
  /** Where the next page begins; null after the last one. */
  readonly next: string | null;
}

/** A page of a range that groups by one separator. */
interface GroupedPage {
  readonly items: readonly { readonly key: string }[];
  readonly prefixes: readonly string[];
  readonly cursor: string | null;
}

/** The same page, grouped by both separators. */
export function levelOf({ items, prefixes, cursor }: GroupedPage, prefix: string): LevelPage {
  const found: Entry[] = [
    ...items.map(({ key }): Entry => ({ kind: 'key', key })),
    ...prefixes.map((group): Entry => ({ kind: 'group', prefix: group })),
  ];
  found.sort((a, b) => compareKeys(nameOf(a), nameOf(b)));
  const entries: Entry[] = [];
  for (const entry of found) {
    const name = nameOf(entry);
    const group = firstGroup(name, prefix);
    if (group === null) entries.push(entry);
    else if (entries.length === 0 || nameOf(entries.at(-1)!) !== group) entries.push({ kind: 'group', prefix: group });
  }
  const last = entries.at(-1);
  return { entries, next: cursor === null || last === undefined ? null : behind(last) };
}

/** Whether the first page of a level is still right. Later pages are not read again. */
export function isStillShown({ entries, next }: LevelPage, shown: readonly Entry[]): boolean {
  const isRightLength = next === null ? entries.length === shown.length : entries.length <= shown.length;
  return isRightLength && entries.every((entry, i) => nameOf(entry) === nameOf(shown[i]!));
}

export function nameOf(entry: Entry): string {
  return entry.kind === 'group' ? entry.prefix : entry.key;
}

/** The part of a key up to the first separator behind `prefix`, or null. */
function firstGroup(key: string, prefix: string): string | null {
  for (let i = prefix.length; i < key.length; i++) {
    if (key[i] === '/' || key[i] === ':') return key.slice(0, i + 1);
  }
  return null;
}

/** The groups that a key is in, the outermost first. */
export function groupsOf(key: string): string[] {
  return [...key.matchAll(/[/:]/g)].map(({ index }) => key.slice(0, index + 1)).filter((group) => group !== key);
}

/** The first key that is not part of an entry. */
function behind(entry: Entry): string {
  if (entry.kind === 'key') return `${entry.key}\0`;
  const last = entry.prefix.charCodeAt(entry.prefix.length - 1);
  return entry.prefix.slice(0, -1) + String.fromCharCode(last + 1);
}
