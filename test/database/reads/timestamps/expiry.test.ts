import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { FencedCommits } from '../../../../src/replication/groups/host/fenced-commits.ts';
import { CommitFences } from '../../../../src/database/reads/timestamps/commit-fences.ts';
import { NO_FIELDS } from '../../../../src/database/reads/timestamps/timestamp-round.ts';
import type { TimestampResponse, TimestampRequest } from '../../../../src/encoding/codec/timestamp-protocol.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { MemoryHost, newDisk } from '../../../replication/raft/memory-host.ts';

afterEach(() => plantMutations([]));

const CLOCK = {
  monotonicMs: () => 0,
  setTimer: () => ({ cancel: () => undefined }),
} as unknown as Clock;

/** A real leader with two followers, and the holds over the leader. */
class World {
  readonly hosts: readonly MemoryHost[];
  readonly group: Group;
  readonly fences: CommitFences;
  readonly #commitHolds = new FencedCommits(CLOCK, { schedule: () => undefined } as never);
  readonly #reads = new Map<number, (clock: number) => void>();
  #token = 0;
  /** All entries and all reads so far are at or below this instant. */
  readonly start: number;

  constructor() {
    const configuration = initialConfiguration(['n1', 'n2', 'n3']);
    const read = (_host: MemoryHost, { token, clock }: { token: number; clock: number }): void =>
      this.#reads.get(token)?.(clock);
    this.hosts = [1, 2, 3].map(
      (id) =>
        new MemoryHost(
          id,
          `n${id}`,
          newDisk(configuration),
          {},
          () => 0,
          () => this.#token,
          id === 1 ? { read } : {},
        ),
    );
    const [leader] = this.hosts as [MemoryHost];
    for (let i = 0; i < 20; i++) leader.raft.tick();
    this.settle();
    this.start = leader.raft.latestTimestamp;
    leader.clock = this.start + 500;
    this.group = { partition: 0, raft: leader.raft, isServing: true } as unknown as Group;
    this.fences = new CommitFences(
      {
        groups: [this.group],
        now: () => leader.clock,
        latestTrusted: Infinity,
        readToken: 0,
        raiseClockDurably: (instant) => {
          leader.clock = Math.max(leader.clock, instant);
          return null;
        },
        notServing: () => new CairnError('not_leader', 'another node leads'),
        fenceCommits: (group, revision) => this.#commitHolds.fence(group, revision),
        whenNotFenced: (group, instant) => this.#commitHolds.whenNotFenced(group, instant),
        whenReached: () => null,
        linearize: () => this.read(),
      },
      CLOCK,
    );
  }

  /** A linearizable read. Resolves to the instant at which it judges expiry. */
  read(): Promise<number> {
    const token = ++this.#token;
    return new Promise((resolve) => {
      this.#reads.set(token, resolve);
      assert.ok(this.group.raft.readIndex(token));
    });
  }

  /** Delivers messages and completes writes until nothing is left. */
  settle(): void {
    for (let quiet = false; !quiet;) {
      quiet = true;
      for (const host of this.hosts) {
        const { messages } = host.collect();
        this.#token++;
        for (; host.writes.length > 0; quiet = false) host.persistNext();
        for (const message of messages) {
          quiet = false;
          this.hosts.find(({ id }) => id === message.to)!.raft.step(message);
        }
      }
    }
  }

  /** Lets rounds pass until nothing moves any more. */
  async run(): Promise<void> {
    for (let turn = 0; turn < 5; turn++) {
      this.settle();
      await new Promise(setImmediate);
    }
  }

  ask(fields: Partial<TimestampRequest> & Pick<TimestampRequest, 'step'>): Promise<TimestampResponse> {
    return this.fences.handle({ ...NO_FIELDS, durationMs: 50, partitions: [0], ...fields });
  }

  async judged(): Promise<number> {
    const reading = this.read();
    await this.run();
    return (await reading) - this.start;
  }
}

/** Prepares a question. The returned function asks it. */
type Prepare = (world: World) => Promise<() => Promise<TimestampResponse>>;

/**
 * Asks a question while another scan holds commits above 150. Returns at which instants later reads
 * judge expiry: during that fence (if the question was answered by then) and after it. All instants
 * are relative to `world.start`.
 */
async function judgedAfter(world: World, prepare: Prepare): Promise<number[]> {
  const lower = await world.ask({ step: 'fence', revision: world.start + 150 });
  const ask = await prepare(world);
  let isAnswered = false;
  const answer = ask().then(() => (isAnswered = true));
  await world.run();
  const found: number[] = [];
  if (isAnswered) found.push(await world.judged());
  await world.ask({ step: 'release', fenceId: lower.fenceId });
  await world.run();
  await answer;
  found.push(await world.judged());
  return found;
}

const scanAt200: Prepare = async (world) => {
  const { fenceId, settled } = await world.ask({ step: 'fence', revision: world.start + 200 });
  assert.ok(settled);
  return () => world.ask({ step: 'confirm', fenceId });
};

const witnessedScanAt200: Prepare = async (world) => {
  const { fenceId } = await world.ask({ step: 'fence', revision: world.start + 200 });
  const witnesses = [{ partition: 0, term: world.group.raft.term, member: 2 }];
  return () => world.ask({ step: 'confirm', fenceId, witnesses });
};

const separateAt200: Prepare = (world) => {
  const witnesses = [{ partition: 0, term: world.group.raft.term, member: 2 }];
  return Promise.resolve(() => world.ask({ step: 'fence', revision: world.start + 200, separate: true, witnesses }));
};

const pastAt200: Prepare = (world) => Promise.resolve(() => world.ask({ step: 'close', revision: world.start + 200 }));

for (const [what, prepare] of [
  ['a scan', scanAt200],
  ['a scan with a witness', witnessedScanAt200],
  ['a read of one partition', separateAt200],
  ['a read of the past', pastAt200],
] as const) {
  test(`Rule scans-hold-later-commits: what has expired by the timestamp of ${what} stays so, also while another scan fences an earlier one`, async () => {
    const judged = await judgedAfter(new World(), prepare);
    assert.ok(
      judged.every((instant) => instant >= 200),
      `judged at ${judged.join(', ')}`,
    );
    plantMutations(['cluster-instant-expiry-back']);
    assert.ok((await judgedAfter(new World(), prepare))[0]! < 200, 'the planted bug is seen');
  });
}

test('Rule scans-hold-later-commits: no scan fences below a read timestamp that another one is about to show', async () => {
  const world = new World();
  const lower = await world.ask({ step: 'fence', revision: world.start + 150 });
  const confirm = await scanAt200(world);
  const confirming = confirm();
  await world.run();
  const later = await world.ask({ step: 'fence', revision: world.start + 160 });
  assert.equal(later.revision - world.start, 200, 'so the one that waits need not wait for it');
  await world.ask({ step: 'release', fenceId: lower.fenceId });
  await world.run();
  await confirming;
});
