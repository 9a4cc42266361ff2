import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { runCli } from '../../run-cli.ts';

test('a node is told to lead a partition through any management port, and a refusal is shown', async (t) => {
  const asked: string[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      asked.push(`${request.method} ${request.url} ${body}`);
      const isRefused = body.includes('n9');
      response.writeHead(isRefused ? 409 : 200, { 'content-type': 'application/json', connection: 'close' });
      response.end(JSON.stringify(isRefused ? { detail: 'n9 has no vote' } : { partition: 17, leader: 'n2' }));
    });
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const management = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const lead = (node: string, ...flags: readonly string[]): ReturnType<typeof runCli> =>
    runCli(['node', 'lead', node, '17', '--management', management, ...flags]);
  assert.match((await lead('n2')).out, /^PARTITION +LEADER\n17 +n2\n$/);
  assert.equal((await lead('n2', '-o', 'json')).out, '{"partition":17,"leader":"n2"}\n');
  const refused = await lead('n9');
  assert.deepEqual([refused.code, refused.out], [2, '']);
  assert.match(refused.err, /n9 has no vote/);
  assert.equal(asked[0], 'POST /api/v1/cluster/partitions/17/leader {"node":"n2"}');
});
