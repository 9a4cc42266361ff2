import assert from 'node:assert/strict';
import { existsSync, renameSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { afterwards, put, SMALL, temporaryDirectory, until, valueOf } from '../../../integration/data-directory.ts';
import { call, keepAliveAgent } from '../../../integration/http-call.ts';
import { startServer } from '../../../integration/server-process.ts';

test('rule lost-files-stop-writes: a node creates its empty folder of tables again, and takes writes', async (t) => {
  const directory = temporaryDirectory(t);
  const server = await startServer(directory, SMALL);
  afterwards(t, () => server.stop('SIGKILL'));
  rmdirSync(join(directory, 'tables'));
  await until('the folder is back', () => existsSync(join(directory, 'tables')));
  const response = await fetch(`${server.url}/api/v1/kv/a`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: '{"value":1}',
  });
  assert.equal(response.status, 200);
});

// Each value fills a memtable. The first 19 values nearly fill a log segment.
for (const [moved, valuesBefore] of [
  ['', 2],
  ['', 19],
  ['tables', 2],
  ['log', 19],
] as const) {
  const work = valuesBefore === 2 ? 'a flush' : 'a new log segment';
  test(`rule lost-files-stop-writes: a node with ${work} to do waits while "data/${moved}" is moved`, async (t) => {
    const parent = temporaryDirectory(t);
    const [directory, elsewhere] = [join(parent, 'data'), join(parent, 'elsewhere')];
    let server = await startServer(directory, SMALL);
    const agent = keepAliveAgent();
    afterwards(t, () => (agent.destroy(), server.stop('SIGKILL')));
    const write = (key: string): Promise<void> => put(agent, server.httpPort, key, valueOf(key, 1, 900_000));
    const count = async (prefix: string): Promise<number> => {
      const { body } = await call(agent, server.httpPort, 'GET', `/api/v1/kv/range?count=true&prefix=${prefix}`);
      return (JSON.parse(body) as { count: number }).count;
    };
    // Workers count so many keys, and open the tables by their paths.
    const small = Object.fromEntries(Array.from({ length: 10_000 }, (_, i) => [`small${i}`, i]));
    await call(agent, server.httpPort, 'POST', '/api/v1/kv/batch', JSON.stringify(small));
    for (let i = 0; i < valuesBefore; i++) await write(`large${i}`);
    // A node without tables would create their folder again.
    await until('a table is written', async () =>
      /^cairn_flushes_total [1-9]/m.test((await call(agent, server.managementPort, 'GET', '/metrics')).body),
    );

    renameSync(join(directory, moved), elsewhere);
    const writes = Promise.allSettled(['a', 'b', 'c', 'd'].map((name) => write(`large-${name}`)));
    await until('the node has noticed', () => server.lines.some((line) => line.includes('takes no writes')));
    // A read timestamp needs a write to the log.
    if (work === 'a flush') assert.equal(await count('small'), 10_000);
    assert.equal((await call(agent, server.httpPort, 'GET', '/api/v1/kv/small0')).status, 200);
    renameSync(elsewhere, join(directory, moved));
    const acknowledged = (await writes).filter(({ status }) => status === 'fulfilled').length;
    await write('large-last');

    assert.deepEqual(
      server.lines.filter((line) => line.includes('a table is damaged')),
      [],
    );
    await server.stop('SIGKILL');
    server = await startServer(directory, SMALL);
    assert.ok((await count('large')) >= valuesBefore + acknowledged + 1);
  });
}
