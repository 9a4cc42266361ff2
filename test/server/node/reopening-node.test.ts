import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { RequestGate } from '../../../src/server/api/request-gate.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { ReopeningNode, type ReopeningHooks } from '../../../src/server/node/reopening-node.ts';

/** `whileOpening` gets the number of each node, from 1. */
async function start(whileOpening: (number: number, hooks: ReopeningHooks) => void = () => {}) {
  const clock = new NodeClock();
  const gate = new RequestGate(clock);
  const events: string[] = [];
  const hooks: ReopeningHooks[] = [];
  const open = async (given: ReopeningHooks): Promise<Node> => {
    const number = hooks.push(given);
    whileOpening(number, given);
    events.push(`open ${number}`);
    return {
      identity: { partitions: number },
      service: { readiness: () => ({ ready: true }) },
      localService: { keepReady() {} },
      membership: { start: async () => {} },
      close: async () => void events.push(`close ${number}`),
    } as unknown as Node;
  };
  const onFatal = ({ message }: Error): void => void events.push(message);
  const node = await ReopeningNode.open({ open, gate, clock, logger: SILENT_LOGGER, onReopened() {}, onFatal });
  const serve = (): void =>
    node.serve({ prepare: (next) => () => events.push(`serve ${next.identity.partitions}, held: ${gate.isHolding}`) });
  return { node, gate, events, hooks, serve };
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('a node that wants to reopen while it opens is replaced before any port serves it', async () => {
  const { events, gate } = await start((number, hooks) => {
    if (number > 1) return;
    hooks.holdRequests();
    hooks.onReopen();
  });
  assert.deepEqual([events, gate.isHolding], [['open 1', 'close 1', 'open 2'], false]);
});

test('a reopening waits for the ports, and ends the hold of the closed node, whose later calls have no effect', async () => {
  const { events, gate, hooks, serve } = await start();
  hooks[0]!.holdRequests();
  hooks[0]!.onReopen();
  await settled();
  assert.deepEqual(events, ['open 1']);
  serve();
  await settled();
  hooks[0]!.holdRequests();
  hooks[0]!.onReopen();
  await settled();
  assert.deepEqual([events, gate.isHolding], [['open 1', 'close 1', 'open 2', 'serve 2, held: true'], false]);
});

test('requests wait for both of two reopenings in a row', async () => {
  const { node, events, gate, serve } = await start((number, hooks) => number === 2 && hooks.onReopen());
  serve();
  void node.reopen();
  await new Promise<void>((resolve) => gate.wait(0, resolve));
  assert.deepEqual(events.slice(-3), ['close 2', 'open 3', 'serve 3, held: true']);
});

test('a failed reopening is fatal, and leaves no node to close', async () => {
  const { node, events, serve } = await start((number) => assert.ok(number === 1, 'the disk has failed'));
  serve();
  await node.reopen();
  assert.equal(await node.settle(), false);
  await node.close();
  assert.deepEqual(events, ['open 1', 'close 1', 'the disk has failed']);
});

test('a process that stops releases its hold, and neither holds nor reopens again', async () => {
  const { node, events, gate, hooks, serve } = await start();
  serve();
  hooks[0]!.holdRequests();
  assert.equal(await node.settle(), true);
  hooks[0]!.holdRequests();
  hooks[0]!.onReopen();
  await settled();
  assert.deepEqual([events, gate.isHolding], [['open 1'], false]);
});
