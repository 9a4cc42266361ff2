import { errorOrThrow } from '../../../src/base/errors.ts';
import { campaign } from '../../../src/database/etcd/concurrency/election.ts';
import { lock } from '../../../src/database/etcd/concurrency/lock.ts';
import { Waiter } from '../../../src/database/etcd/concurrency/waiter.ts';
import type { Request, Response } from '../../checkers/etcd/calls.ts';
import type { Ownership } from '../../checkers/etcd/locks.ts';
import type { Prng } from '../../prng.ts';
import { arriving } from '../sim-client.ts';
import type { EtcdWorld } from './etcd-world.ts';
import { identityAt } from './users.ts';

const NAME = '/lock';
const TTL_SECONDS = 2;
const TIMEOUTS_MS = [30, 1000, 2500];
const LONGEST_HOLD_MS = 200;
/** The remaining clients leave their key until its lease expires. */
const RELEASE_SHARE = 0.9;

/** Clients that compete for one name with Lock and Campaign. Each attempt has its own lease, and so its own key. */
export class LockClients {
  readonly #world: EtcdWorld;
  readonly #prng: Prng;
  #lastLease = 1000n;

  constructor(world: EtcdWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  async act(): Promise<void> {
    const id = ++this.#lastLease;
    const key = `${NAME}/${id.toString(16)}`;
    if ((await this.#ask({ kind: 'grant', id, ttlSeconds: TTL_SECONDS })) === null) return;
    if (!(await this.#acquire(key, id))) return;
    await this.#world.scheduler.sleep(this.#prng.unit() * LONGEST_HOLD_MS);
    await this.#writeUnder(key);
    if (this.#prng.chance(RELEASE_SHARE)) await this.#ask({ kind: 'revoke', id });
  }

  /** Resolves with false if the call fails, or if the client cancels the call after its timeout. */
  async #acquire(key: string, lease: bigint): Promise<boolean> {
    const world = this.#world;
    const host = this.#prng.pick(world.cluster.hosts);
    const { running } = host;
    if (running === null) return false;
    world.allow(host, { kind: 'put', key, value: '', lease, withPrevious: false });
    world.allow(host, { kind: 'delete', key, end: '', withPrevious: false });
    const client = { isOpen: true, whenWritable: () => Promise.resolve() };
    let waiter: Waiter | undefined;
    const call = arriving(running, async () => {
      waiter = new Waiter(running.node.etcd, identityAt(running), host.machine.clock, client);
      return this.#call(lease, waiter);
    }).then((ownership) => this.#record(ownership), errorOrThrow);
    const timeout = world.scheduler.sleep(this.#prng.pick(TIMEOUTS_MS)).then(() => false);
    const isOwner = await Promise.race([call.then((error) => error === undefined), timeout]);
    client.isOpen = false;
    if (!isOwner) void arriving(running, () => Promise.resolve(waiter?.cancel())).catch(errorOrThrow);
    return isOwner;
  }

  async #call(lease: bigint, waiter: Waiter): Promise<Ownership> {
    const request = { name: Buffer.from(NAME), lease, value: Buffer.alloc(0) };
    if (this.#prng.chance(0.5)) {
      const { header, key } = await lock(request, waiter);
      return { proof: 'lock', key: Buffer.from(key).toString(), first: header.revision, last: header.revision };
    }
    const { header, leader } = await campaign(request, waiter);
    const key = Buffer.from(leader.key).toString();
    return { proof: 'campaign', key, first: header.revision, last: this.#world.receipt().ceiling };
  }

  async #writeUnder(key: string): Promise<void> {
    const response = await this.#ask({
      kind: 'txn',
      comparisons: [{ key, end: '', target: 'create', relation: 'greater', operand: 0 }],
      success: [{ kind: 'put', key: '/guarded', value: JSON.stringify({ key }), lease: 0n, withPrevious: false }],
      failure: [],
    });
    if (response?.result.succeeded !== true) return;
    this.#record({ proof: 'guarded write', key, first: response.revision, last: response.revision });
  }

  #record(ownership: Ownership): void {
    this.#world.ownerships.push(ownership);
    this.#world.count(`owners by ${ownership.proof}`);
  }

  #ask(request: Request): Promise<Response | null> {
    return this.#world.ask(request, this.#prng.pick(this.#world.cluster.hosts));
  }
}
