import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { History } from '../../../../src/storage/engine/tree/history.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { FENCE_ENDED } from '../../../../src/database/reads/timestamps/timestamp-round.ts';
import { ReadTimestamps } from '../../../../src/database/reads/timestamps/read-timestamps.ts';
import {
  type TimestampResponse,
  type TimestampRequest,
  EMPTY_TIMESTAMP_RESPONSE,
} from '../../../../src/encoding/codec/timestamp-protocol.ts';
import { Prng } from '../../../../sim/prng.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { NO_ROUND_TRIPS } from '../../../replication/peers/no-round-trips.ts';
import { Scheduler } from '../../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';

const PARTITIONS = [0, 1, 2, 3];
const REQUEST_TIMEOUT_MS = 10_000;
const NOW = 1000;
const ROUND_TRIP_MS = 1;

interface Asked extends TimestampRequest {
  readonly nodeId: string;
  readonly atMs: number;
}

/**
 * Partition p is led by node 1 + p % 3; leaders answer well after 1 ms unless the test says
 * otherwise.
 */
class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly asked: Asked[] = [];
  readonly relied: number[] = [];
  readonly leaderless = new Set<number>();
  /** What a leader says instead; null: nothing; undefined: as usual. */
  answer: (asked: Asked) => TimestampResponse | CairnError | null | undefined = () => undefined;
  historyFloor = 0;
  responseMs = ROUND_TRIP_MS;
  /** How long a healthy leader was held in all. */
  fencedMs = 0;
  readonly #fences = new Map<number, Asked>();
  readonly timestamps: ReadTimestamps;
  readonly groups = PARTITIONS.map((partition) => ({ partition, isCurrent: true, appliedIndex: 1 }));

  constructor() {
    const clock = new SimClock(this.scheduler);
    const floor = (): number => this.historyFloor;
    const ask = (nodeId: string, request: TimestampRequest): Promise<TimestampResponse> => this.#ask(nodeId, request);
    this.timestamps = new ReadTimestamps({
      nodeId: 'n1',
      clock,
      random: { uint32: () => 2 ** 31, fill: () => undefined },
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      roundTrips: NO_ROUND_TRIPS,
      directory: { hurry: () => {} },
      fences: { handle: (request) => ask('n1', request) },
      ask,
      engine: {
        history: {
          pin: (revision: number) => ({ revision, release(): void {} }),
          get floor() {
            return floor();
          },
        } as History,
      },
      host: {
        groups: this.groups as unknown as Group[],
        now: () => NOW + Math.floor(this.scheduler.nowMs),
        leaderOf: ({ partition }) => (this.leaderless.has(partition) ? null : `n${1 + (partition % 3)}`),
        notServing: () => new CairnError('not_leader', 'nobody leads'),
        whenReached: () => null,
        raiseClockDurably: (revision) => {
          this.relied.push(revision);
          return null;
        },
        proposing: { isUnable: false },
      },
    });
  }

  async #ask(nodeId: string, request: TimestampRequest): Promise<TimestampResponse> {
    const asked = { nodeId, atMs: this.scheduler.nowMs, ...request };
    this.asked.push(asked);
    const said = this.answer(asked);
    await this.scheduler.sleep(this.responseMs);
    if (said === null) return new Promise(() => {});
    if (said instanceof CairnError) throw said;
    return said ?? this.#usual(asked);
  }

  #usual(asked: Asked): TimestampResponse {
    const { step, nodeId, fenceId, revision } = asked;
    if (step === 'fence') {
      const id = this.asked.indexOf(asked) + 1;
      this.#fences.set(id, asked);
      return { ...EMPTY_TIMESTAMP_RESPONSE, fenceId: id, revision, settled: true };
    }
    const fence = this.#fences.get(fenceId);
    if ((step === 'release' || step === 'confirm') && fence !== undefined) {
      this.#fences.delete(fenceId);
      if (nodeId === 'n1') this.fencedMs += Math.min(fence.durationMs, this.scheduler.nowMs - fence.atMs);
    }
    const { partitions } = fence ?? asked;
    return { ...EMPTY_TIMESTAMP_RESPONSE, settled: true, indexes: partitions.map(() => 1) };
  }

  /** Runs until it is settled. */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, 2 * REQUEST_TIMEOUT_MS);
  }

  fenceRequests(nodeId = 'n1'): Asked[] {
    return this.asked.filter((asked) => asked.step === 'fence' && asked.nodeId === nodeId);
  }
}

