import assert from 'node:assert/strict';
import test from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Prng } from '../../sim/prng.ts';
import { MemoryBudget, STALLED_AFTER_MS, type MemoryShare } from '../../src/ports/memory-budget.ts';
import { withResponseMemory } from '../../src/ports/response-memory.ts';
import { ManualClock } from '../server/api/binary/harness.ts';

const MIB = 1 << 20;
const WAIT = { maxWaitMs: 60_000 };

/** One response fills the budget, and another response has the overdraft. */
function exhausted(): { clock: ManualClock; budget: MemoryBudget; inside: MemoryShare; beyond: MemoryShare } {
  const clock = new ManualClock();
  const budget = new MemoryBudget(8 * MIB, clock);
  const [inside, beyond] = [budget.share('response'), budget.share('response')];
  assert.ok(inside.tryGrow(7 * MIB) && beyond.tryGrow(100 * MIB));
  return { clock, budget, inside, beyond };
}

test('Rule memory-is-budgeted: work that grows in steps and stages always ends, and stays within the bound', async () => {
  const prng = new Prng(1);
  const budget = new MemoryBudget(8 * MIB, new ManualClock());
  const work = async (): Promise<void> => {
    const shares = [budget.share('request'), budget.share('response'), budget.share('peer')];
    for (const share of shares) {
      for (let step = 0; step < 4; step++) {
        await share.grow(share.bytes + prng.pick([1000, 60_000, MIB, 3 * MIB]), WAIT);
        assert.ok(budget.usedBytes - budget.overdraftBytes <= 8 * MIB);
        assert.ok(budget.overdraftBytes <= shares.length * 12 * MIB);
      }
    }
    for (const share of shares) share.release();
  };
  await Promise.all(Array.from({ length: 200 }, work));
  assert.equal(budget.usedBytes, 0);
});

test('with the budget of a node with 2 GiB, a burst of 2,600 requests of 100 KB is served', async () => {
  const budget = new MemoryBudget(128 * MIB, new ManualClock());
  const serve = async (): Promise<void> => {
    const share = budget.share('request');
    await share.grow(100_000, { ...WAIT, bytes: 100_000 });
    share.release();
  };
  await Promise.all(Array.from({ length: 2600 }, serve));
  assert.ok(budget.queues.request.outcomes.admitted > 1000);
});

test('the budget reports each growth of a large share, so that garbage can be collected within a turn', () => {
  const budget = new MemoryBudget(8 * MIB, new ManualClock());
  const growths: number[] = [];
  budget.onLargeGrowth = (bytes) => growths.push(bytes);
  const share = budget.share('response');
  for (const bytes of [1000, MIB, 20 * MIB]) share.tryGrow(bytes);
  for (const bytes of [2 * MIB, 3 * MIB, 0]) share.resize(bytes);
  assert.deepEqual(growths, [MIB - 1000, 19 * MIB, MIB]);
});

test('a process near its memory limit admits and queues fewer request bodies, until it has room again', () => {
  const budget = new MemoryBudget(32 * MIB, new ManualClock());
  function burst(): [admitted: number, queued: number] {
    const shares = Array.from({ length: 100 }, () => budget.share('request'));
    const refused = shares.filter((share) => !share.tryGrow(MIB));
    for (const share of refused) share.grow(MIB, { ...WAIT, bytes: MIB })!.catch(() => undefined);
    const queued = budget.queues.request.length;
    for (const share of shares.reverse()) share.release();
    return [shares.length - refused.length, queued];
  }
  const bursts = [300, 192, 48, 0, 300].map((headroomMb) => {
    budget.setHeadroom(headroomMb * MIB);
    return burst();
  });
  assert.deepEqual(bursts, [
    [29, 55],
    [29, 41],
    [13, 13],
    [9, 13],
    [29, 55],
  ]);
});

test('a process near its limit holds fewer large responses and lists of changes, but as many small ones', () => {
  const granted = (stage: 'response' | 'changes', headroomMb: number, bytes: number): number => {
    const budget = new MemoryBudget(16 * MIB, new ManualClock());
    budget.setHeadroom(headroomMb * MIB);
    return Array.from({ length: 200 }, () => budget.share(stage)).filter((share) => share.tryGrow(bytes)).length;
  };
  for (const stage of ['response', 'changes'] as const) {
    // One of the shares has the overdraft.
    assert.deepEqual(
      [100, 32, 0].map((headroomMb) => granted(stage, headroomMb, 2 * MIB)),
      [8, 5, 3],
    );
    assert.equal(granted(stage, 0, 64 << 10), 200);
  }
});

test('small shares pass while large shares wait', () => {
  const { budget, inside } = exhausted();
  inside.resize(20 * MIB);
  assert.equal(budget.share('response').tryGrow(MIB), false);
  assert.equal(budget.share('response').tryGrow(1000), true);
});

test('a wait ends with its timeout, or when its share is released', async () => {
  const { clock, budget } = exhausted();
  const share = budget.share('response');
  const late = share.grow(MIB, WAIT)!;
  clock.advance(WAIT.maxWaitMs);
  await assert.rejects(late, { code: 'overloaded' });
  const cancelled = share.grow(MIB, WAIT)!;
  share.release();
  await assert.rejects(cancelled, { code: 'unavailable' });
  assert.equal(budget.usedBytes, 107 * MIB);
});

