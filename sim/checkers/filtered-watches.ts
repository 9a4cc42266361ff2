import { modelMatches } from './queries/filter-model.ts';
import { isInRange, type Scan } from './scan.ts';
import type { Watched, WatchedEvent } from './watched.ts';

/** What a client holds of a key: a value, or null for none. Undefined if it has not learnt that. */
type Held = string | null | undefined;

/**
 * Rule filtered-watches-match: up to any revision, the state and the events leave the client with
 * the values that match there. `changes` are those that are known to have happened. Null, or what is
 * wrong.
 */
export function findWrongView(watch: Watched, changes: readonly WatchedEvent[], scans: readonly Scan[]): string | null {
  const matches = (value: string | null): boolean =>
    value !== null && modelMatches(watch.filter!, JSON.stringify(value));
  const eventsOf = new Map<string, WatchedEvent[]>();
  for (const event of watch.events) eventsOf.set(event.key, [...(eventsOf.get(event.key) ?? []), event]);
  const heldAt = (key: string, at: number): Held => {
    const last = eventsOf.get(key)?.findLast(({ revision }) => revision <= at);
    if (last !== undefined) return last.value;
    return watch.state && (watch.state.find((item) => item.key === key)?.value ?? null);
  };
  const findWrong = (key: string, at: number, value: string | null, isChange: boolean): string | null => {
    const [held, expected] = [heldAt(key, at), matches(value) ? value : null];
    const isRight = held === expected || (held === undefined && (expected === null || !isChange));
    return isRight ? null : `expected the client to hold ${expected} for ${key} @${at}, found ${String(held)}`;
  };

  for (const { key, value } of [...(watch.state ?? []), ...watch.events])
    if (value !== null && !matches(value)) return `${key} = ${value} does not match`;
  for (const { kind, key, revision } of watch.events)
    if (kind !== 'put' && heldAt(key, revision - 1) === null) return `${kind} ${key} @${revision} had not matched`;
  for (const { kind, key, value, revision } of changes) {
    if (revision <= watch.from || revision > watch.told || !isInRange(key, watch)) continue;
    const told = eventsOf.get(key)?.find((event) => event.revision === revision)?.kind;
    const expected = kind === 'put' && !matches(value) ? 'leave' : kind;
    if (told !== undefined && told !== expected) return `expected ${expected} ${key} @${revision}, found ${told}`;
    const problem = findWrong(key, revision, value, true);
    if (problem !== null) return problem;
  }
  for (const scan of scans.filter(({ at }) => at >= watch.from && at <= watch.told)) {
    const values = new Map(scan.items.map(({ key, value }) => [key, value]));
    for (const key of new Set([...values.keys(), ...eventsOf.keys(), ...(watch.state ?? []).map((item) => item.key)])) {
      const isCovered = isInRange(key, scan) && isInRange(key, watch);
      const problem = isCovered ? findWrong(key, scan.at, values.get(key) ?? null, false) : null;
      if (problem !== null) return `${problem} (scan ${scan.id})`;
    }
  }
  return null;
}
