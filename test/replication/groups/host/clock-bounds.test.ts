import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { holdsUnlike } from '../../../base/holds-unlike.ts';
import { SimNode } from '../../../server/node/sim-node.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';

test('Rule revisions-only-rise: a value that a read found expired stays so when the power fails and the clock goes back', () =>
  holdsUnlike('cluster-clock-bound-unwritten', async () => {
    const before = await SimNode.start(SimMachine.first(new Prng(1)));
    await before.run(before.put('short', '1', { ttlSeconds: 1 }));
    await before.machine.scheduler.runFor(10_000);
    assert.equal(await before.run(before.get('short')), null);
    // The clock of the next machine begins where that of the first one began.
    const after = await SimNode.start(before.machine.crash(new Prng(2)));
    assert.ok(after.machine.clock.wallMs() < before.machine.clock.wallMs() - 9000);
    assert.equal(await after.run(after.get('short')), null);
    after.machine.powerOff();
  }));
