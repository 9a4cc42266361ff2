// A timer of the client keeps its process alive, so none may outlast `close`.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { errorResponse, ScriptedCluster } from './scripted-cluster.ts';

const NODES = ['n1', 'n2', 'n3'];

/** Runs `before`, closes the client, and counts the timers that fire afterwards. */
async function timersAfterClose(t: TestContext, before: (cluster: ScriptedCluster) => Promise<void>): Promise<number> {
  const cluster = new ScriptedCluster();
  let fired = 0;
  const setTimer = cluster.clock.setTimer.bind(cluster.clock);
  t.mock.method(cluster.clock, 'setTimer', (delayMs: number, callback: () => void) =>
    setTimer(delayMs, () => (fired++, callback())),
  );
  await cluster.warmUp();
  await before(cluster);
  await cluster.scheduler.run(cluster.client.close());
  await cluster.scheduler.runFor(1);
  fired = 0;
  await cluster.scheduler.runFor(60_000);
  return fired;
}

test('a client that closes during an outage leaves no timer', async (t) => {
  const fired = await timersAfterClose(t, async ({ client, scheduler, holding, maps }) => {
    for (const node of NODES) {
      holding.add(node);
      maps.set(node, { leaders: [0] });
    }
    await assert.rejects(scheduler.run(client.get('a')));
  });
  assert.equal(fired, 0);
});

test('a closed client does not go on trying to release a lock', async (t) => {
  const fired = await timersAfterClose(t, async ({ client, scheduler, hanging }) => {
    client.lock('job', {}, ({ signal }) => once(signal, 'abort')).catch(() => undefined);
    await scheduler.runFor(100);
    for (const node of NODES) hanging.add(node);
  });
  assert.equal(fired, 0);
});

test('a closed client does not renew the lock of a function that never returns', async (t) => {
  const fired = await timersAfterClose(t, async ({ client, scheduler }) => {
    void client.lock('job', {}, () => new Promise(() => undefined));
    await scheduler.runFor(100);
  });
  assert.equal(fired, 0);
});

test('a range and a watch that pause before a retry end when the client closes', async (t) => {
  const codes: unknown[] = [];
  const fired = await timersAfterClose(t, async (cluster) => {
    cluster.respond = () => errorResponse('overloaded', { retryAfterMs: 5000 });
    for (const stream of [cluster.client.range({ prefix: '' }), cluster.client.watch({ prefix: '' })])
      stream.next().catch(({ code }: { code: string }) => codes.push(code));
    await cluster.scheduler.runFor(3000);
  });
  assert.deepEqual([fired, codes], [0, ['unavailable', 'unavailable']]);
});

test('a client that closes while it tries to return to its endpoint leaves no timer', async (t) => {
  for (const awayMs of [1000, 6000]) {
    const fired = await timersAfterClose(t, async (cluster) => {
      cluster.hanging.add('n1');
      cluster.disconnect('n1');
      await cluster.scheduler.run(cluster.client.get('a'));
      await cluster.scheduler.runFor(awayMs);
    });
    assert.equal(fired, 0);
  }
});
