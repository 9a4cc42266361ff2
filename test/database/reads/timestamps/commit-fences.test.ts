import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { REVISIONS_PER_MS } from '../../../../src/base/times.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { CommitFences } from '../../../../src/database/reads/timestamps/commit-fences.ts';
import { FENCE_ENDED, NO_FIELDS } from '../../../../src/database/reads/timestamps/timestamp-round.ts';
import type { TimestampResponse, TimestampRequest } from '../../../../src/encoding/codec/timestamp-protocol.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.ts';

const FENCE_DURATION_MS = 50;
const TRUSTED = 1_000_000;

afterEach(() => plantMutations([]));

/**
 * A group and its core, as far as holds use them: a log of revisions. The first `commitIndex` are
 * committed.
 */
class FakeGroup {
  readonly partition: number;
  readonly log: number[] = [100, 200];
  commitIndex = 2;
  held = Infinity;
  isServing = true;
  term = 3;
  role = 'leader';
  latestRead = 0;
  id = 1;
  repairing = false;
  configuration = initialConfiguration(['n1', 'n2', 'n3']);

  constructor(partition: number) {
    this.partition = partition;
  }

  get raft(): this {
    return this;
  }

  get latestTimestamp(): number {
    return Math.max(this.latestRead, ...this.log);
  }

  indexToCommit(revision: number): number {
    return this.log.filter((each) => each <= revision).length;
  }
}

class World {
  readonly groups = [new FakeGroup(0), new FakeGroup(1)];
  readonly timers: { readonly atMs: number; readonly callback: () => void; isCancelled: boolean }[] = [];
  readonly waiting: { readonly group: FakeGroup; readonly index: number; readonly done: () => void }[] = [];
  readonly rounds: { readonly group: FakeGroup; readonly done: (error?: CairnError) => void }[] = [];
  relied = 0;
  now = 5000;
  elapsedMs = 0;
  readonly fences: CommitFences;

  constructor(readToken = 0) {
    const clock = {
      monotonicMs: () => this.elapsedMs,
      setTimer: (delayMs: number, callback: () => void) => {
        const timer = { atMs: delayMs, callback, isCancelled: false };
        this.timers.push(timer);
        return { cancel: () => (timer.isCancelled = true) };
      },
    } as unknown as Clock;
    const fake = (group: Group): FakeGroup => group as unknown as FakeGroup;
    this.fences = new CommitFences(
      {
        groups: this.groups as unknown as Group[],
        now: () => this.now,
        get latestTrusted() {
          return this.now() + TRUSTED;
        },
        readToken,
        raiseClockDurably: (instant) => {
          this.relied = Math.max(this.relied, instant);
          return null;
        },
        notServing: () => new CairnError('not_leader', 'another node leads'),
        fenceCommits: (group, revision) => void (fake(group).held = revision),
        whenNotFenced: () => null,
        whenReached: (group, index) =>
          fake(group).commitIndex >= index
            ? null
            : new Promise((done) => void this.waiting.push({ group: fake(group), index, done })),
        linearize: (group) =>
          new Promise((resolve, reject) => {
            const done = (error?: CairnError): void => (error === undefined ? resolve(Infinity) : reject(error));
            this.rounds.push({ group: fake(group), done });
          }),
      },
      clock,
    );
  }

  ask(fields: Partial<TimestampRequest> & Pick<TimestampRequest, 'step'>): Promise<TimestampResponse> {
    return this.fences.handle({ ...NO_FIELDS, ...fields });
  }

  raise(revision: number, partitions = [0, 1]): Promise<TimestampResponse> {
    return this.ask({ step: 'fence', revision, durationMs: FENCE_DURATION_MS, partitions });
  }

  get held(): number[] {
    return this.groups.map(({ held }) => held);
  }

  /** Commits all entries that no fence keeps back. */
  commit(): void {
    for (const group of this.groups) {
      group.commitIndex = group.log.filter((revision) => revision <= group.held).length;
    }
    for (const each of this.waiting.splice(0)) {
      if (each.group.commitIndex >= each.index) each.done();
      else this.waiting.push(each);
    }
  }

  timeIsOver(): void {
    for (const { callback, isCancelled } of this.timers.splice(0)) if (!isCancelled) callback();
  }

  confirm(fenceId: number): Promise<TimestampResponse> {
    setImmediate(() => {
      for (const { done } of this.rounds.splice(0)) done();
    });
    return this.ask({ step: 'confirm', fenceId });
  }
}

