import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';

/** Restarts a node whose tables are damaged. Resolves with whether it wants to know who sends a request. */
async function wantsTokens(hasUsers = true): Promise<boolean> {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  await node.run(node.node.membership.start());
  const { access } = node.node;
  const root = { name: 'root', password: 'hash', isReset: false, key: access.newKey() };
  if (hasUsers) await node.run(access.change('', { what: 'administrator', ...root }));
  await node.run(node.node.engine.compact());
  const next = machine.next(new Prng(2), 'exit');
  for (const path of next.disk.paths()) if (path.endsWith('.sst')) next.disk.flipBit(path, 20, 1);
  const again = await SimNode.start(next);
  assert.equal(again.node.access.known.hasUsers, false, 'the users can not be read');
  return again.node.access.known.isRequired;
}

test('a node that can not read its users lets nobody in, but goes on if there were none', async () => {
  assert.equal(await wantsTokens(), true);
  assert.equal(await wantsTokens(false), false);
});
