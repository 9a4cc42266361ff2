// An earlier node ranks a string by its first 256 bytes. Each node here stores other partitions, so one page has ranks
// from both builds.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { TODAY, type Build } from './builds.ts';
import { nodesOf } from './nodes.ts';

const KEYS = Array.from({ length: 40 }, (_, i) => `page:${10 + i}`);
const STEM = 'x'.repeat(256);
const QUERY = { prefix: 'page:', sort: ['url'], limit: 7, keysOnly: true };

interface Page {
  readonly items: readonly { readonly key: string }[];
  readonly cursor?: string;
}

export async function pageByLongStrings(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, ['n1', 'n2']);
  nodes.flags = ['--replication-factor', '1'];
  await Promise.all([nodes.start(old, ['n1']), nodes.start(TODAY, ['n2'])]);
  await nodes.client(old).batch(KEYS.map((put, i) => ({ put, value: { url: `${STEM}${99 - i}` } })));
  const keysAt = async (...names: string[]): Promise<string[]> => {
    const keys: string[] = [];
    for (let turn = 0, cursor: string | undefined; turn === 0 || cursor !== undefined; turn++) {
      const node = names[turn % names.length]!;
      const page: Page = await nodes.ask('http', 'POST', '/query', { body: { ...QUERY, cursor }, node });
      keys.push(...page.items.map(({ key }) => key));
      cursor = page.cursor;
    }
    return keys;
  };

  assert.deepEqual(await keysAt('n2'), KEYS);
  assert.deepEqual(await keysAt('n1', 'n2'), KEYS);

  await nodes.stop('SIGTERM', ['n1']);
  await nodes.start(TODAY, ['n1']);
  const { code, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
  assert.equal(code, 0, err);
  assert.deepEqual(await keysAt('n1', 'n2'), KEYS.toReversed());
}
