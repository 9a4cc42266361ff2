import type { Prng } from '../../../sim/prng.ts';
import type { Cluster, NodePlace } from '../cluster.ts';
import { leadingMost, ledBy } from '../faults.ts';
import { FlippedByte } from '../flipped-byte.ts';
import type { Say } from '../reporting.ts';
import { milliseconds, sleep } from '../system.ts';
import { waitFor } from '../wait-for.ts';
import { DOCUMENTS, leaseLeader, prepareCalls, readDocument } from './calls.ts';
import { failuresOf, sampleDuring, type Sample } from './samples.ts';
import { SLOWDOWNS, type DegradedWorld, type End, type SlowdownName } from './slowdowns.ts';

export type DegradedFault = SlowdownName | 'flipped-bits';

/** The time that a cluster has to route around a slow node. */
const GRACE_MS = 5000;
const WARM_UP_MS = 8000;
const BITS_PER_NODE = 3;
const CONCURRENT_READS = 4;
const READ_ATTEMPTS = 100;

/** Causes one fault after the other under load. No node is restarted. */
export class Scenario {
  /** For each phase, the calls that had to succeed. */
  readonly phases = new Map<string, readonly Sample[]>();
  readonly #world: DegradedWorld;
  readonly #cluster: Cluster;
  readonly #nodes: readonly NodePlace[];
  readonly #prng: Prng;
  readonly #say: Say;

  constructor(world: DegradedWorld, prng: Prng, say: Say) {
    this.#world = world;
    this.#cluster = world.cluster;
    this.#nodes = [...world.cluster.places.values()];
    this.#prng = prng;
    this.#say = say;
  }

  async run(faults: readonly DegradedFault[], phaseMs: number): Promise<void> {
    const { load } = this.#world;
    await this.#cluster.startAll();
    await prepareCalls(this.#nodes);
    await this.#compactAll();
    await load.findScans();
    await load.bank.open();
    this.#say(`${DOCUMENTS} documents are in tables`);

    await Promise.all([load.run(), this.#runPhases(faults, phaseMs).then(() => load.stop())]);

    for (const node of this.#nodes) {
      const keys = await load.readAllAtOnce(node.name, READ_ATTEMPTS);
      await load.bank.readThrough(node.name);
      await readDocuments(node);
      this.#say(`${keys + DOCUMENTS} keys read through ${node.name}: all as they were acknowledged`);
    }
  }

  async #runPhases(faults: readonly DegradedFault[], phaseMs: number): Promise<void> {
    await sampleDuring(sleep(WARM_UP_MS), this.#nodes);
    this.phases.set('no fault', await sampleDuring(sleep(phaseMs), this.#nodes));
    for (const fault of faults) {
      this.phases.set(fault, await (fault === 'flipped-bits' ? this.#flipBits() : this.#slowDown(fault, phaseMs)));
    }
  }

  async #slowDown(fault: SlowdownName, phaseMs: number): Promise<Sample[]> {
    const victim = await this.#victimOf(fault);
    const ledBefore = await this.#ledCount(victim);
    this.#say(`${fault}: on ${victim}, which leads ${ledBefore} partitions, ${SLOWDOWNS[fault].what}`);
    const end: End = await SLOWDOWNS[fault].begin(this.#world, victim);
    const healthy = this.#nodes.filter(({ name }) => name !== victim);
    const samples = await sampleDuring(sleep(GRACE_MS + phaseMs), healthy);
    const { partitions = [] } = (await this.#cluster.status(healthy[0]!.name)) ?? {};
    await end();
    const last = failuresOf(samples).at(-1);
    const failures =
      last === undefined ? 'no call failed' : `the last failed call began at ${milliseconds(last.startedMs)}`;
    this.#say(
      `${fault}: ended; ${victim} led ${partitions.filter(({ leader }) => leader === victim).length} partitions, and ${failures}`,
    );

    await waitFor(`${victim} recovers`, async () =>
      (await this.#cluster.metric(victim, 'cairn_node_slow')) === 0 ? null : 'that it is still slow',
    );
    // With very few partitions, a healthy node may lead none.
    await waitFor(`${victim} leads again`, async () => {
      const led = await this.#ledCount(victim);
      return led >= Math.min(ledBefore, Math.floor(partitions.length / 4)) ? null : `${led} partitions`;
    });
    return samples.filter(({ startedMs }) => startedMs >= GRACE_MS);
  }

  async #victimOf(fault: SlowdownName): Promise<string> {
    if (fault === 'full-disk') return this.#world.smallDisk!.node;
    return (await leaseLeader(this.#nodes[0]!)) ?? leadingMost(this.#cluster);
  }

  async #ledCount(node: string): Promise<number> {
    return ledBy(await this.#cluster.leaders()).get(node)?.length ?? 0;
  }

  /** Compacted tables are sorted by partition and key, so each node gets its damage in a different part of its tables. */
  async #flipBits(): Promise<Sample[]> {
    await this.#compactAll();
    const flips = this.#nodes.flatMap(({ name }, i) =>
      Array.from({ length: BITS_PER_NODE }, () => {
        const share = (i + this.#prng.unit() / 2) / this.#nodes.length;
        return FlippedByte.atShareOfTables(this.#cluster.dataDirectory(name), share);
      }),
    );
    this.#say(`flipped-bits: ${BITS_PER_NODE} bits in the tables of each running node`);
    const samples = await sampleDuring(this.#useUntilRepaired(flips), this.#nodes);
    this.#say('flipped-bits: all damaged files are gone');
    return samples;
  }

  async #useUntilRepaired(flips: readonly FlippedByte[]): Promise<void> {
    const remaining = (): string[] => flips.filter((flip) => flip.isThere()).map(({ what }) => what);
    for (const node of this.#nodes) await readDocuments(node);
    for (const { name } of this.#nodes) {
      await waitFor(`${name} has repaired the damage that requests met`, async () => {
        const damaged = await this.#cluster.metric(name, 'cairn_damaged_tables');
        return damaged === 0 ? null : `${damaged} damaged tables`;
      });
    }
    this.#say(
      `flipped-bits: the nodes have repaired ${flips.length - remaining().length} of ${flips.length} bits unasked`,
    );
    if (remaining().length === 0) return;
    // No request reads a block that is cached, or that has only old versions. The scrub would take a week.
    for (const { name } of this.#nodes) await this.#cluster.beginVerification(name);
    await waitFor('a verification leads to the repair of the rest', () => remaining().join(', ') || null);
  }

  async #compactAll(): Promise<void> {
    await Promise.all(this.#nodes.map(({ name }) => this.#cluster.compact(name)));
  }
}

async function readDocuments(node: NodePlace): Promise<void> {
  let next = 0;
  const read = async (): Promise<void> => {
    while (next < DOCUMENTS) await readDocument(node, next++);
  };
  await Promise.all(Array.from({ length: CONCURRENT_READS }, read));
}
