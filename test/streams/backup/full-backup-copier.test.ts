import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.js';
import { sleep } from '../../../src/ports/backoff.js';
import { SimNode } from '../../server/node/sim-node.js';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.js';
import { MemoryTarget } from '../../../sim/ports/memory-target.js';
import { SimMachine } from '../../../sim/sim-machine.js';

/** Whether a full backup is marked as complete on a target that refuses its parts. */
async function isCompleteWithoutParts(): Promise<boolean> {
  const machine = SimMachine.first(new Prng(1));
  const target = new MemoryTarget({ fault: (_call, name) => (/^base\/.*\.gz$/.test(name) ? 'fails' : null) });
  const node = await SimNode.start(machine, { backups: { openTarget: () => target, compressor: INLINE_COMPRESSOR } });
  await node.run(node.node.membership.start());
  await node.run(node.put('a', '1'));
  await node.run(node.node.backups!.set({ address: '/backup', settings: {}, keep: '7d', baseEveryMs: 3_600_000 }));
  await node.run(sleep(machine.clock, 4000), 5000);
  return [...target.files.keys()].some((name) => name.endsWith('/whole.json'));
}

test('Rule backups-restore-what-was: a full backup is complete only when its last part is written', async () => {
  assert.equal(await isCompleteWithoutParts(), false);
});
