// Release 0.4.0 has no `after`, no ttl for an increment, and no binary requests about indexes and schemas. Today's client
// must get the right result or an error. A skipped ttl would leave a counter that never expires.
import assert from 'node:assert/strict';
import { TODAY } from './builds.js';
import type { Nodes } from './nodes.js';

const prefix = 'web:';
const TOO_OLD = { code: 'not_implemented' };

/** The cluster has the version of the release. Its first node runs the release, or with `isMixed` today's build. */
export async function checkWebCallsBeforeUpgrade(nodes: Nodes, isMixed: boolean): Promise<void> {
  const client = nodes.client(TODAY, nodes.token, nodes.endpoints.slice(0, 1));
  const keys = ['1', '2', '3', '4'].map((name) => prefix + name);
  for (const key of keys) assert.equal(await client.increment(key, { path: 'n', ttlSeconds: 3600 }), 1);
  assert.ok((await client.getMany(keys)).every((entry) => entry?.expiresAt));
  await assert.rejects(client.txn({ success: [{ increment: `${prefix}5`, ttlSeconds: 3600 }] }), TOO_OLD);
  await client.transaction((tx) => tx.increment(keys[0]!, { path: 'n' }));
  assert.equal((await client.count({ prefix, filter: { n: 1 } })).count, 3);
  const { cursor } = await client.rangePage({ prefix, limit: 3 });
  assert.deepEqual(
    (await client.rangePage({ prefix, after: cursor })).items.map(({ key }) => key),
    keys.slice(3),
  );
  if (isMixed) {
    const first = await client.queryPage({ prefix, limit: 3 });
    assert.deepEqual(
      (await client.queryPage({ prefix, after: first.cursor })).items.map(({ key }) => key),
      keys.slice(3),
    );
    await client.listIndexes();
  } else {
    await assert.rejects(client.queryPage({ prefix }), TOO_OLD);
    await assert.rejects(client.listIndexes(), TOO_OLD);
    await assert.rejects(client.setSchema(prefix, true), TOO_OLD);
  }
  await client.deleteRange({ prefix });
}
