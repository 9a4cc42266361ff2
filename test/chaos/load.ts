import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '../../sim/prng.ts';
import { CairnClient } from '../../src/client/index.ts';
import type { ClusterClient } from '../../sim/cluster/cluster-client.ts';
import { HistoryViolation } from '../../sim/cluster/check-history.ts';
import { Bank } from './bank.ts';
import { BinaryChaosClient } from './binary-client.ts';
import { Bulk } from './bulk.ts';
import { ChaosClient, Tally } from './chaos-client.ts';
import type { Cluster } from './cluster.ts';
import { Generation, readAgain, type ReadCounts, type RestOfGeneration } from './generation.ts';
import { HttpChaosClient } from './http-client.ts';
import { sleep } from './system.ts';
import { ChaosViolation } from './violation.ts';
import { followByClient, followByHttp } from './watcher.ts';

const GENERATION_MS = 6000;
const MAX_OPERATIONS = 4000;
const POLL_INTERVAL_MS = 100;
/** The number of the first client that watches. */
const WATCHER = 1000;

/** Clients that read and write the same keys through all nodes, and the checks of their answers. */
export class Load {
  readonly tally = new Tally();
  checked = 0;
  undecided = 0;
  operations = 0;
  hasScans = false;
  readonly bank: Bank;
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  readonly #count: number;
  readonly #http: ReadonlyMap<string, HttpChaosClient>;
  readonly #binary: ReadonlyMap<string, BinaryChaosClient>;
  readonly #anyNode: BinaryChaosClient;
  readonly #watching: CairnClient;
  readonly #rests: RestOfGeneration[] = [];
  readonly #bulk: Bulk;
  readonly #finishing = new Set<Promise<void>>();
  #isStopped = false;
  #number = 0;

