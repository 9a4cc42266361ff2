import assert from 'node:assert/strict';
import { Prng } from '../../../sim/prng.ts';
import type { GroupsJson } from '../../../src/base/query-json.ts';
import type { AggregateJson, QueryJson, QueryPageJson } from '../../../sim/checkers/queries/request-json.ts';
import { parseAggregate, parseQuery } from '../../../src/encoding/json/query/parse-request.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { openNode, type Node } from '../../../src/server/node/node.ts';
import { makeDirectoryDurablySync } from '../../../src/ports/file-io.ts';
import type { QueryOptions } from '../../../src/database/queries/query-options.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { aloneOn } from '../../server/node/alone.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimNetwork } from '../../../sim/ports/sim-network.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { batch, putOperation } from '../../../sim/writing.ts';

export const PARTITIONS = 8;
const LIMIT_MS = 120_000;

/** Each step and each morsel has a few keys. */
export const TINY = { queries: { stepKeys: 5 }, pool: { ownKeys: 3, maxMorselBytes: 2000 } };

export type Page = QueryPageJson<{ key: string; value?: unknown; revision: number }>;

/** A text keeps the digits of its numbers. */
export async function query(service: Service, json: QueryJson | string, options: QueryOptions = {}): Promise<Page> {
  const request = parseQuery(Buffer.from(typeof json === 'string' ? json : JSON.stringify(json)));
  return JSON.parse(Buffer.from(await service.query(request, options)).toString()) as Page;
}

export async function aggregate(
  service: Service,
  json: AggregateJson,
  options: QueryOptions = {},
): Promise<GroupsJson> {
  const request = parseAggregate(Buffer.from(JSON.stringify(json)));
  return JSON.parse(Buffer.from(await service.query(request, options)).toString()) as GroupsJson;
}

export const keysOf = ({ items }: Page): string[] => items.map(({ key }) => key);

export const orderKey = (i: number): string => `order:${String(i).padStart(3, '0')}`;

/** Orders whose `n` is their number, between two keys of other prefixes. */
export function orders(count: number): Map<string, string> {
  const values = Array.from({ length: count }, (_, n) => [orderKey(n), JSON.stringify({ n, kind: n % 3 })] as const);
  return new Map([['order', '{"n":-1}'], ...values, ['order;', '{"n":-2}']]);
}

/** Whole nodes in the simulator, with options that the test chooses. */
export class QueryWorld {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly nodes: Node[] = [];
  readonly machines: SimMachine[];
  readonly #prng = new Prng(1);
  readonly #options: Partial<NodeOptions>;

  private constructor(count: number, options: Partial<NodeOptions>) {
    this.scheduler = new Scheduler(this.#prng);
    this.network = new SimNetwork({ scheduler: this.scheduler, prng: this.#prng });
    this.machines = Array.from({ length: count }, () => SimMachine.inWorld(this.scheduler, this.#prng.fork()));
    this.#options = options;
  }

  static async start(count: number, options: Partial<NodeOptions> = {}): Promise<QueryWorld> {
    const world = new QueryWorld(count, options);
    await world.run(Promise.all(world.machines.map((_, i) => world.#open(i))));
    await world.until(() => world.nodes.every(({ service }) => service.readiness().ready));
    return world;
  }

  /** That of the first node. */
  get service(): Service {
    return this.nodes[0]!.service;
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, LIMIT_MS);
  }

  async until(isSo: () => boolean): Promise<void> {
    assert.ok(await this.scheduler.runUntil(isSo, LIMIT_MS));
  }

  async fill(values: Iterable<readonly [string, string]>): Promise<void> {
    const operations = Array.from(values, ([key, value]) => putOperation(PARTITIONS, key, value));
    for (const { code } of await this.run(batch(this.service, operations))) assert.equal(code, 'ok');
  }

  /** Follows the cursors, and asks the nodes in turn. `json` is the text of an object. */
  async pages(json: string, between?: () => Promise<unknown>): Promise<Page[]> {
    const pages = [await this.run(query(this.service, json))];
    for (let cursor = pages[0]!.cursor; cursor !== undefined; cursor = pages.at(-1)!.cursor) {
      await between?.();
      const { service } = this.nodes[pages.length % this.nodes.length]!;
      pages.push(await this.run(query(service, `{"cursor":"${cursor}",${json.slice(1)}`)));
    }
    return pages;
  }

  kill(i: number): void {
    this.network.crashHost(nameOf(i));
    this.machines[i] = this.machines[i]!.next(this.#prng, 'exit');
  }

  async restart(i: number): Promise<void> {
    this.kill(i);
    this.network.startHost(nameOf(i));
    await this.run(this.#open(i));
    await this.until(() => this.nodes[i]!.service.readiness().ready);
  }

  async #open(i: number): Promise<void> {
    const machine = this.machines[i]!;
    const nodeId = nameOf(i);
    const alone = aloneOn(machine);
    const members = this.machines.map((_, each) => ({
      nodeId: nameOf(each),
      host: nameOf(each),
      port: alone.peerPort,
    }));
    makeDirectoryDurablySync(machine.disk.blocking, alone.dataDir);
    const node = await openNode({
      ...alone,
      nodeId,
      host: nodeId,
      network: this.network.host(nodeId),
      cluster: members.length > 1 ? members : [],
      partitions: PARTITIONS,
      ...this.#options,
      tuning: { ...alone.tuning, tickMs: 10, ...this.#options.tuning },
    });
    void node.membership.start();
    this.nodes[i] = node;
  }
}

function nameOf(i: number): string {
  return `n${i + 1}`;
}
