import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LockHeldError, LockLostError } from '../../../src/client/errors.ts';
import type { HeldLock } from '../../../src/client/results.ts';
import { LockWorld, NO_FAULTS, type Program } from './lock-world.ts';

const SEEDS = 8;
const TTL = { ttlSeconds: 10 };

async function rejection(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => assert.fail('expected a rejection'),
    (error: unknown) => error,
  );
}

/** Takes the lock and keeps it. */
function hold(program: Program, options: object = TTL): Promise<HeldLock> {
  return new Promise((resolve, reject) => {
    program.locks
      .run('job', options, (lock) => {
        resolve(lock);
        return new Promise<void>((end) => lock.signal.addEventListener('abort', () => end()));
      })
      .catch(reject);
  });
}

test('waiters get the lock in their order, and the end of one wakes only the next', async () => {
  const world = new LockWorld(1);
  const served: number[] = [];
  const tokens: number[] = [];
  const waiters: Promise<void>[] = [];
  const count = 100;
  for (let i = 0; i < count; i++) {
    const program = world.program();
    waiters.push(
      program.locks.run('job', { ttlSeconds: 1000 }, async ({ token }) => {
        served.push(i);
        tokens.push(token);
        await program.sleep(2000);
      }),
    );
    await world.scheduler.runFor(15);
  }
  await world.run(Promise.all(waiters));
  assert.deepEqual(
    served,
    Array.from({ length: count }, (_, i) => i),
  );
  assert.deepEqual(
    tokens,
    tokens.toSorted((a, b) => a - b),
  );
  assert.equal(world.keys.size, 0);
  assert.ok(world.requests < 20 * count, `${world.requests} requests for ${count} waiters`);
});

test('a client with many waiters watches only for the first of them', async () => {
  const world = new LockWorld(2);
  const program = world.program();
  const served: number[] = [];
  const all = Array.from({ length: 50 }, (_, i) => program.locks.run('job', TTL, () => served.push(i)));
  await world.run(Promise.all(all));
  assert.equal(served.length, 50);
  assert.ok(world.requests < 8 * 50, String(world.requests));
});

test('a dead holder loses the lock after the ttl, and one that was only stopped learns it when it wakes', async () => {
  for (const end of ['dies', 'pauses']) {
    const world = new LockWorld(3);
    const [first, second] = [world.program(), world.program()];
    const { signal, token } = await world.run(hold(first));
    const next = hold(second);
    await world.scheduler.runFor(1000);
    if (end === 'dies') first.die();
    else first.pause(30_000);
    const beginMs = world.scheduler.nowMs;
    const lock = await world.run(next);
    const tookMs = world.scheduler.nowMs - beginMs;
    assert.ok(tookMs > 6000 && tookMs < 10_100, `${end}: ${tookMs} ms`);
    assert.ok(lock.token > token);
    assert.equal(world.txn({ compare: [{ key: lock.key, revision: token }] }).succeeded, false);
    await world.scheduler.runFor(30_000);
    assert.equal(signal.aborted, end === 'pauses');
    if (end === 'pauses') assert.ok(signal.reason instanceof LockLostError);
    assert.equal(lock.signal.aborted, false);
  }
});

test('a program that was stopped until its lock had gone does not begin to work', async () => {
  const world = new LockWorld(9);
  const first = world.program();
  let hasBegun = false;
  void hold(first).then(() => (hasBegun = true));
  await world.scheduler.runUntil(() => world.keys.has('lock:{job}'));
  first.pause(60_000);
  const { signal } = await world.run(hold(world.program()));
  await world.scheduler.runFor(60_000);
  assert.deepEqual([hasBegun, signal.aborted], [false, false]);
});

test('a holder that reaches no node gives up before another one can take the lock', async () => {
  const world = new LockWorld(4);
  const program = world.program();
  const { signal } = await world.run(hold(program));
  program.faults = { ...NO_FAULTS, lostShare: 1 };
  const beginMs = world.scheduler.nowMs;
  await world.scheduler.runUntil(() => signal.aborted);
  const tookMs = world.scheduler.nowMs - beginMs;
  assert.ok(tookMs > 4000 && tookMs <= 8000, `${tookMs} ms`);
  assert.match(String(signal.reason), /"job" was lost: it could not be renewed in time: lost/);
});

