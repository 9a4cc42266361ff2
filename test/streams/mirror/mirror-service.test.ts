import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { Command, Done, Outcome, Sender } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { plainPut } from '../../../src/database/commands/put.ts';
import { QueuePool } from '../../../src/ports/queue-pool.ts';
import type { MirrorContext } from '../../../src/streams/mirror/context.ts';
import { MirrorService } from '../../../src/streams/mirror/mirror-service.ts';
import { rightsOf, WITHDRAWALS } from '../../database/access/withdrawals.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';

const PASSED_ON = new CairnError('unavailable', 'the write has reached the routed service');

/** Begins a put on a node that does not know the role of its cluster. After `learnRole`, the cluster is a source. */
function putBeforeRoleIsKnown(sender: Sender): { outcome: Promise<Outcome>; learnRole(): void } {
  let resume = (): void => {};
  const role = {
    state: {},
    isKnown: false,
    isSource: false,
    latest: () => new Promise<void>((resolve) => (resume = resolve)),
  };
  const routed = { write: (_: Command, done: Done) => done(PASSED_ON) };
  const context = { role, routed, clock: new ManualClock(), queuePool: new QueuePool() };
  const service = new MirrorService(context as unknown as MirrorContext);
  const put = { ...plainPut(hashKey(Buffer.from('a'), 1), Buffer.from('1'), null), sender };
  return {
    outcome: new Promise((resolve) => service.write(put, resolve)),
    learnRole() {
      role.isKnown = role.isSource = true;
      resume();
    },
  };
}

test('a write that waits for the role of its cluster is passed on if its client keeps its rights', async () => {
  const { outcome, learnRole } = putBeforeRoleIsKnown(rightsOf(WITHDRAWALS['its role is reduced']!()));
  learnRole();
  assert.equal(await outcome, PASSED_ON);
});

for (const [way, create] of Object.entries(WITHDRAWALS)) {
  test(`Rule rights-have-bounded-staleness: a write that waits for the cluster role is rejected if ${way}`, async () => {
    const withdrawal = create();
    const { outcome, learnRole } = putBeforeRoleIsKnown(rightsOf(withdrawal));
    withdrawal.withdraw();
    learnRole();
    assert.equal(((await outcome) as CairnError).code, withdrawal.code);
  });
}
