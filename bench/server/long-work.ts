// Requests that keep a node busy for many milliseconds. The row `beside-work` measures other clients beside them.

import type { CairnNode } from '../runner/cairn-node.ts';
import { valueOf } from '../runner/data-set.ts';

export interface LongWork {
  readonly name: string;
  readonly title: string;
  /** The work begins this often, so that both sides of a comparison do the same work. */
  readonly everyMs: number;
  readonly prepare?: (node: CairnNode) => Promise<void>;
  readonly run: (node: CairnNode, count: number) => Promise<void>;
}

const BATCH_KEYS = 10_000;
const CHECKED_KEYS = 1000;
const INDEX_POLL_MS = 50;

async function call({ httpUrl }: CairnNode, method: string, route: string, body?: string): Promise<string> {
  const headers = { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' };
  const response = await fetch(`${httpUrl}/api/v1/${route}`, { method, headers, body: body ?? null });
  const text = await response.text();
  if (response.status !== 200) throw new Error(`${method} ${route}: expected 200, found ${response.status}: ${text}`);
  return text;
}

function values(count: number): unknown[] {
  return Array.from({ length: count }, (_, i) => valueOf(i));
}

/** The body is built at the first call, so that listing the rows costs nothing. */
function batchOf(prefix: string, count: number, valueAt: (i: number) => unknown): (node: CairnNode) => Promise<void> {
  const entries = (): [string, unknown][] => Array.from({ length: count }, (_, i) => [`${prefix}${i}`, valueAt(i)]);
  let body: string | undefined;
  return async (node) => {
    body ??= JSON.stringify(Object.fromEntries(entries()));
    await call(node, 'POST', 'kv/batch', body);
  };
}

const storeBatch = batchOf('batch:', BATCH_KEYS, valueOf);

const PERSON = {
  type: 'object',
  required: ['name', 'age'],
  properties: { name: { type: 'string', pattern: '^John' }, age: { type: 'integer', minimum: 0 } },
};

export const LONG_WORK: readonly LongWork[] = [
  { name: 'batch', title: 'batches of 10,000 keys', everyMs: 500, run: storeBatch },
  {
    name: 'patch',
    title: 'patches of a value of 900 KB',
    everyMs: 250,
    async prepare(node) {
      await call(node, 'PUT', 'kv/large', JSON.stringify({ value: { count: 0, people: values(9000) } }));
    },
    async run(node, count) {
      await call(node, 'PATCH', 'kv/large', JSON.stringify({ count }));
    },
  },
  {
    name: 'schema',
    title: 'batches of 1,000 values with a schema',
    everyMs: 500,
    async prepare(node) {
      await call(node, 'PUT', 'schemas/checked:', JSON.stringify({ type: 'array', items: PERSON }));
    },
    run: batchOf('checked:', CHECKED_KEYS, () => values(10)),
  },
  {
    name: 'range-delete',
    title: 'storing and deleting 10,000 keys',
    everyMs: 1000,
    async run(node) {
      await storeBatch(node);
      await call(node, 'POST', 'kv/range/delete', JSON.stringify({ prefix: 'batch:' }));
    },
  },
  {
    name: 'index',
    title: 'index builds over 10,000 keys',
    everyMs: 1000,
    prepare: storeBatch,
    async run(node) {
      await call(node, 'PUT', 'indexes/by-age', JSON.stringify({ prefix: 'batch:', fields: ['age'] }));
      while (!(await call(node, 'GET', 'indexes/by-age')).includes('"state":"ready"')) {
        await new Promise((resolve) => setTimeout(resolve, INDEX_POLL_MS));
      }
      await call(node, 'DELETE', 'indexes/by-age');
    },
  },
];
