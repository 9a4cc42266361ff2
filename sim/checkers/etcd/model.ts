// A sequential model of etcd's API: plain maps, and one request at a time. It shares no code with the product.

import type {
  Comparison,
  Deletion,
  Item,
  KeyEvent,
  NativeWrite,
  Operation,
  Put,
  Range,
  Request,
  Result,
  Span,
  StateError,
} from './calls.ts';

export interface State {
  /** The revision of the last Compact. It is 0 until the keyspace is enabled. */
  readonly compacted: number;
  readonly items: ReadonlyMap<string, Item>;
  /** The ttl of each lease, in seconds. */
  readonly leases: ReadonlyMap<bigint, number>;
}

export interface Effect {
  readonly state: State;
  /** In the order in which a watch delivers them. */
  readonly events: readonly KeyEvent[];
}

export interface Execution extends Effect {
  readonly result: Result;
}

export const DISABLED: State = { compacted: 0, items: new Map(), leases: new Map() };

export function isInSpan(key: string, span: Span): boolean {
  return span.end === '' ? key === span.key : key >= span.key && (span.end === '\0' || key < span.end);
}

export function absentItem(key: string, mod: number): Item {
  return { key, value: '', create: 0, mod, version: 0, lease: 0n };
}

export function readRange(state: State, range: Range): Result {
  const { limit = Infinity, only, isDescending } = range;
  const all = itemsWhere(state, ({ key }) => isInSpan(key, range));
  if (only === 'count') return { items: [], more: false, count: all.length };
  if (isDescending === true) all.reverse();
  const items = all.slice(0, limit).map((item) => (only === 'keys' ? { ...item, value: '' } : item));
  return { items, more: all.length > limit, count: all.length };
}

/** Executes a request. Its changes, if it makes any, get the `revision`. */
export function execute(before: State, request: Request, revision: number): Execution | StateError {
  if (before.compacted === 0 && request.kind !== 'enable') return 'not_enabled';
  const draft = new Draft(before, revision);
  const result = draft.execute(request);
  const { compacted, items, leases, events, error } = draft;
  return error ?? { state: { compacted, items, leases }, events, result };
}

/** A copy of the state, which one request changes. */
class Draft implements State {
  compacted: number;
  readonly items: Map<string, Item>;
  readonly leases: Map<bigint, number>;
  readonly events: KeyEvent[] = [];
  /** The first error rejects the whole request. */
  error: StateError | null = null;
  readonly #before: State;
  readonly #revision: number;

  constructor(before: State, revision: number) {
    this.compacted = before.compacted;
    this.items = new Map(before.items);
    this.leases = new Map(before.leases);
    this.#before = before;
    this.#revision = revision;
  }

  execute(request: Request): Result {
    switch (request.kind) {
      case 'enable':
        this.compacted ||= this.#revision;
        return {};
      case 'read':
        return readRange(this, request.range);
      case 'native':
        return this.#writeNatively(request);
      case 'compact':
        this.#require(request.revision > this.compacted, 'compacted');
        this.#require(request.revision < this.#revision, 'future_revision');
        this.compacted = request.revision;
        return { hasWritten: true };
      case 'grant':
        this.#require(!this.leases.has(request.id), 'lease_exists');
        this.leases.set(request.id, request.ttlSeconds);
        return { hasWritten: true, ttlSeconds: request.ttlSeconds };
      case 'revoke':
        this.#require(this.leases.delete(request.id), 'lease_not_found');
        for (const item of this.#attachedTo(request.id)) this.#remove(item);
        return { hasWritten: true };
      case 'keep-alive':
        return { ttlSeconds: this.#ttlOf(request.id) };
      case 'time-to-live':
        return { ttlSeconds: this.#ttlOf(request.id), keys: this.#attachedTo(request.id).map(({ key }) => key) };
      case 'list-leases':
        return { leases: [...this.leases.keys()].sort() };
      default:
        return this.#operate(request);
    }
  }

  #operate(operation: Operation): Result {
    if (operation.kind === 'range') return readRange(this, operation);
    if (operation.kind === 'put') return this.#put(operation);
    if (operation.kind === 'delete') return this.#delete(operation);
    // The comparisons of a nested Txn also see the state before the whole request.
    const succeeded = operation.comparisons.every((comparison) => holds(this.#before, comparison));
    const results = (succeeded ? operation.success : operation.failure).map((each) => this.#operate(each));
    return { succeeded, results, hasWritten: results.some(({ hasWritten }) => hasWritten) };
  }

  #put({ key, value, lease, withPrevious }: Omit<Put, 'kind'>): Result {
    const previous = this.items.get(key) ?? null;
    if (lease === 'unchanged') this.#require(previous !== null, 'key_not_found');
    else this.#require(lease === 0n || this.leases.has(lease), 'lease_not_found');
    const item = {
      key,
      value,
      create: previous?.create ?? this.#revision,
      mod: this.#revision,
      version: (previous?.version ?? 0) + 1,
      lease: lease === 'unchanged' ? (previous?.lease ?? 0n) : lease,
    };
    this.items.set(key, item);
    this.events.push({ kind: 'put', item, previous });
    return { items: withPrevious && previous !== null ? [previous] : [], hasWritten: true };
  }

  #delete(deletion: Omit<Deletion, 'kind'>): Result {
    const found = itemsWhere(this, ({ key }) => isInSpan(key, deletion));
    for (const item of found) this.#remove(item);
    return { items: deletion.withPrevious ? found : [], count: found.length, hasWritten: found.length > 0 };
  }

  /** The clients' patches set every member, so the patch is the new value. */
  #writeNatively({ form, writes }: NativeWrite): Result {
    this.#require(form !== 'ttl', 'invalid_request');
    for (const { key, value } of writes) {
      const lease = form === 'patch' && this.items.has(key) ? 'unchanged' : 0n;
      if (value === null) this.#delete({ key, end: '', withPrevious: false });
      else this.#put({ key, value, lease, withPrevious: false });
    }
    return { hasWritten: this.events.length > 0 };
  }

  #remove(previous: Item): void {
    this.items.delete(previous.key);
    this.events.push({ kind: 'delete', item: absentItem(previous.key, this.#revision), previous });
  }

  #ttlOf(id: bigint): number {
    this.#require(this.leases.has(id), 'lease_not_found');
    return this.leases.get(id) ?? 0;
  }

  #attachedTo(id: bigint): Item[] {
    return itemsWhere(this, ({ lease }) => lease === id);
  }

  #require(condition: boolean, error: StateError): void {
    if (!condition) this.error ??= error;
  }
}

function holds(state: State, comparison: Comparison): boolean {
  const { target, relation, operand } = comparison;
  const found = itemsWhere(state, ({ key }) => isInSpan(key, comparison)).map((item) => item[target]);
  const sign = { less: -1, equal: 0, greater: 1 }[relation];
  return (found.length === 0 ? [0] : found).every((number) => Math.sign(number - operand) === sign);
}

/** Sorted by key. */
function itemsWhere({ items }: State, matches: (item: Item) => boolean): Item[] {
  return [...items.values()].filter(matches).sort((a, b) => (a.key < b.key ? -1 : 1));
}
