import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { plainPut } from '../../../src/database/commands/put.ts';
import { SessionOrder, type QueuedWrite } from '../../../src/database/writes/session-order.ts';
import { QueuePool } from '../../../src/ports/queue-pool.ts';

const MAX_FORWARDED_WAIT_MS = 60_000;

/** The writes of one session to one key. The first write has the turn. */
class Chain {
  readonly machine = SimMachine.first(new Prng(1));
  readonly quota = new QueuePool().quota('writes', 1000);
  readonly events: string[] = [];
  readonly order: SessionOrder;
  readonly first: QueuedWrite;
  /** How long the evaluation of a write takes. */
  evaluationMs = 0;
  #spentMs = 0;

  constructor() {
    const { clock } = this.machine;
    const busyClock = { monotonicMs: () => clock.monotonicMs() + this.#spentMs, defer: clock.defer.bind(clock) };
    this.order = new SessionOrder(busyClock, this.quota, MAX_FORWARDED_WAIT_MS);
    this.first = this.#writeOf('first');
    this.order.enqueue(this.first, () => undefined);
  }

  /** Adds a write that ends its turn at once. Without a caller, it counts as forwarded. */
  add(name: string, caller?: { isOpen: boolean }): QueuedWrite {
    const write = this.#writeOf(name, caller);
    const refusal = this.order.enqueue(write, () => {
      this.events.push(name);
      this.#spentMs += this.evaluationMs;
      this.order.endTurn(write, write.blockedSinceMs === null ? 'ended' : 'timed-out');
    });
    assert.equal(refusal, null);
    return write;
  }

  #writeOf(name: string, caller?: { isOpen: boolean }): QueuedWrite {
    const retry = { by: 'session', client: 'client', slot: 0, sequence: 1, isRepeated: false } as const;
    const work = { ...plainPut(hashKey(Buffer.from('key'), 1), Buffer.from('1'), retry), caller };
    const done: QueuedWrite['done'] = (outcome) =>
      void this.events.push(`${name} ${outcome instanceof CairnError ? outcome.code : 'ok'}`);
    return { work, done, turn: null, blockedSinceMs: null };
  }
}

test('the successors of a write begin in the step in which its turn ends, before a transaction can lock the key', () => {
  const chain = new Chain();
  const names = Array.from({ length: 1000 }, (_, i) => String(i));
  for (const name of names) chain.add(name);
  chain.order.endTurn(chain.first, 'ended');
  assert.deepEqual([chain.events, chain.quota.length], [names, 0]);
});

test('a long chain yields to the event loop, and keeps later writes behind it', async () => {
  const chain = new Chain();
  chain.evaluationMs = 3;
  for (const name of ['a', 'b', 'c']) chain.add(name);
  chain.order.endTurn(chain.first, 'ended');
  chain.add('d');
  assert.deepEqual(chain.events, ['a', 'b']);
  await chain.machine.scheduler.runFor(1);
  assert.deepEqual(chain.events, ['a', 'b', 'c', 'd']);
});

test('a write waits for its turn as long as its caller does, and a forwarded write for a limited time', async () => {
  const chain = new Chain();
  chain.add('patient', { isOpen: true });
  chain.add('abandoned', { isOpen: false });
  chain.add('old');
  await chain.machine.scheduler.runFor(MAX_FORWARDED_WAIT_MS + 1);
  chain.add('recent');
  chain.order.endTurn(chain.first, 'ended');
  assert.deepEqual(chain.events, ['patient', 'abandoned unavailable', 'old unavailable', 'recent']);
});

test('the time behind a write that gives up on a lock counts as a wait for that lock', async () => {
  for (const end of ['timed-out', 'ended'] as const) {
    const chain = new Chain();
    const early = chain.add('early');
    await chain.machine.scheduler.runFor(2000);
    const late = chain.add('late');
    chain.first.blockedSinceMs = 1000;
    chain.order.endTurn(chain.first, end);
    assert.deepEqual([early.blockedSinceMs, late.blockedSinceMs], end === 'timed-out' ? [1000, 2000] : [null, null]);
  }
});
