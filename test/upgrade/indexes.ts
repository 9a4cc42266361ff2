// Index rows are stored data too. If a later build encoded a value in another way, it would look for
// old rows in the wrong place, and queries would lose keys without an error.
import assert from 'node:assert/strict';
import type { IndexJson } from '../../src/base/query-json.ts';
import type { QueryPageJson } from '../../sim/checkers/queries/request-json.ts';
import type { CairnClient } from '../../src/client/index.ts';
import { until } from '../integration/data-directory.ts';
import type { Nodes } from './nodes.ts';

const INDEXES = { 'by-a': ['a', 'n'], 'by-tags': ['tags[]'] };
const LONG = 'x'.repeat(300);
const SCALARS = [null, false, true, -1e21, -1.5, 0, 1e-7, 7, 2 ** 53, '', 'a\0b', 'Zoë', LONG];
/** The last two are irregular. */
const VALUES = [
  ...SCALARS.map((a, n) => ({ a, n, tags: [a, 'all'] })),
  {},
  { a: { b: 1 } },
  { a: [7, 'Zoë'] },
  { tags: Array.from({ length: 101 }, (_, i) => i) },
];

/** Half of the values get their rows from the build, and half from their own write. */
export async function writeIndexes(nodes: Nodes, client: CairnClient, prefix: string): Promise<void> {
  const write = (name: string): Promise<unknown> =>
    client.batch(
      VALUES.map((value, i) => ({ put: `${prefix}doc:${name}${i}`, value })),
      { atomic: true },
    );
  await write('built');
  for (const [name, fields] of Object.entries(INDEXES)) {
    await nodes.ask('http', 'PUT', `/indexes/${nameOf(prefix, name)}`, { body: { prefix: `${prefix}doc:`, fields } });
  }
  await untilReady(nodes);
  await write('written');
}

export async function checkIndexes(nodes: Nodes, prefix: string): Promise<void> {
  await untilReady(nodes);
  const keys = async (query: object): Promise<string[]> => {
    const body = { ...query, prefix: `${prefix}doc:`, keysOnly: true };
    const page = await nodes.ask<QueryPageJson<{ key: string }>>('http', 'POST', '/query', { body });
    return page.items.map(({ key }) => key);
  };
  const compare = async (name: string, query: object): Promise<void> => {
    const scanned = await keys({ ...query, index: false });
    assert.ok(scanned.length >= 2, JSON.stringify(query));
    assert.deepEqual(await keys({ ...query, index: nameOf(prefix, name) }), scanned, JSON.stringify(query));
  };
  await compare('by-a', { sort: ['a', 'n'] });
  for (const scalar of SCALARS) {
    await Promise.all([
      compare('by-a', { filter: { a: scalar }, sort: ['n'] }),
      compare('by-tags', { filter: { tags: scalar }, sort: ['n'] }),
    ]);
  }
}

function nameOf(prefix: string, name: string): string {
  return `${prefix.replace(':', '-')}${name}`;
}

function untilReady(nodes: Nodes): Promise<void> {
  return until('all indexes are ready', async () => {
    const { items } = await nodes.ask<{ items: IndexJson[] }>('http', 'GET', '/indexes');
    return items.every(({ state }) => state === 'ready');
  });
}