test('a wrong clock of the nodes, under which every key expires at once, does not take the lock away', async () => {
  const world = new LockWorld(5);
  const { signal } = await world.run(hold(world.program()));
  let isTaken = false;
  void hold(world.program()).then(() => (isTaken = true));
  for (let i = 0; i < 50; i++) {
    await world.scheduler.runFor(700);
    world.jumpClock(3_600_000);
  }
  assert.deepEqual([signal.aborted, isTaken], [false, false]);
});

test('who deletes the key of a lock takes it away, and the next one gets it', async () => {
  const world = new LockWorld(10);
  const { signal, key } = await world.run(hold(world.program()));
  const next = hold(world.program());
  await world.scheduler.runFor(100);
  world.txn({ success: [{ delete: key }] });
  await world.run(next);
  assert.ok(await world.scheduler.runUntil(() => signal.aborted, 4000));
  assert.match(String(signal.reason), /somebody else has taken it/);
});

test('without waiting a held lock is an error that names the holder; a dead one loses it all the same', async () => {
  const world = new LockWorld(6);
  const first = world.program();
  await world.run(hold(first, { ...TTL, holder: 'ann' }));
  const error = await world.run(rejection(hold(world.program(), { waitSeconds: 0 })));
  assert.ok(error instanceof LockHeldError);
  assert.equal(error.holder, 'ann');
  assert.equal(world.keys.size, 2, 'it has left nothing in the queue');
  first.die();
  await world.scheduler.runFor(60_000);
  await world.run(hold(world.program(), { waitSeconds: 0 }));
});

test('who gives up waiting leaves the queue, and the others go on', async () => {
  const world = new LockWorld(7);
  const first = new AbortController();
  await world.run(hold(world.program(), { ...TTL, signal: first.signal }));
  const given = new AbortController();
  const told: (string | null)[] = [];
  const second = rejection(
    hold(world.program(), { ...TTL, signal: given.signal, onWait: (holder: string | null) => told.push(holder) }),
  );
  await world.scheduler.runFor(100);
  const third = hold(world.program());
  const fourth = rejection(hold(world.program(), { waitSeconds: 3 }));
  await world.scheduler.runFor(100);
  assert.equal(world.keys.size, 5);
  given.abort(new Error('no more'));
  assert.match(String(await world.run(second)), /no more/);
  assert.match(String(told), /^process \d+ on /);
  assert.ok((await world.run(fourth)) instanceof LockHeldError);
  await world.scheduler.runFor(100);
  assert.equal(world.keys.size, 3);
  // The function of the first one ends with its signal.
  first.abort();
  await world.run(third);
  assert.equal(world.keys.size, 2);
});

test('who gives up waiting has left the queue when it learns that, so its client may close at once', async () => {
  for (let waitMs = 1; waitMs < 30; waitMs++) {
    const world = new LockWorld(100 + waitMs);
    await world.run(hold(world.program()));
    const program = world.program();
    const failure = await world.run(rejection(hold(program, { ttlSeconds: 10, waitSeconds: waitMs / 1000 })));
    program.die();
    assert.ok(failure instanceof LockHeldError);
    const queue = [...world.keys.keys()].filter((key) => key.startsWith('lock-queue:'));
    assert.deepEqual(queue, [], `${waitMs} ms`);
  }
});

test('who gives up waiting leaves no timer behind, so its process can end', async () => {
  for (let afterMs = 1; afterMs < 30; afterMs++) {
    const world = new LockWorld(200 + afterMs);
    await world.run(hold(world.program()));
    void hold(world.program());
    await world.scheduler.runFor(100);
    const program = world.program();
    const setTimer = program.clock.setTimer.bind(program.clock);
    let longTimers = 0;
    program.clock.setTimer = (delayMs, callback) => {
      const timer = setTimer(delayMs, callback);
      if (delayMs < 3_600_000) return timer;
      longTimers++;
      return {
        cancel: () => {
          longTimers--;
          timer.cancel();
        },
      };
    };
    const ending = new AbortController();
    const failure = rejection(hold(program, { waitSeconds: 3600, signal: ending.signal }));
    await world.scheduler.runFor(afterMs);
    ending.abort(new Error('enough'));
    await world.run(failure);
    await world.scheduler.runFor(100);
    assert.equal(longTimers, 0, `${afterMs} ms`);
  }
});

