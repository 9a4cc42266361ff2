import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import type { ReopeningNode } from '../../../src/server/node/reopening-node.ts';
import type { ClientListeners } from '../../../src/server/node/serve-clients.ts';
import { Shutdown } from '../../../src/server/node/shutdown.ts';

const NOTICE_MS = 5000;
const LEAVING_EPOCH = 7;

const mapWith = (epoch: number, state: string) => ({ epoch, nodes: [{ nodeId: 'n1', state }] });

function stage() {
  const { clock, scheduler } = SimMachine.first(new Prng(1));
  const membership = { isRemoved: false, map: mapWith(LEAVING_EPOCH, 'leaving') };
  const ports = { isRetired: false, isClosed: false };
  const fatalErrors: string[] = [];
  const current = {
    membership,
    identity: { nodeId: 'n1' },
    host: { leadership: { handOver: async () => {} } },
    localService: { drain() {} },
  };
  const drain = async (): Promise<void> => void (ports.isClosed = true);
  const retire = (isRetired: boolean): void => void (ports.isRetired = isRetired);
  const shutdown = new Shutdown({
    node: { current, settle: async () => true } as unknown as ReopeningNode,
    clients: { drain, drainData: drain, retire } as unknown as ClientListeners,
    clock,
    shutdownNoticeMs: NOTICE_MS,
    shutdownTimeoutMs: 1000,
    onFatal: ({ message }) => void fatalErrors.push(message),
  });
  return { shutdown, scheduler, membership, ports, fatalErrors };
}

for (const isRemoved of [false, true]) {
  test(`${isRemoved ? 'a removed node skips' : 'a member serves during'} its shutdown notice`, async () => {
    const { shutdown, scheduler, membership, ports } = stage();
    membership.isRemoved = isRemoved;
    const stopping = shutdown.stop();
    await scheduler.runFor(isRemoved ? 1 : NOTICE_MS - 1);
    assert.deepEqual(ports, { isRetired: true, isClosed: isRemoved });
    await scheduler.run(stopping);
    assert.ok(ports.isClosed);
  });
}

test('an undrain after the ports have closed ends the process, and says to start the node again', async () => {
  const { shutdown, scheduler, membership, ports, fatalErrors } = stage();
  assert.equal(shutdown.prepareRemoval(LEAVING_EPOCH), false);
  await scheduler.runFor(2 * NOTICE_MS);
  assert.ok(ports.isClosed && shutdown.prepareRemoval(LEAVING_EPOCH));
  membership.map = mapWith(LEAVING_EPOCH + 1, 'active');
  await scheduler.runFor(NOTICE_MS);
  assert.equal(fatalErrors.length, 1);
  assert.match(fatalErrors[0]!, /cancelled after its ports had closed; start the node again/);
});

test('an outdated map, an unrelated change and the end of the removal do not count as an undrain', async () => {
  const { shutdown, scheduler, membership, ports, fatalErrors } = stage();
  shutdown.prepareRemoval(LEAVING_EPOCH);
  const withoutNode = { epoch: LEAVING_EPOCH + 2, nodes: [] };
  for (const map of [mapWith(LEAVING_EPOCH - 1, 'active'), mapWith(LEAVING_EPOCH + 1, 'leaving'), withoutNode]) {
    membership.map = map;
    await scheduler.runFor(2 * NOTICE_MS);
    assert.ok(ports.isClosed);
    assert.deepEqual(fatalErrors, []);
  }
});
