import type { Request } from '../../checkers/etcd/calls.ts';
import type { Host } from '../host.ts';
import type { EtcdWorld } from './etcd-world.ts';
import { LEASED_KEYS, type Requests } from './requests.ts';

/** A lease with this ttl outlasts every run, unless a node follows its wall clock. */
export const LONG_TTL_SECONDS = 3600;
const TTLS_SECONDS = [2, 2, 2, 3, LONG_TTL_SECONDS];
/** A request that races with an expiry is sent within this time of the deadline. */
const RACE_MS = 30;

/** A client that has one lease at a time. It uses the same id again, unless it has abandoned the lease. */
export class LeaseHolder {
  readonly #world: EtcdWorld;
  readonly #requests: Requests;
  #id: bigint;
  #isGranted = false;
  #deadlineMs = Infinity;

  constructor(world: EtcdWorld, requests: Requests) {
    this.#world = world;
    this.#requests = requests;
    // Consecutive ids of this size are equal if the product ever holds them as numbers.
    this.#id = (BigInt(world.prng.uint32()) << 32n) + 1n;
  }

  async act(): Promise<void> {
    const { prng } = this.#world;
    const dice = prng.unit();
    if (!this.#isGranted) await this.#send(this.#grant());
    else if (dice < 0.3) await this.#send(this.#attachment());
    else if (dice < 0.55) await this.keepAlive();
    else if (dice < 0.7) await this.#send({ kind: 'time-to-live', id: this.#id });
    else if (dice < 0.78) await this.#send(prng.pick<Request>([{ kind: 'list-leases' }, this.#grant()]));
    else if (dice < 0.87) await Promise.all([this.#send(this.#attachment()), this.#revoke()]);
    else if (dice < 0.94) await this.#raceWithExpiry();
    else this.#abandon();
  }

  keepAlive(host?: Host): Promise<void> {
    return this.#send({ kind: 'keep-alive', id: this.#id }, host);
  }

  async #raceWithExpiry(): Promise<void> {
    const { scheduler, prng } = this.#world;
    const leftMs = this.#deadlineMs - scheduler.nowMs;
    if (leftMs < RACE_MS || leftMs > 2000) return;
    await scheduler.sleep(leftMs + (2 * prng.unit() - 1) * RACE_MS);
    await Promise.all([this.#send(this.#attachment()), prng.chance(0.7) ? this.keepAlive() : this.#revoke()]);
    await this.#send(this.#grant());
  }

  async #revoke(): Promise<void> {
    await this.#send({ kind: 'revoke', id: this.#id });
    this.#isGranted = false;
  }

  #abandon(): void {
    this.#id++;
    this.#isGranted = false;
  }

  #grant(): Request {
    return { kind: 'grant', id: this.#id, ttlSeconds: this.#world.prng.pick(TTLS_SECONDS) };
  }

  #attachment(): Request {
    return this.#requests.put(this.#world.prng.pick(LEASED_KEYS), this.#id);
  }

  async #send(request: Request, host?: Host): Promise<void> {
    const outcome = await this.#world.send(request, host);
    if (outcome.kind === 'rejected') {
      if (outcome.reason === 'lease_exists') this.#isGranted = true;
      if (outcome.reason === 'lease_not_found') this.#isGranted = false;
    } else if (outcome.kind === 'response' && (request.kind === 'grant' || request.kind === 'keep-alive')) {
      this.#isGranted = true;
      this.#deadlineMs = this.#world.scheduler.nowMs + outcome.result.ttlSeconds! * 1000;
    }
  }
}