test('an election has one leader after the other, and everybody can read who it is', async () => {
  const world = new LockWorld(8);
  const [ann, bob, reader] = [world.program(), world.program(), world.program()];
  const seen: unknown[] = [];
  void (async () => {
    for await (const leader of reader.locks.leaders('job', {})) seen.push(leader?.value);
  })();
  await world.scheduler.runFor(100);
  const anns = ann.locks.elect('job', 'ann', TTL);
  const term = await world.run(anns.next());
  assert.deepEqual(await world.run(reader.locks.leader('job', {})), { value: 'ann', token: term.value!.token });
  const bobs = bob.locks.elect('job', 'bob', TTL);
  const next = bobs.next();
  await world.scheduler.runFor(100);
  await world.run(anns.return());
  await world.run(next);
  await world.scheduler.runFor(100);
  bob.die();
  await world.scheduler.runFor(60_000);
  assert.equal(await world.run(reader.locks.leader('job', {})), null);
  assert.deepEqual(seen, [undefined, 'ann', undefined, 'bob', undefined]);
});

/** Programs that want the lock again and again while everything goes wrong. */
async function storm(seed: number): Promise<void> {
  const world = new LockWorld(seed);
  const { prng, scheduler } = world;
  const holders = new Map<Program, HeldLock>();
  let served = 0;
  let lastToken = 0;
  let isCalm = false;
  const live = async (program: Program): Promise<void> => {
    while (!isCalm || served < 100) {
      const gaveUp = new AbortController();
      if (!isCalm && prng.chance(0.2)) void program.sleep(prng.unit() * 20_000).then(() => gaveUp.abort());
      const work = async (lock: HeldLock): Promise<void> => {
        served++;
        for (const [other, { signal }] of holders) {
          assert.ok(!other.isUp || signal.aborted, `seed ${seed}: two hold the lock at ${scheduler.nowMs} ms`);
        }
        holders.set(program, lock);
        for (let i = prng.below(5); i > 0 && !lock.signal.aborted; i--) {
          await program.sleep(prng.unit() * 3000);
          // What a holder does in the end, it does with its token.
          const { succeeded } = world.txn({ compare: [{ key: lock.key, revision: lock.token }] });
          if (!succeeded) continue;
          assert.ok(lock.token >= lastToken, `seed ${seed}: an old token is valid`);
          lastToken = lock.token;
        }
        holders.delete(program);
      };
      const options = { ttlSeconds: prng.pick([1, 5, 20]), signal: gaveUp.signal };
      await program.locks.run('job', options, work).catch((error: Error) => {
        if (error.name === 'AssertionError') scheduler.fail(error);
      });
      await program.sleep(prng.unit() * 1000);
    }
  };
  const programs = Array.from({ length: 6 }, () => world.program());
  const lives = programs.map((program) => live(program));
  for (let i = 0; i < 60; i++) {
    await scheduler.runFor(prng.unit() * 5000);
    const program = prng.pick(programs);
    if (prng.chance(0.5)) program.pause(prng.unit() * 30_000);
    if (prng.chance(0.2)) world.jumpClock(prng.unit() * 100_000);
    prng.pick(programs).faults = {
      lostShare: prng.pick([0, 0.1, 1]),
      brokenWatches: prng.pick([0, 0.1]),
      longestDelayMs: prng.pick([5, 2000]),
    };
  }
  programs[0]!.die();
  for (const program of programs) program.faults = NO_FAULTS;
  isCalm = true;
  const before = served;
  served = 0;
  await world.run(Promise.all(lives.slice(1)));
  assert.ok(before > 0);
}

test('under pauses, lost answers and wrong clocks at most one holds the lock, and it is never stuck', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await storm(seed);
});