test('Rule scans-hold-later-commits: a fence stops commits above its timestamp, and is answered when everything below is committed', async () => {
  const world = new World();
  world.groups[0]!.log.push(300);
  let answer: TimestampResponse | null = null;
  void world.raise(400).then((given) => (answer = given));
  assert.deepEqual(world.held, [400, 400]);
  assert.equal(world.relied, 400, 'later revisions lie above it');
  await new Promise(setImmediate);
  assert.equal(answer, null);
  world.commit();
  await new Promise(setImmediate);
  assert.deepEqual(answer, { fenceId: 1, revision: 400, settled: true, indexes: [], primaries: [], witnesses: [] });
});

test('Rule scans-hold-later-commits: a fence below what was written or read is answered at once, with the timestamp that it fences', async () => {
  const world = new World();
  world.groups[0]!.log.push(500);
  world.groups[1]!.latestRead = 700;
  const { fenceId, revision, settled } = await world.raise(400);
  assert.deepEqual([revision, settled, world.held], [700, false, [700, 700]]);
  const lifted = world.ask({ step: 'advance', fenceId, revision: 900 });
  assert.deepEqual(world.held, [900, 900]);
  world.commit();
  assert.equal((await lifted).settled, true);
});

test('a confirmed fence is let go, and tells where the timestamp lies in each log', async () => {
  const world = new World();
  const { fenceId } = await world.raise(400);
  world.groups[1]!.log.push(410);
  world.commit();
  world.elapsedMs += 3;
  const { indexes } = await world.confirm(fenceId);
  assert.deepEqual(indexes, [2, 2]);
  assert.deepEqual(world.held, [Infinity, Infinity]);
  assert.equal(world.fences.count, 0);
  assert.equal(world.fences.fencedMs, 3);
});

test('Rule scans-hold-later-commits: a fence that has ended by itself is not confirmed', async () => {
  const world = new World();
  const { fenceId } = await world.raise(400);
  assert.equal(world.timers[0]!.atMs, FENCE_DURATION_MS);
  world.timeIsOver();
  assert.deepEqual(world.held, [Infinity, Infinity]);
  await assert.rejects(world.confirm(fenceId), { code: FENCE_ENDED });
});

test('a request that waits for a commit which does not come ends with its fence', async () => {
  const world = new World();
  world.groups[0]!.log.push(300);
  const answer = world.raise(400);
  world.timeIsOver();
  await assert.rejects(answer, { code: FENCE_ENDED });
  assert.equal(world.fences.count, 0);
});

test('Rule scans-hold-later-commits: a fence of an earlier term is not confirmed, and fences nothing in a later one', async () => {
  const world = new World();
  const { fenceId } = await world.raise(400);
  const other = await world.raise(450);
  world.groups[1]!.term = 4;
  await assert.rejects(world.confirm(fenceId), { code: 'unavailable' });
  assert.deepEqual(world.held, [450, Infinity]);
  await assert.rejects(world.ask({ step: 'advance', fenceId: other.fenceId, revision: 500 }), { code: 'unavailable' });
  assert.deepEqual(world.held, [Infinity, Infinity]);
});

test('Rule one-token-per-read-round: a confirmation waits for the round of every group', async () => {
  const world = new World();
  const { fenceId } = await world.raise(400);
  const answer = world.ask({ step: 'confirm', fenceId });
  await new Promise(setImmediate);
  assert.deepEqual(
    world.rounds.map(({ group }) => group.partition),
    [0, 1],
  );
  world.rounds[0]!.done();
  world.rounds[1]!.done(new CairnError('not_leader', 'another node leads'));
  await assert.rejects(answer, { code: 'not_leader' });
});

test('several scans fence at a time: the lowest timestamp counts, whoever lets go first', async () => {
  const world = new World();
  const low = await world.raise(400);
  const high = await world.raise(600, [1]);
  assert.deepEqual(world.held, [400, 400]);
  await world.ask({ step: 'release', fenceId: low.fenceId });
  assert.deepEqual(world.held, [Infinity, 600]);
  await world.ask({ step: 'release', fenceId: high.fenceId });
  await world.ask({ step: 'release', fenceId: high.fenceId });
  assert.deepEqual(world.held, [Infinity, Infinity]);
});

test('a node that does not lead all of the partitions fences none', async () => {
  const world = new World();
  world.groups[1]!.isServing = false;
  await assert.rejects(world.raise(400), { code: 'not_leader' });
  await assert.rejects(world.raise(400, [7]), { code: 'protocol_error' });
  await assert.rejects(world.raise(400, []), { code: 'protocol_error' });
  assert.deepEqual([world.held, world.fences.count], [[Infinity, Infinity], 0]);
});

test('a read of the past waits for what is written below it, and binds the clock, without a fence', async () => {
  const world = new World();
  world.groups[0]!.log.push(300);
  let answer: TimestampResponse | null = null;
  void world.ask({ step: 'close', revision: 350, partitions: [0, 1] }).then((given) => (answer = given));
  assert.deepEqual([world.relied, world.held], [350, [Infinity, Infinity]]);
  for (const { done } of world.rounds.splice(0)) done();
  await new Promise(setImmediate);
  assert.equal(answer, null);
  world.commit();
  await new Promise(setImmediate);
  assert.deepEqual((answer as TimestampResponse | null)?.indexes, [3, 2]);
});