const TOO_SHORT = new CairnError(FENCE_ENDED, 'the fence has ended');

test('a partition without a leader keeps nobody from committing, and is no reason to fence the others longer later', async () => {
  const world = new World();
  world.leaderless.add(3);
  const scan = world.timestamps.take(PARTITIONS);
  await world.scheduler.runFor(600);
  assert.equal(world.asked.length, 0);
  await world.run(world.timestamps.take([0, 1]));
  world.leaderless.clear();
  await world.run(scan);
  assert.deepEqual(
    world.fenceRequests().map(({ durationMs }) => durationMs),
    [50, 50],
  );
});

test('reads of several keys whose shared attempt failed go on together', async () => {
  const world = new World();
  world.answer = () => new CairnError('unavailable', 'lost once');
  const reads = Array.from({ length: 100 }, () => world.timestamps.take([0, 1, 2]));
  await world.scheduler.runFor(0.5);
  world.answer = () => undefined;
  await world.run(Promise.all(reads));
  assert.ok(world.fenceRequests().length <= 4, `${world.fenceRequests().length} fenceRequests`);
});

test('a leader that says nothing fences the others once, and reads that do not need it go on', async () => {
  const world = new World();
  world.answer = ({ nodeId }) => (nodeId === 'n2' ? null : undefined);
  const scan = world.timestamps.take(PARTITIONS).catch((error: CairnError) => error);
  await world.scheduler.runFor(3000);
  await world.run(world.timestamps.take([0, 2]));
  assert.equal(((await world.run(scan)) as CairnError).code, 'unavailable');
  assert.ok(world.fencedMs <= 60, `${world.fencedMs} ms`);
  assert.ok(world.fenceRequests().every(({ durationMs }) => durationMs === 50));
});

test('a fence that was too short is asked for twice as long, half as long after a calm time, and writes rest as long in between', async () => {
  const world = new World();
  world.answer = ({ step, durationMs }) => (step === 'fence' && durationMs < 800 ? TOO_SHORT : undefined);
  await world.run(world.timestamps.take(PARTITIONS));
  await world.scheduler.runFor(500);
  await world.run(world.timestamps.take(PARTITIONS));
  await world.run(world.timestamps.take(PARTITIONS));
  const fenceRequests = world.fenceRequests();
  assert.deepEqual(
    fenceRequests.map(({ durationMs }) => durationMs),
    [50, 100, 200, 400, 800, 800, 400, 800],
  );
  fenceRequests.slice(1).forEach(({ atMs }, i) => {
    const before = fenceRequests[i]!;
    if (before.durationMs < 800) assert.ok(atMs - before.atMs >= before.durationMs, `${before.atMs} to ${atMs}`);
  });
  assert.equal(world.timestamps.endedFences, 5);
});

test('busy leaders keep their longer fences, and are checked without a fence only after a pause', async () => {
  const world = new World();
  world.responseMs = 30;
  world.answer = ({ step, durationMs }) => (step === 'fence' && durationMs < 100 ? TOO_SHORT : undefined);
  const stepsOfRead = async (): Promise<string[]> => {
    const before = world.asked.length;
    await world.run(world.timestamps.take([1]));
    return world.asked.slice(before).map(({ step }) => step);
  };
  assert.deepEqual(await stepsOfRead(), ['fence', 'close', 'fence', 'confirm']);
  assert.deepEqual(await stepsOfRead(), ['fence', 'confirm']);
  await world.scheduler.runFor(1000);
  assert.deepEqual(await stepsOfRead(), ['close', 'fence', 'confirm']);
});

test('attempts that fail side by side count once', async () => {
  const world = new World();
  world.answer = ({ step }) => (step === 'confirm' ? TOO_SHORT : undefined);
  const reads = [[0], [1], [2], [0, 1], [0, 2], [1, 2]].map((partitions) => world.timestamps.take(partitions));
  await world.scheduler.runFor(12);
  world.answer = () => undefined;
  await world.run(Promise.all(reads));
  assert.ok(Math.max(...world.asked.map(({ durationMs }) => durationMs)) <= 200);
});

test('an answer that makes no sense ends the read at once', async () => {
  const world = new World();
  world.answer = () => new CairnError('protocol_error', 'of another version');
  await assert.rejects(world.run(world.timestamps.take(PARTITIONS)), { code: 'protocol_error' });
  assert.ok(world.scheduler.nowMs < 10);
});

