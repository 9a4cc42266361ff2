import type { Say } from '../reporting.ts';
import { milliseconds } from '../system.ts';
import { ChaosViolation } from '../violation.ts';
import { lineOf, type Figure } from './figure.ts';
import { zoneOf, type Zone } from './geography.ts';
import { measureLatencies } from './latencies.ts';
import { beginSteadyWrites, findSteadyWrites, loseZone, type LossName } from './losses.ts';
import { ledFrom, makeLeaderZone, settled, spreadOverZones } from './placement.ts';
import { addZones } from './rolling-restart.ts';
import type { ZoneWorld } from './world.ts';

/** So that replicas have something to move. */
const BULK_BYTES = 1 << 19;
/** Attempts for each key at the end, 100 ms apart. */
const READ_ATTEMPTS = 100;

export interface Plan {
  /** False: the nodes have their zones from the start. */
  readonly hasRollingRestart: boolean;
  /** Each is the leader zone while its latencies are measured. The last one stays it. */
  readonly leaderZones: readonly Zone[];
  readonly lostZones: readonly Zone[];
  readonly losses: readonly LossName[];
}

/** The steps of a run with zones. It throws when a checker finds a violation. */
export class Scenario {
  readonly figures: Figure[] = [];
  /** What else the summary says. */
  readonly findings: string[] = [];
  readonly #world: ZoneWorld;
  readonly #plan: Plan;
  readonly #say: Say;

  constructor(world: ZoneWorld, plan: Plan, say: Say) {
    this.#world = world;
    this.#plan = plan;
    this.#say = say;
  }

  async run(): Promise<void> {
    const { cluster, load } = this.#world;
    await this.#start();
    if (this.#plan.hasRollingRestart) await this.#underLoad(async () => this.#find(await addZones(cluster)));
    await spreadOverZones(cluster);
    this.#say('each partition has a voter in each zone');
    for (const zone of this.#plan.leaderZones) await this.#measureIn(zone);
    await beginSteadyWrites(this.#world);
    await this.#underLoad(() => this.#loseEach());
    await this.#readAllAgain();
    if (load.checked === 0) throw new ChaosViolation('this run shows too little: no history was checked');
  }

  async #start(): Promise<void> {
    const { cluster, load } = this.#world;
    if (!this.#plan.hasRollingRestart) for (const node of cluster.names) cluster.zones.set(node, zoneOf(node));
    await cluster.startAll();
    await settled(cluster);
    load.hasScans = true;
    await Promise.all([load.writeBulk(BULK_BYTES), load.bank.open()]);
    this.#say(`all nodes run, ${this.#plan.hasRollingRestart ? 'without' : 'with'} zones`);
  }

  async #measureIn(zone: Zone): Promise<void> {
    const startedMs = performance.now();
    await makeLeaderZone(this.#world.cluster, zone);
    this.#say(`zone ${zone} leads all partitions after ${milliseconds(performance.now() - startedMs)}`);
    for (const figure of await measureLatencies(this.#world, zone)) this.#add(figure);
  }

  async #loseEach(): Promise<void> {
    const { leaderZones, lostZones, losses } = this.#plan;
    const leaderZone = leaderZones.at(-1)!;
    for (const loss of losses) {
      for (const zone of lostZones) {
        this.#add(await loseZone(this.#world, zone, loss, `${zone === leaderZone ? 'leader ' : ''}zone ${zone}`));
        const backMs = performance.now();
        await ledFrom(this.#world.cluster, leaderZone);
        this.#say(`zone ${zone} is back, and ${leaderZone} leads after ${milliseconds(performance.now() - backMs)}`);
      }
    }
  }

  /** Runs the step while the clients call. Resolves when their histories are checked. */
  async #underLoad(step: () => Promise<void>): Promise<void> {
    const { load } = this.#world;
    await Promise.all([load.run(), step().then(() => load.stop())]);
  }

  async #readAllAgain(): Promise<void> {
    const { cluster, load } = this.#world;
    const readThrough = async (node: string): Promise<number> => {
      const [keys, steady] = await Promise.all([
        load.readAllAtOnce(node, READ_ATTEMPTS),
        findSteadyWrites(this.#world, node),
        load.bank.readThrough(node),
      ]);
      return keys + steady;
    };
    const keys = Math.min(...(await Promise.all(cluster.names.map(readThrough))));
    this.#find(`${keys} keys read through each node at the end: all as they were acknowledged`);
  }

  #add(figure: Figure): void {
    this.figures.push(figure);
    this.#say(lineOf(figure).trimStart());
  }

  #find(line: string): void {
    this.findings.push(line);
    this.#say(line);
  }
}