  constructor(cluster: Cluster, prng: Prng, clients: number) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#count = clients;
    this.#bulk = new Bulk(prng.fork());
    const places = [...cluster.places.values()];
    const endpoints = places.map(({ host, clientPort }) => `${host}:${clientPort}`);
    this.#http = new Map(places.map((place) => [place.name, new HttpChaosClient(place, this.tally.refused)]));
    this.#binary = new Map(
      places.map(({ name }, i) => [name, new BinaryChaosClient([endpoints[i]!], this.tally.refused)]),
    );
    this.#anyNode = new BinaryChaosClient(endpoints, this.tally.refused);
    this.#watching = new CairnClient({ endpoints, maxBackoffMs: 200, clientName: 'chaos' });
    this.bank = new Bank(cluster.places, prng.fork(), this.tally.refused);
  }

  /** Finds out whether the cluster answers scans. Only then do clients ask for them. */
  async findScans(): Promise<void> {
    for (const client of this.#present(this.#http)) this.hasScans = await client.servesScans();
  }

  /** Runs until `stop`, and can then run again. Rejects with the first violation. */
  async run(): Promise<void> {
    this.#isStopped = false;
    let failure: unknown = null;
    const banked = this.bank.run().catch((error: unknown) => void (failure ??= this.#withEvents(error)));
    while (!this.#isStopped && failure === null) {
      const generation = this.#begin();
      const endMs = performance.now() + GENERATION_MS;
      const before = this.tally.all;
      while (!this.#isStopped && performance.now() < endMs && this.tally.all - before < MAX_OPERATIONS) {
        await sleep(POLL_INTERVAL_MS);
      }
      const finished = this.#finish(generation).catch((error: unknown) => void (failure ??= error));
      this.#finishing.add(finished);
      void finished.then(() => this.#finishing.delete(finished));
    }
    this.bank.stop();
    await Promise.all([banked, ...this.#finishing]);
    if (failure !== null) throw failure as Error;
  }

  /** Begins no more calls; `run` resolves when all is checked. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Writes much, so that every node has tables, and a node that is away can't catch up from the
   * others' logs.
   */
  async writeBulk(bytes: number): Promise<void> {
    await this.#bulk.write(this.#anyNode, bytes);
  }

  /** Reads what earlier generations left, through one node. Throws if something was lost. */
  async readAgain(node: string, attempts: number, limitMs = Infinity): Promise<ReadCounts> {
    const client = this.#http.get(node)!;
    const counts: ReadCounts = { told: 0, untold: 0 };
    const endMs = performance.now() + limitMs;
    // The bulk first, as it is in tables for certain.
    for (const rest of [this.#bulk.rest, ...this.#rests]) {
      const { told, untold } = await readAgain(rest, client, attempts, () => performance.now() > endMs);
      counts.told += told;
      counts.untold += untold;
      if (performance.now() > endMs) break;
    }
    return counts;
  }

  /**
   * Reads the same as `readAgain`, but all generations at once, which slow links need. Returns the
   * number of keys. Throws if one was lost or cannot be read.
   */
  async readAllAtOnce(node: string, attempts: number): Promise<number> {
    const client = this.#http.get(node)!;
    const rests = [this.#bulk.rest, ...this.#rests];
    const counts = await Promise.all(rests.map((rest) => readAgain(rest, client, attempts, () => false)));
    if (counts.some(({ untold }) => untold > 0)) {
      throw new ChaosViolation(`Rule recovery-within-5-s: not all keys can be read through ${node}`);
    }
    return counts.reduce((sum, { told }) => sum + told, 0);
  }

  #begin(): Generation {
    const generation = new Generation(++this.#number, this.#prng, this.hasScans);
    for (let client = 1; client <= this.#count; client++) {
      generation.begin(client, this.#client(this.#protocol(client), generation.prefix));
    }
    // Clients ask only nodes that belong to the cluster, but a watch must stand whatever it meets.
    const places = this.#cluster.names.map((name) => this.#cluster.places.get(name)!);
    generation.watch(WATCHER, followByClient(this.#watching));
    generation.watch(WATCHER + 1, followByHttp(places));
    return generation;
  }

  /**
   * Clients use HTTP and the binary protocol in turns, each with changing nodes. Every sixth client
   * leaves the choice of the node to the product.
   */
  #protocol(client: number): () => readonly ClusterClient[] {
    if (client % 6 === 0) return () => [this.#anyNode];
    return () => this.#present<ClusterClient>(client % 2 === 0 ? this.#binary : this.#http);
  }

  /** The clients of nodes that belong to the cluster now. */
  #present<T extends ClusterClient>(clients: ReadonlyMap<string, T>): readonly T[] {
    return this.#cluster.names.map((name) => clients.get(name)!);
  }

  #client(nodes: () => readonly ClusterClient[], prefix: string): ChaosClient {
    return new ChaosClient(nodes, () => this.#present(this.#http), this.#prng.fork(), this.tally, prefix);
  }

  async #finish(generation: Generation): Promise<void> {
    try {
      const { verdict, rest } = await generation.finish(
        new ChaosClient(
          () => this.#present(this.#http),
          () => [],
          this.#prng.fork(),
          new Tally(),
          generation.prefix,
        ),
      );
      this[verdict]++;
      this.operations += generation.history.operations.length;
      this.#rests.push(rest);
    } catch (error) {
      if (!(error instanceof HistoryViolation)) throw error;
      const { prefix, history } = generation;
      const file = this.#writeHistory(prefix.slice(0, -1), [...history.operations, ...history.scans]);
      throw new ChaosViolation(error.message, file);
    }
  }

  #withEvents(error: unknown): unknown {
    if (!(error instanceof ChaosViolation)) return error;
    return new ChaosViolation(error.message, this.#writeHistory('bank', this.bank.events));
  }

  #writeHistory(name: string, events: readonly object[]): string {
    const file = join(this.#cluster.directory, `history-${name}.jsonl`);
    const lines = events.map((each) => JSON.stringify(each, infinityAsText));
    writeFileSync(file, `${lines.join('\n')}\n`);
    return file;
  }
}

function infinityAsText(_name: string, value: unknown): unknown {
  return value === Infinity ? 'open' : value;
}