test('an attempt whose leaders refuse is repeated until the time of a request is over', async () => {
  const world = new World();
  world.answer = () => new CairnError('not_leader', 'another node leads');
  await assert.rejects(world.run(world.timestamps.take(PARTITIONS)), { code: 'unavailable' });
  assert.ok(world.scheduler.nowMs > 0.9 * REQUEST_TIMEOUT_MS && world.scheduler.nowMs <= REQUEST_TIMEOUT_MS + 1);
});

test('a read timestamp below what a snapshot of another node has left is not read at: the next one is', async () => {
  const world = new World();
  world.answer = ({ step }) => {
    if (step === 'confirm') world.historyFloor = 5000;
    return undefined;
  };
  const { revision } = await world.run(world.timestamps.take(PARTITIONS));
  assert.equal(world.fenceRequests().length, 2);
  assert.ok(world.fenceRequests()[0]!.revision < 5000);
  assert.equal(revision, 5000);
});

test('reads that meet expired versions at a time ask once, and later ones of what had expired by then not at all', async () => {
  const world = new World();
  const { timestamps } = world;
  assert.equal(timestamps.completeUpTo(1), 0);
  await world.run(Promise.all([timestamps.complete(1, 900, 950), timestamps.complete(1, 940, 960)]));
  assert.deepEqual(
    world.asked.map(({ nodeId, step, revision }) => [nodeId, step, revision]),
    [['n2', 'close', 950]],
  );
  assert.equal(timestamps.completeUpTo(1), 950);
  await world.run(Promise.all([timestamps.complete(1, 955, 956), timestamps.complete(1, 958, 959)]));
  assert.equal(world.asked.length, 3, 'what expired after the first of them is not settled by it');
});

test('Rule reads-are-linearizable: what other replicas have is not taken to be here while this one is far behind', async () => {
  const world = new World();
  Object.assign(world.groups[1]!, { isCurrent: false, appliedIndex: 0 });
  await world.run(world.timestamps.closeTimestamp(950, [1]));
  assert.equal(world.timestamps.completeUpTo(1), 0);
  await world.run(world.timestamps.closeTimestamp(950, [1]));
  assert.equal(world.asked.length, 1, 'a read elsewhere needs to know it once');
});

const CLOSED_AT = NOW + 500;

/** The leaders close the timestamps of separate reads, and this node follows partition 1 as member 7. */
function closingWorld(): { world: World; raft: { term: number } } {
  const world = new World();
  const raft = { id: 7, term: 3, repairing: false };
  Object.assign(world.groups[1]!, { role: 'follower', raft });
  world.answer = ({ separate, partitions }) =>
    separate ? { ...EMPTY_TIMESTAMP_RESPONSE, revision: CLOSED_AT, indexes: partitions.map(() => 1) } : undefined;
  return { world, raft };
}

test('Rule single-partition-reads-close: reads of single partitions share one request to each leader, and bind the clock of their witness', async () => {
  const { world } = closingWorld();
  const pins = await world.run(Promise.all([0, 1, 1, 3].map((partition) => world.timestamps.take([partition]))));
  assert.ok(pins.every(({ revision }) => revision === CLOSED_AT));
  assert.deepEqual(
    world.asked.map(({ partitions, witnesses }) => ({ partitions, witnesses })),
    [
      { partitions: [0, 3], witnesses: [] },
      { partitions: [1], witnesses: [{ partition: 1, term: 3, member: 7 }] },
    ],
  );
  assert.deepEqual(world.relied, [CLOSED_AT]);
});

test('Rule single-partition-reads-close: a read does not join a request that was already sent', async () => {
  const { world } = closingWorld();
  const first = world.timestamps.take([1]);
  await world.scheduler.runFor(ROUND_TRIP_MS / 2);
  await world.run(Promise.all([first, world.timestamps.take([1])]));
  assert.equal(world.asked.length, 2);
});

test('Rule single-partition-reads-close: a read is repeated without its witness if the witness has left its term', async () => {
  const { world, raft } = closingWorld();
  const reading = world.timestamps.take([1]);
  await world.scheduler.runFor(ROUND_TRIP_MS / 2);
  raft.term++;
  await world.run(reading);
  assert.deepEqual(
    world.asked.map(({ witnesses }) => witnesses.length),
    [1, 0],
  );
});

test('a read of one partition confirms the commit fence if the leader has set one', async () => {
  const world = new World();
  await world.run(world.timestamps.take([1]));
  assert.deepEqual(
    world.asked.map(({ step }) => step),
    ['fence', 'confirm'],
  );
});
