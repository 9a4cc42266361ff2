import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { checkLinearizable } from '../../../sim/checkers/linearizability.ts';
import type { Operation } from '../../../sim/checkers/operation.ts';
import { looksOf, type Scan, type ScanItem } from '../../../sim/checkers/scan.ts';
import { checkSerializable, type SerializabilityViolation } from '../../../sim/checkers/serializability.ts';
import { sightingsOf } from '../../../sim/checkers/sightings.ts';
import { snapshotHistory, type SnapshotHistory } from './snapshot-history.ts';
import {
  partsOf,
  settle,
  type Transaction,
  type TransactionCall,
  type TransactionOutcome,
  type TransactionWrite,
} from '../../../sim/checkers/transaction.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 40);

/** What the checkers of several keys and of single keys say, as in `checkHistory`. */
function judge({ operations, scans, transactions }: SnapshotHistory): {
  readonly several: SerializabilityViolation | null;
  readonly single: string | null;
} {
  const settled = settle(transactions, sightingsOf({ operations, scans, transactions }));
  const all = [...operations, ...settled.flatMap(partsOf)];
  const keys = [...new Set(all.map(({ key }) => key))];
  const looks = scans.flatMap((each) => looksOf(each, keys));
  return {
    several: checkSerializable(all, scans, settled),
    single: checkLinearizable([...all, ...looks])?.message ?? null,
  };
}

type Writes = Readonly<Record<string, string | null | Omit<TransactionWrite, 'key'>>>;
/** The value and revision of each key that was found. */
type Found = Readonly<Record<string, readonly [value: string, revision: number]>>;

function ask(compares: Readonly<Record<string, number>>, reads: readonly string[], writes: Writes): TransactionCall {
  return {
    compares: Object.entries(compares).map(([key, revision]) => ({ key, revision })),
    reads,
    writes: Object.entries(writes).map(([key, write]) => {
      return write === null || typeof write === 'string' ? { key, value: write } : { key, ...write };
    }),
  };
}

function itemsOf(found: Found): ScanItem[] {
  return Object.entries(found).map(([key, [value, revision]]) => ({ key, value, revision }));
}

function told(kind: 'committed' | 'refused', at: number, found: Found = {}): TransactionOutcome {
  return { kind, at, items: itemsOf(found) };
}

let lastId = 100;

function txn(invoked: number, returned: number, call: TransactionCall, outcome: TransactionOutcome): Transaction {
  const end = outcome.kind === 'unknown' ? Infinity : returned;
  return { id: lastId++, client: lastId, call, outcome, invoked, returned: end };
}

function put(invoked: number, returned: number, key: string, value: string, revision: number): Operation {
  const call = { kind: 'put', value, condition: null } as const;
  return { id: lastId++, client: lastId, key, call, outcome: { kind: 'written', revision }, invoked, returned };
}

function get(invoked: number, returned: number, key: string, [value, revision]: readonly [string, number]): Operation {
  const outcome = { kind: 'found', value, revision } as const;
  return { id: lastId++, client: lastId, key, call: { kind: 'get' }, outcome, invoked, returned };
}

function scan(invoked: number, returned: number, at: number, found: Found): Scan {
  const items = itemsOf(found);
  return { id: lastId++, client: 9, startKey: '', endKey: null, at, isLatest: true, items, invoked, returned };
}

function history(...steps: readonly (Operation | Transaction | Scan)[]): SnapshotHistory {
  return {
    operations: steps.filter((step) => 'key' in step),
    transactions: steps.filter((step) => 'call' in step && !('key' in step)) as Transaction[],
    scans: steps.filter((step) => 'startKey' in step),
  };
}

/** a = x @1 and b = y @2. */
const BOTH = [put(0, 1, 'a', 'x', 1), put(0, 1, 'b', 'y', 2)] as const;
const UNKNOWN: TransactionOutcome = { kind: 'unknown' };

