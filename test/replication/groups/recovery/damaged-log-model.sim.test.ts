import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CorruptionError } from '../../../../src/base/errors.ts';
import { MUTATIONS, plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import type { Prng } from '../../../../sim/prng.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import { entryKindOf } from '../../../../src/replication/groups/entry-kinds.ts';
import { Group } from '../../../../src/replication/groups/group.ts';
import { LogRelease } from '../../../../src/replication/groups/log-release.ts';
import { parseLogFileName } from '../../../../src/storage/log/file-names.ts';
import { recoverSegments } from '../../../../src/storage/log/recovery.ts';
import { emptyGroupState, type GroupState } from '../../../../src/storage/lsm/version/version-edit.ts';
import { GroupRecovery } from '../../../../src/replication/groups/recovery/recover-groups.ts';
import { highestBound, Repairs } from '../../../../src/replication/groups/recovery/repairs.ts';
import type { RaftEnvironment } from '../../../../src/replication/raft/options.ts';
import { Raft } from '../../../../src/replication/raft/raft.ts';
import type { PersistRequest } from '../../../../src/replication/raft/ready.ts';
import { UncommittedBytes } from '../../../../src/replication/raft/uncommitted-bytes.ts';
import { DIRECTORY, keyPlanOf, KEYRING, type Life, testSeeds, World } from '../../../storage/log/harness.ts';
import { FlippedRecord } from '../../../../sim/cluster/flipped-record.ts';
import { ScriptedLeaders } from '../../../server/node/scripted-leaders.ts';

const MEMBERS = ['n1', 'n2', 'n3', 'n4', 'n5'];
const GROUPS = [1, 2];
const REFUSED = -1;

const reached = { damagedStarts: 0, repairs: 0, strayEntries: 0, releases: 0, refusals: 0 };

/**
 * A node's log, and all that reads and writes it, over several lives. Between two lives each record
 * is damaged once, to see what a start would make of it, and then one of them stays damaged. The
 * node's tables are a list of applied indexes.
 */
class Model {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #leaders: readonly ScriptedLeaders[];
  /** In the manifest. */
  #states: readonly GroupState[];
  #groups: readonly Group[] = [];
  #life!: Life;
  #release!: LogRelease;
  #repairs!: Repairs;
  #tokens = 0;

  constructor(seed: number) {
    this.#world = new World(seed, {}, keyPlanOf(seed));
    this.#prng = this.#world.prng.fork();
    this.#leaders = GROUPS.map((group) => new ScriptedLeaders(group, this.#prng));
    this.#states = GROUPS.map((group) => emptyGroupState(group, 10 + group));
  }

  async run(): Promise<void> {
    const prng = this.#prng;
    for (let lives = prng.between(3, 8); lives > 0; lives--) {
      await this.#start();
      const isAlone = prng.chance(0.3);
      for (let steps = prng.pick([0, 2, 5, 40]); steps > 0; steps--) {
        if (isAlone || prng.chance(0.15)) this.#flush();
        else await this.#meet(prng.below(GROUPS.length));
        await this.#world.scheduler.runFor(prng.between(0, prng.chance(0.1) ? 300 : 3));
      }
      await this.#end();
      this.#damage();
    }
  }

  async #start(): Promise<void> {
    const recovery = this.#recovery();
    this.#life = this.#world.start({ isRepairable: true, confirmAfterMs: 100, segmentBytes: 4096 }, recovery);
    const { log, clock } = this.#life;
    const recovered = recovery.result();
    this.#repairs = Repairs.open(
      this.#world.disk,
      '/data',
      recovered.map(({ raft }) => raft),
    );
    this.#groups = recovered.map((start) => {
      const { group } = start.raft;
      const raft = new Raft({ ...start.raft, ...this.#repairs.boundOf(group) }, this.#environment);
      return new Group(group, { ...start, raft });
    });
    if (this.#repairs.count > 0) reached.damagedStarts++;
    const flushedIndexes = (): Map<number, number> =>
      new Map(this.#states.map(({ replicaId, appliedIndex }) => [replicaId, appliedIndex]));
    const sizes = { stats: () => ({ levels: [] }), space: { roomBytes: Infinity } };
    const engine = { replicas: { flushedIndexes }, ...sizes } as unknown as Engine;
    this.#release = new LogRelease(engine, log, clock, this.#groups, () => Promise.resolve());
    // As the first turn of a node does.
    log.appendClockBound(log.clockBound + 1);
    await this.#durable();
  }

  #recovery(): GroupRecovery {
    const births = GROUPS.map(() => MEMBERS);
    return new GroupRecovery({} as Engine, 'n1', births, this.#states);
  }

  get #environment(): RaftEnvironment {
    return {
      random: (bound) => this.#prng.below(bound),
      clock: () => 1,
      promisedClock: () => 0,
      wallClock: () => 1,
      durableClock: () => Infinity,
      raiseClock: () => {},
      nextRevision: (above) => above + 1,
      readToken: () => ++this.#tokens,
      uncommitted: new UncommittedBytes(Infinity),
    };
  }

  /** A group's leader speaks, or somebody who wants to be it. */
  async #meet(i: number): Promise<void> {
    const group = this.#groups[i]!;
    const leaders = this.#leaders[i]!;
    const { raft } = group;
    const message = this.#prng.chance(0.4) ? leaders.stand(raft) : leaders.lead(raft);
    if (message !== null) raft.step(message);
    raft.tick();
    while (raft.hasReady) {
      const { messages, persist, committed } = raft.ready();
      for (let index = committed?.from ?? 1; index <= (committed?.to ?? 0); index++) group.applied(raft.entry(index));
      raft.applied(group.appliedIndex);
      for (const said of messages) {
        const answer = leaders.heard(said);
        if (answer !== null) raft.step(answer);
      }
      if (persist === null) continue;
      await this.#write(group, persist);
      raft.persisted(persist.sequence);
    }
    leaders.check(raft);
  }

  /** As LogWriting does. */
  async #write({ groupId, replicaId, raft }: Group, { hardState, entries }: PersistRequest): Promise<void> {
    const { log } = this.#life;
    const { from, to } = entries ?? { from: Infinity, to: 0 };
    if (hardState !== null) {
      const { term, vote, commit } = hardState;
      await this.#whenTaken(() => log.appendHardState(groupId, replicaId, term, vote, Math.min(commit, from - 1)));
    }
    for (let i = from; i <= to; i++) {
      const { term, index, revision, kind, data } = raft.entry(i);
      const number = entryKindOf(kind);
      await this.#whenTaken(
        () => log.reserveEntry(groupId, replicaId, term, index, revision, number, data.length) >= 0,
      );
    }
    await this.#durable();
  }

  async #whenTaken(take: () => boolean): Promise<void> {
    for (let tries = 0; !take(); tries++) {
      assert.ok(tries < 100, 'the log has room again');
      await this.#durable();
      await this.#world.scheduler.runFor(10);
    }
  }

  async #durable(): Promise<void> {
    this.#life.log.release(await this.#world.durably(this.#life));
  }

  /** Log segments are given back while other things happen. */
  #flush(): void {
    this.#states = this.#states.map((state, i) => {
      const { raft, appliedIndex, appliedTerm } = this.#groups[i]!;
      const { term, vote } = raft.hardState;
      return { ...state, appliedIndex, appliedTerm, term, vote };
    });
    const isWhole = (group: number): boolean => !this.#groups[GROUPS.indexOf(group)]!.raft.repairing;
    if (this.#repairs.count > 0 && GROUPS.every(isWhole)) reached.repairs++;
    this.#repairs.finished(isWhole, () => Promise.resolve());
    const { log } = this.#life;
    const { segmentCount } = log;
    void this.#release.run().then(() => (reached.releases += +(log.segmentCount < segmentCount)));
  }

  async #end(): Promise<void> {
    const world = this.#world;
    await this.#durable();
    // Segments that are given back are gone by then.
    await world.settle();
    assert.deepEqual(this.#life.failures, []);
    this.#life.clock.stop();
    if (this.#prng.chance(0.5)) world.kill();
    else world.crash();
  }

  /**
   * Flips a bit of one record, mostly of one whose loss does much harm. The next start accepts the
   * log then, and so must all later ones.
   */
  #damage(): void {
    const { disk } = this.#world;
    const prng = this.#prng;
    const records = FlippedRecord.each(disk, prng).map((record) => ({ record, harm: this.#harmOf(record) }));
    const least = prng.chance(0.7) ? Math.max(0, ...records.map(({ harm }) => harm)) : 0;
    const choices = records.filter(({ harm }) => harm >= least);
    if (choices.length > 0 && prng.chance(0.8)) prng.pick(choices).record.flip(disk);
  }

  /**
   * Checks what a start would find with this record damaged. Returns 0 when no entry is lost then.
   * Entries that come back though they had been replaced do the most harm.
   */
  #harmOf(record: FlippedRecord): number {
    const { disk } = this.#world;
    const recovery = this.#recovery();
    const files = disk.blocking.list(DIRECTORY).map((name) => parseLogFileName(name)!);
    const segments = files.filter(({ kind }) => kind === 'segment').map(({ number }) => number);
    record.flip(disk);
    try {
      recoverSegments(
        disk.blocking,
        DIRECTORY,
        segments.toSorted((a, b) => a - b),
        null,
        recovery,
        { isRepairable: true, keyring: KEYRING },
      );
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      reached.refusals++;
      return REFUSED;
    } finally {
      record.flip(disk);
    }
    let harm = 0;
    for (const [i, { raft: start }] of recovery.result().entries()) {
      const bound = highestBound(start, this.#repairs.boundOf(start.group));
      const raft = new Raft({ ...start, ...bound }, this.#environment);
      this.#leaders[i]!.check(raft, start.tailBehindDamage);
      const strayEntries = this.#leaders[i]!.strayEntries(raft);
      reached.strayEntries += strayEntries;
      if (start.repairIndex > 0) harm += 1 + strayEntries;
    }
    return harm;
  }
}

afterEach(() => plantMutations([]));

async function run(seeds: readonly number[]): Promise<void> {
  for (const seed of seeds) {
    try {
      await new Model(seed).run();
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.stack : String(error)}`, { cause: error });
    }
  }
}

test('Rule damaged-is-not-absent: whichever record of a log is damaged, a member does nothing that it would not do with a whole log', async () => {
  await run(testSeeds(100));
  for (const [name, count] of Object.entries(reached)) assert.ok(count > 0, `${name} were never reached`);
});

const BUGS = [
  'cluster-damage-forgotten',
  'cluster-recovery-applies-tail',
  'cluster-recovery-keeps-replaced',
  'log-lost-vote-ignored',
  'log-released-early',
] as const satisfies readonly Mutation[];

for (const bug of BUGS) {
  test(`the planted bug is found: ${MUTATIONS[bug]}`, async () => {
    plantMutations([bug]);
    await assert.rejects(run(testSeeds(100)), /seed/);
  });
}
