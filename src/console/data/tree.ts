import { computed, effect, signal, untracked } from '@preact/signals';
import { countKeys, readRange } from '../api/keys.ts';
import { beganOffline, isMirrored } from '../api/mirror.ts';
import { route } from '../state/address.ts';
import { readable, session } from '../state/session.ts';
import { groupsOf, isStillShown, levelOf, nameOf, type Entry, type LevelPage } from './grouping.ts';
import { compareKeys } from './key-order.ts';

interface Level {
  readonly entries: readonly Entry[];
  readonly next: string | null;
  readonly error: unknown;
}

export type Row =
  | {
      readonly kind: 'entry';
      readonly entry: Entry;
      readonly parent: string;
      readonly depth: number;
      readonly isOpen: boolean;
    }
  /** A part of a level that is not loaded yet. It is loaded when it scrolls into view. */
  | { readonly kind: 'missing'; readonly prefix: string; readonly from: string; readonly depth: number }
  | { readonly kind: 'failed'; readonly prefix: string; readonly error: unknown; readonly depth: number };

const at = computed(() => route.value.at);
/** The tree begins here: the text that is searched for. */
export const root = computed(() => route.value.find ?? '');
const levels = signal<ReadonlyMap<string, Level>>(new Map());
const opened = signal<ReadonlySet<string>>(new Set());
const counts = signal<ReadonlyMap<string, number>>(new Map());
const user = computed(() => session.value?.user ?? null);
/** Is replaced whenever another point in time is shown, so that late responses for the previous one are dropped. */
let moment = new AbortController();
/** Rises with each moment: what is missing has to be read again. */
export const momentNumber = signal(0);
/** Rises when the tree is read again. */
export const readings = signal(0);
/** The levels that are being read for this moment. */
let loading = new Set<string>();

const SEPARATORS = ['/', ':'] as const;
const PAGE_ENTRIES = 200;

function beginMoment(): void {
  moment.abort();
  moment = new AbortController();
  loading = new Set();
  counts.value = new Map();
  momentNumber.value = momentNumber.peek() + 1;
}

effect(() => {
  void readable.value;
  void user.value;
  void beganOffline.value;
  beginMoment();
  levels.value = new Map();
});

/** The groups that contain the selection are expanded. */
const selection = computed(() => route.value.key ?? route.value.prefix ?? '');
effect(() => {
  const around = groupsOf(selection.value);
  if (around.length > 0) opened.value = new Set([...opened.peek(), ...around]);
});

export const rows = computed(() => rowsOf(root.value, 0));

// The tree of another point in time replaces this tree level by level, so that the slider causes no flicker.
effect(() => {
  void at.value;
  untracked(() => {
    beginMoment();
    const shown = shownLevels();
    levels.value = new Map([...levels.value].filter(([prefix, { error }]) => error === null && shown.has(prefix)));
    void refreshTree(true);
  });
});

function rowsOf(prefix: string, depth: number): Row[] {
  const level = levels.value.get(prefix);
  if (level === undefined) return [{ kind: 'missing', prefix, from: '', depth }];
  const found = level.entries.flatMap((entry): Row[] => {
    const isOpen = entry.kind === 'group' && opened.value.has(entry.prefix);
    const row: Row = { kind: 'entry', entry, parent: prefix, depth, isOpen };
    return isOpen ? [row, ...rowsOf(entry.prefix, depth + 1)] : [row];
  });
  if (level.error !== null) found.push({ kind: 'failed', prefix, error: level.error, depth });
  else if (level.next !== null) found.push({ kind: 'missing', prefix, from: level.next, depth });
  return found;
}

export function setOpen(prefix: string, isOpen: boolean): void {
  const next = new Set(opened.peek());
  if (isOpen) next.add(prefix);
  else next.delete(prefix);
  opened.value = next;
}

export async function loadLevel(prefix: string, from: string): Promise<void> {
  const { signal: stop } = moment;
  const jobs = loading;
  const job = `${prefix}\0${from}`;
  const parts = partsBelow(prefix);
  if (parts !== null) {
    setLevel(prefix, { entries: parts, next: null, error: null });
    return;
  }
  if (jobs.has(job)) return;
  jobs.add(job);
  const addTo = (page: Level): void => {
    if (stop.aborted) return;
    const known = levels.peek().get(prefix);
    if (from === '') setLevel(prefix, page);
    // The level may have been read again meanwhile.
    else if (known?.next === from) setLevel(prefix, { ...page, entries: [...known.entries, ...page.entries] });
  };
  try {
    addTo({ ...(await readLevel(prefix, from, at.peek(), stop)), error: null });
  } catch (error) {
    addTo({ entries: [], next: from, error });
  } finally {
    jobs.delete(job);
  }
}