const ACCEPTED: ReadonlyMap<string, SnapshotHistory> = new Map([
  [
    'one that reads, compares and writes',
    history(
      ...BOTH,
      txn(2, 3, ask({ a: 1 }, ['b'], { a: 'x2', c: 'z' }), told('committed', 5, { b: ['y', 2] })),
      txn(4, 5, ask({}, ['a', 'c'], {}), told('committed', 5, { a: ['x2', 5], c: ['z', 5] })),
    ),
  ],
  [
    'a refused one that shows why',
    history(...BOTH, txn(2, 3, ask({ a: 7 }, [], { b: 'y2' }), told('refused', 2, { a: ['x', 1], b: ['y', 2] }))),
  ],
  [
    'one without an answer that took place',
    history(
      ...BOTH,
      txn(2, 0, ask({ a: 1, b: 2 }, ['a'], { a: null, b: 'y2' }), UNKNOWN),
      scan(4, 5, 9, { b: ['y2', 6] }),
      txn(6, 7, ask({ a: 0, b: 6 }, [], { a: 'x3' }), told('committed', 10)),
    ),
  ],
  [
    'one without an answer that did not take place',
    history(
      ...BOTH,
      txn(2, 0, ask({}, [], { a: 'x2', b: 'y2' }), UNKNOWN),
      scan(4, 5, 9, { a: ['x', 1], b: ['y', 2] }),
    ),
  ],
  [
    'a delete of an absent key, which changes nothing',
    history(
      ...BOTH,
      txn(2, 3, ask({ c: 0 }, ['a'], { c: null }), told('committed', 2, { a: ['x', 1] })),
      txn(4, 5, ask({ c: 0 }, [], { c: 'z' }), told('committed', 4)),
    ),
  ],
  [
    'a value that somebody compared but nobody saw',
    history(
      {
        ...put(0, 0, 'a', 'x', 0),
        outcome: { kind: 'unknown' },
        returned: Infinity,
      },
      txn(4, 5, ask({ a: 3 }, [], { b: 'y' }), told('committed', 6)),
    ),
  ],
]);

for (const [name, steps] of ACCEPTED) {
  test(`the checkers accept this transaction: ${name}`, () =>
    assert.deepEqual(judge(steps), { several: null, single: null }));
}