test('Rule revisions-only-rise: a read timestamp far ahead of the clocks is refused, and nothing is bound or fenced by it', async () => {
  const world = new World();
  const ahead = world.now + TRUSTED + 1;
  await assert.rejects(world.raise(ahead), { code: 'unavailable' });
  await assert.rejects(world.ask({ step: 'close', revision: ahead, partitions: [0] }), { code: 'unavailable' });
  const { fenceId } = await world.raise(400);
  await assert.rejects(world.ask({ step: 'advance', fenceId, revision: ahead }), { code: 'unavailable' });
  assert.deepEqual([world.relied, world.held], [400, [400, 400]]);
});

test('Rule scans-hold-later-commits: what was meant for a fence of an earlier life of the node touches none of this one', async () => {
  const earlier = await new World(1000).raise(400);
  const world = new World(2000);
  const { fenceId } = await world.raise(500);
  await assert.rejects(world.confirm(earlier.fenceId), { code: FENCE_ENDED });
  await world.ask({ step: 'release', fenceId: earlier.fenceId });
  assert.deepEqual(world.held, [500, 500]);
  assert.notEqual(fenceId, earlier.fenceId);
});

test('a scan through a node whose time is far behind is at the time of the leaders', async () => {
  const world = new World();
  world.now = 10_000 * REVISIONS_PER_MS;
  const { revision } = await world.raise(world.now - 1001 * REVISIONS_PER_MS);
  assert.equal(revision, world.now);
  const other = new World();
  other.now = world.now;
  const near = world.now - 999 * REVISIONS_PER_MS;
  assert.equal((await other.raise(near)).revision, near);
});

test('the planted bugs in what leaders do for a scan are seen', async () => {
  plantMutations(['cluster-instant-hold-broken', 'cluster-instant-without-round', 'cluster-instant-unsettled']);
  const world = new World();
  world.groups[0]!.log.push(300);
  const { fenceId, settled } = await world.raise(400);
  assert.ok(settled, 'before everything below is committed');
  world.timeIsOver();
  const { indexes } = await world.ask({ step: 'confirm', fenceId });
  assert.deepEqual(indexes, [2, 2], 'after the end of the fence, and without a round');
});

test('Rule witnesses-confirm-scans: a leader skips its round only if voters of its own term complete a quorum', async () => {
  const cases = [
    { voters: 3, term: 3, members: [2], rounds: [1] },
    { voters: 3, term: 4, members: [2], rounds: [0, 1] },
    { voters: 3, term: 3, members: [9], rounds: [0, 1] },
    { voters: 5, term: 3, members: [2, 2], rounds: [0, 1] },
    { voters: 5, term: 3, members: [2, 4], rounds: [1] },
  ];
  for (const { voters, term, members, rounds } of cases) {
    const world = new World();
    world.groups[0]!.configuration = initialConfiguration(Array.from({ length: voters }, (_, i) => `n${i + 1}`));
    const { fenceId } = await world.raise(5000);
    const witnesses = members.map((member) => ({ partition: 0, term, member }));
    const confirming = world.ask({ step: 'confirm', fenceId, witnesses });
    assert.deepEqual(
      world.rounds.map(({ group }) => group.partition),
      rounds,
    );
    for (const { done } of world.rounds) done();
    assert.deepEqual((await confirming).indexes, [2, 2]);
  }
});

const FENCE_WITH_WITNESS = {
  step: 'fence',
  revision: 5000,
  durationMs: FENCE_DURATION_MS,
  partitions: [0],
  witnessedPartitions: [0, 1],
} as const;

test('Rule witnesses-confirm-scans: a node does not confirm after its witness has left the term or was replaced', async () => {
  for (const field of ['term', 'id'] as const) {
    const world = new World();
    world.groups[1]!.role = 'follower';
    const { fenceId, witnesses } = await world.ask(FENCE_WITH_WITNESS);
    assert.deepEqual(witnesses, [{ partition: 1, term: 3, member: 1 }]);
    world.groups[1]![field]++;
    await assert.rejects(world.ask({ step: 'confirm', fenceId }), { code: 'unavailable' });
    assert.deepEqual(world.held, [Infinity, Infinity]);
  }
});

test('a follower that has lost a part of its log is no witness', async () => {
  const world = new World();
  Object.assign(world.groups[1]!, { role: 'follower', repairing: true });
  assert.deepEqual((await world.ask(FENCE_WITH_WITNESS)).witnesses, []);
});