/** Returns the top entries for a user with limited rights, or on an edge. Null if the node can list this level. */
function partsBelow(prefix: string): Entry[] | null {
  const parts = readable.peek();
  if (parts === null || (prefix !== '' && untracked(() => isMirrored(prefix)))) return null;
  const entries = parts.flatMap(entryOfRule).filter((entry) => nameOf(entry).startsWith(prefix));
  // Several roles of a user may allow the same keys.
  return [...new Map(entries.map((entry) => [`${entry.kind} ${nameOf(entry)}`, entry])).values()];
}

function entryOfRule({ prefix, key }: { readonly prefix?: string; readonly key?: string }): Entry[] {
  if (prefix !== undefined) return [{ kind: 'group', prefix }];
  return key === undefined ? [] : [{ kind: 'key', key }];
}

function setLevel(prefix: string, level: Level): void {
  levels.value = new Map(levels.peek()).set(prefix, level);
}

export function retryLevel(prefix: string): void {
  const next = new Map(levels.peek());
  next.delete(prefix);
  levels.value = next;
}

function shownLevels(): Set<string> {
  return new Set([root.peek(), ...rows.peek().map((row) => (row.kind === 'entry' ? row.parent : row.prefix))]);
}

/** Reads the levels in sight again; what is shown stays until the answers come. */
export async function refreshTree(isOtherMoment = false): Promise<void> {
  const { signal: stop } = moment;
  readings.value = readings.peek() + 1;
  for (const prefix of shownLevels()) {
    const known = levels.peek().get(prefix);
    if (known === undefined || known.error !== null || partsBelow(prefix) !== null) continue;
    try {
      const page = await readLevel(prefix, '', at.peek(), stop);
      if (stop.aborted) return;
      if (isOtherMoment || !isStillShown(page, known.entries)) setLevel(prefix, { ...page, error: null });
    } catch (error) {
      if (stop.aborted) return;
      // Otherwise the level that is shown stays: it was right a moment ago.
      if (isOtherMoment) setLevel(prefix, { entries: [], next: '', error });
    }
  }
}

export function countOf(prefix: string): number | undefined {
  return counts.value.get(prefix);
}

/** Recounting a group of this size is expensive for the nodes. */
export const LARGE_GROUP_KEYS = 10_000;
let lastCount: Promise<void> = Promise.resolve();

/** A count scans all keys of a group. So one count runs at a time, and only for groups that stay visible. */
export function wantCount(prefix: string): () => void {
  const isWanted = new AbortController();
  lastCount = lastCount.then(async () => {
    if (isWanted.signal.aborted || (counts.peek().get(prefix) ?? 0) >= LARGE_GROUP_KEYS) return;
    const { signal: stop } = moment;
    try {
      const number = await countKeys(prefix, at.peek(), AbortSignal.any([stop, isWanted.signal]));
      if (!stop.aborted) counts.value = new Map(counts.peek()).set(prefix, number);
    } catch {
      // A tree without this number is still of use.
    }
  });
  return () => isWanted.abort();
}

/**
 * Reads one page of the keys and groups directly below `prefix`. A range can group by only one separator, so this
 * function sends a request for each separator. Either response is complete up to its last entry, once its entries are
 * cut at the other separator. The response that reaches further is used, so that a million keys below `user:` do not
 * hide the groups after them.
 */
async function readLevel(
  prefix: string,
  from: string,
  at: number | undefined,
  signal: AbortSignal,
): Promise<LevelPage> {
  const pages = await Promise.all(
    SEPARATORS.map((delimiter) =>
      readRange({ prefix, delimiter, at, keysOnly: true, limit: PAGE_ENTRIES, startKey: from || undefined }, signal),
    ),
  );
  const levels = pages.map((page) => levelOf(page, prefix));
  return levels.reduce((best, level) => (reachesFurther(level, best) ? level : best));
}

function reachesFurther(a: LevelPage, b: LevelPage): boolean {
  if (b.next === null) return false;
  return a.next === null || compareKeys(a.next, b.next) > 0;
}