test('a client is evicted only if it stalls while other work waits', async () => {
  const { clock, budget, inside, beyond } = exhausted();
  const evicted: string[] = [];
  inside.awaitClient(() => evicted.push('reading'));
  beyond.awaitClient(() => evicted.push('trickling'));
  clock.advance(10 * STALLED_AFTER_MS);
  assert.equal(evicted.length, 0);
  inside.progressed(MIB);
  beyond.progressed(1000);
  const waiting = budget.share('response').grow(MIB, WAIT);
  clock.advance(0.75 * STALLED_AFTER_MS);
  await waiting;
  assert.deepEqual(evicted, ['trickling']);
});

test('a client that empties the send queue of its socket is not evicted, although no write completes', () => {
  const isEvicted = (bytesPerSecond: number): boolean => {
    const { clock, budget, inside } = exhausted();
    let queuedBytes = 100 * MIB;
    inside.socket = { sendQueueBytes: () => queuedBytes };
    inside.awaitClient(() => undefined);
    clock.advance(5 * STALLED_AFTER_MS);
    inside.resize(16 * MIB);
    for (let elapsedMs = 0; elapsedMs < 3 * STALLED_AFTER_MS; elapsedMs += 50) {
      queuedBytes -= bytesPerSecond / 20;
      clock.advance(50, 2);
    }
    return budget.evictions > 0;
  };
  assert.deepEqual([1.05 * MIB, 0.8 * MIB, 0].map(isEvicted), [false, true, true]);
});

test('a client is not evicted before the first sample of its send queue', () => {
  const { clock, budget, inside } = exhausted();
  let queuedBytes: number | null = null;
  inside.socket = { sendQueueBytes: () => queuedBytes };
  inside.awaitClient(() => undefined);
  inside.resize(16 * MIB);
  clock.advance(2 * STALLED_AFTER_MS, 2);
  assert.equal(budget.evictions, 0);
  queuedBytes = MIB;
  clock.advance(2 * STALLED_AFTER_MS, 2);
  assert.equal(budget.evictions, 1);
});

test('a long pause of the node evicts no client', () => {
  const { clock, budget, inside } = exhausted();
  inside.awaitClient(() => undefined);
  inside.resize(2 * budget.maxBytes);
  clock.advance(5 * STALLED_AFTER_MS, 5 * STALLED_AFTER_MS);
  assert.equal(budget.evictions, 0);
  clock.advance(STALLED_AFTER_MS);
  assert.equal(budget.evictions, 1);
});

test('a client is evicted for its own slowness, but not for the long loop turns of the node', () => {
  const isEvicted = (turnMs: number, bytesPerSecond: number): boolean => {
    const { clock, budget, inside } = exhausted();
    inside.awaitClient(() => undefined);
    inside.resize(32 * MIB);
    for (let elapsedMs = 0; elapsedMs < 3 * STALLED_AFTER_MS; elapsedMs += turnMs) {
      inside.progressed((bytesPerSecond * turnMs) / 1000);
      clock.advance(turnMs, turnMs);
    }
    return budget.evictions > 0;
  };
  for (const turnMs of [20, 50, 125, 300, 1000]) assert.equal(isEvicted(turnMs, (32_000 * 1000) / turnMs), false);
  assert.equal(isEvicted(3, 640 << 10), true);
  assert.equal(isEvicted(100, 64 << 10), true);
  assert.equal(isEvicted(1000, 0), true);
});

test('a paused download stays while stalled clients hold little of the budget', async () => {
  const { clock, budget, inside } = exhausted();
  const download = budget.share('response');
  inside.resize(6.75 * MIB);
  download.resize(MIB / 4);
  download.awaitClient(() => {});
  const waiting = budget.share('response').grow(MIB, WAIT);
  clock.advance(10 * STALLED_AFTER_MS);
  assert.equal(budget.evictions, 0);
  inside.awaitClient(() => {});
  clock.advance(2 * STALLED_AFTER_MS);
  await waiting;
});

test('a transport that absorbs a share keeps its overdraft', () => {
  const { budget, beyond } = exhausted();
  const transport = budget.share('response');
  transport.absorb(beyond);
  beyond.release();
  assert.equal(budget.share('response').tryGrow(MIB), false);
  transport.release();
  assert.equal(budget.share('response').tryGrow(MIB), true);
});

test('a read without room holds nothing while it waits, and then runs again', async () => {
  const { budget, inside } = exhausted();
  let attempts = 0;
  const read = withResponseMemory({ isOpen: true, newShare: () => budget.share('response') }, 0, async (memory) => {
    attempts++;
    memory.add(MIB);
  });
  await nextTurn();
  assert.deepEqual([attempts, budget.usedBytes], [1, 107 * MIB]);
  inside.release();
  await read;
  assert.deepEqual([attempts, budget.usedBytes], [2, 100 * MIB]);
});