const REJECTED: ReadonlyMap<string, readonly [SerializabilityViolation['rule'], SnapshotHistory]> = new Map([
  [
    'a torn write',
    [
      'torn',
      history(
        ...BOTH,
        txn(2, 3, ask({}, [], { a: 'x2', b: 'y2' }), told('committed', 5)),
        scan(4, 5, 9, { a: ['x2', 5], b: ['y', 2] }),
      ),
    ],
  ],
  [
    'one without an answer that took place half',
    [
      'torn',
      history(
        ...BOTH,
        txn(2, 0, ask({}, [], { a: 'x2', b: 'y2' }), UNKNOWN),
        txn(4, 5, ask({}, ['a', 'b'], {}), told('committed', 9, { a: ['x2', 5], b: ['y', 2] })),
      ),
    ],
  ],
  [
    'one without an answer of which single reads show half',
    [
      'order',
      history(
        ...BOTH,
        txn(2, 0, ask({}, [], { a: 'x2', b: 'y2' }), UNKNOWN),
        get(4, 5, 'a', ['x2', 5]),
        get(6, 7, 'b', ['y', 2]),
      ),
    ],
  ],
  [
    'one without an answer that took place although its comparison did not hold',
    [
      'snapshot',
      history(
        ...BOTH,
        put(2, 3, 'b', 'y2', 4),
        txn(2, 0, ask({ b: 2 }, [], { a: 'x2' }), UNKNOWN),
        get(4, 5, 'a', ['x2', 5]),
      ),
    ],
  ],
  [
    'write skew',
    [
      'snapshot',
      history(
        ...BOTH,
        txn(2, 5, ask({ a: 1, b: 2 }, [], { a: 'x2' }), told('committed', 5)),
        txn(2, 5, ask({ a: 1, b: 2 }, [], { b: 'y2' }), told('committed', 6)),
      ),
    ],
  ],
  [
    'a lost update',
    [
      'snapshot',
      history(
        ...BOTH,
        txn(2, 5, ask({}, ['a'], { a: 'x2' }), told('committed', 5, { a: ['x', 1] })),
        txn(2, 5, ask({}, ['a'], { a: 'x3' }), told('committed', 6, { a: ['x', 1] })),
      ),
    ],
  ],
  [
    'a long fork',
    [
      'snapshot',
      history(
        ...BOTH,
        put(2, 9, 'a', 'x2', 5),
        put(2, 9, 'b', 'y2', 6),
        txn(3, 8, ask({}, ['a', 'b'], {}), told('committed', 7, { a: ['x2', 5], b: ['y', 2] })),
        txn(3, 8, ask({}, ['a', 'b'], {}), told('committed', 8, { a: ['x', 1], b: ['y2', 6] })),
      ),
    ],
  ],
  [
    'a read above its revision',
    [
      'above',
      history(
        ...BOTH,
        put(2, 9, 'a', 'x2', 7),
        txn(3, 8, ask({}, ['a'], { b: 'y2' }), told('committed', 5, { a: ['x2', 7] })),
      ),
    ],
  ],
  [
    'a stale read after an answered transaction',
    [
      'order',
      history(
        ...BOTH,
        txn(2, 3, ask({}, [], { a: 'x2', b: 'y2' }), told('committed', 9)),
        txn(4, 5, ask({}, ['a', 'b'], {}), told('committed', 7, { a: ['x', 1], b: ['y', 2] })),
      ),
    ],
  ],
  [
    'a refused one that wrote',
    [
      'value',
      history(
        ...BOTH,
        txn(2, 3, ask({ a: 7 }, [], { b: 'y2' }), told('refused', 2, { a: ['x', 1], b: ['y', 2] })),
        scan(4, 5, 9, { a: ['x', 1], b: ['y2', 5] }),
      ),
    ],
  ],
  [
    'a failed one that wrote',
    [
      'value',
      history(
        ...BOTH,
        txn(2, 3, ask({}, [], { b: 'y2' }), { kind: 'failed' }),
        txn(4, 5, ask({}, ['b'], {}), told('committed', 9, { b: ['y2', 5] })),
      ),
    ],
  ],
  [
    'two on one key at the same revision',
    [
      'revision',
      history(
        txn(2, 5, ask({}, [], { a: 'x', b: 'y' }), told('committed', 5)),
        txn(2, 5, ask({}, [], { b: 'y2', c: 'z' }), told('committed', 5)),
      ),
    ],
  ],
  [
    'revisions of a key against the order of time',
    [
      'order',
      history(
        txn(2, 3, ask({}, [], { a: 'x', b: 'y' }), told('committed', 9)),
        txn(4, 5, ask({}, [], { b: 'y2', c: 'z' }), told('committed', 5)),
      ),
    ],
  ],
  [
    'a comparison that held against what it read',
    ['comparison', history(...BOTH, txn(2, 3, ask({ a: 0 }, ['a'], {}), told('committed', 5, { a: ['x', 1] })))],
  ],
  [
    'a refusal without a reason',
    [
      'comparison',
      history(...BOTH, txn(2, 3, ask({ a: 1 }, [], { b: 'y2' }), told('refused', 5, { a: ['x', 1], b: ['y', 2] }))),
    ],
  ],
  [
    'a value that had expired at its revision',
    [
      'expired',
      history(
        txn(0, 1, ask({}, [], { a: { value: 'x', ttlMs: 1 } }), told('committed', 1)),
        txn(2, 3, ask({ a: 1 }, [], { b: 'y' }), told('committed', 5000)),
      ),
    ],
  ],
  [
    'an effect whose cause is two transactions away',
    [
      'order',
      history(
        put(0, 1, 'a', 'x', 9),
        // It began after a was written. The others had begun before, so no two answers alone contradict.
        put(2, 9, 'b', 'y', 4),
        txn(0, 9, ask({}, ['b'], { c: 'z' }), told('committed', 5, { b: ['y', 4] })),
        txn(0, 9, ask({}, ['a', 'c'], {}), told('committed', 6, { c: ['z', 5] })),
      ),
    ],
  ],
]);

for (const [name, [rule, steps]] of REJECTED) {
  test(`the checker of several keys rejects ${name}`, () => {
    const { several } = judge(steps);
    assert.equal(several?.rule, rule, several?.message);
  });
}

test('the message names both transactions, the key and what was expected', () => {
  const { several } = judge(REJECTED.get('write skew')![1]);
  assert.match(
    several!.message,
    /^transaction #\d+ client \d+ \(expect a @1, expect b @2, put b = y2\) -> committed @6 \[2, 5\]: finds a @1, expected a = x2 @5 \(transaction #\d+ .*\)$/,
  );
});

function randomHistory(seed: number): SnapshotHistory {
  const prng = new Prng(seed);
  return snapshotHistory(prng, {
    steps: prng.between(10, 300),
    clients: prng.between(2, 16),
    partitions: prng.between(1, 5),
    keysPerPartition: prng.between(1, 4),
    unknownShare: prng.pick([0, 0.1, 0.3]),
    raise: true,
    transactionShare: 0.6,
  });
}

test('histories of a correct store with transactions pass', () => {
  const kinds = new Map<string, number>();
  for (let seed = 1; seed <= 3 * SEEDS; seed++) {
    const steps = randomHistory(seed);
    assert.deepEqual(judge(steps), { several: null, single: null }, `seed ${seed}`);
    for (const { outcome } of steps.transactions) kinds.set(outcome.kind, (kinds.get(outcome.kind) ?? 0) + 1);
  }
  for (const kind of ['committed', 'refused', 'unknown']) assert.ok(kinds.get(kind)! > SEEDS, kind);
});

/** Changes a committed transaction so that the history can't be right, or returns null. */
type Spoiler = (transaction: Transaction, history: SnapshotHistory) => Transaction | null;

const SPOILERS: ReadonlyMap<string, Spoiler> = new Map<string, Spoiler>([
  [
    'wrote one key less',
    (each, { transactions }) => {
      const { call, outcome } = each;
      const seen = new Set(transactions.flatMap((other) => ('items' in other.outcome ? other.outcome.items : [])));
      const shown = call.writes.find(({ value }) => [...seen].some((item) => item.value === value));
      if (shown === undefined || outcome.kind !== 'committed') return null;
      return { ...each, call: { ...call, writes: call.writes.filter((write) => write !== shown) } };
    },
  ],
  [
    'had been refused',
    (each, { transactions }) => {
      const isSeen = transactions.some(
        ({ outcome }) =>
          'items' in outcome &&
          outcome.items.some(({ value }) => each.call.writes.some((write) => write.value === value)),
      );
      return isSeen ? { ...each, outcome: { kind: 'failed' } } : null;
    },
  ],
  [
    'came before what it found',
    (each) => {
      const { outcome } = each;
      if (outcome.kind !== 'committed' || outcome.items.length === 0) return null;
      const lowest = Math.min(...outcome.items.map(({ revision }) => revision));
      return { ...each, outcome: { ...outcome, at: lowest - 0.5 } };
    },
  ],
  [
    'found an older version',
    (each, { transactions }) => {
      const { outcome } = each;
      if (outcome.kind !== 'committed') return null;
      for (const item of outcome.items) {
        const older = transactions
          .flatMap((other) => ('items' in other.outcome ? other.outcome.items : []))
          .find(({ key, revision }) => key === item.key && revision < item.revision);
        if (older !== undefined) {
          return {
            ...each,
            outcome: { ...outcome, items: outcome.items.map((other) => (other === item ? older : other)) },
          };
        }
      }
      return null;
    },
  ],
]);

for (const [name, spoil] of SPOILERS) {
  test(`histories of a correct store are rejected if a transaction ${name}`, () => {
    let spoilt = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const steps = randomHistory(seed);
      const changed = steps.transactions.map((each) => [each, spoil(each, steps)] as const);
      const [old, bad] = changed.find(([, after]) => after !== null) ?? [];
      if (old === undefined || bad === undefined || bad === null) continue;
      spoilt++;
      const transactions = steps.transactions.map((each) => (each === old ? bad : each));
      assert.notEqual(judge({ ...steps, transactions }).several, null, `seed ${seed}`);
    }
    assert.ok(spoilt > SEEDS / 4, `${spoilt} histories had a place for it`);
  });
}

test('a value may outlive its ttl only if a clock lagged while the value was written', () => {
  const { transactions } = history(
    txn(5000, 6000, ask({}, [], { a: { value: 'x', ttlMs: 1 } }), told('committed', 1)),
    txn(7000, 8000, ask({ a: 1 }, [], { b: 'y' }), told('committed', 5000)),
  );
  const ruleWith = (laggedAt: number) =>
    checkSerializable(transactions.flatMap(partsOf), [], transactions, [laggedAt])?.rule;
  assert.deepEqual([3000, 5500, 6500].map(ruleWith), ['expired', undefined, 'expired']);
});
