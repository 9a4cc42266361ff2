import { show } from '../../checkers/etcd/calls.ts';
import { KEY_PREFIX, type Timeline } from '../../checkers/etcd/timeline.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { RAW_PREFIX } from '../../checkers/operation.ts';
import { OperatorCalls } from '../operator-calls.ts';
import type { EtcdWorld } from './etcd-world.ts';

const SCHEMA = { prefix: `${KEY_PREFIX}/pods/`, mode: 'enforce', schema: '{"type":"object"}' } as const;
const TIMEOUT_MS = 5000;

/** An operator who gives some etcd keys a schema. The clients' raw values violate the schema. */
export class PodSchema {
  readonly #world: EtcdWorld;
  #enforcedAbove = Infinity;

  constructor(world: EtcdWorld) {
    this.#world = world;
  }

  /** Makes one attempt, unless an earlier attempt has succeeded. */
  async set(): Promise<void> {
    if (this.#enforcedAbove < Infinity) return;
    const { cluster, scheduler, prng } = this.#world;
    const calls = new OperatorCalls({ cluster, scheduler, prng, timeoutMs: TIMEOUT_MS });
    const stored = await calls.ask(({ schemas }) => schemas.set(SCHEMA));
    if (stored?.pending.length === 0) this.#enforcedAbove = stored.revision;
  }

  check({ rows }: Timeline): void {
    const escaped = rows
      .keysUnder(SCHEMA.prefix)
      .flatMap((key) => rows.versionsOf(key))
      .find(({ revision, payload }) => revision > this.#enforcedAbove && payload?.startsWith(RAW_PREFIX));
    if (escaped === undefined) return;
    const problem = `the schema applies above ${this.#enforcedAbove}, but the log has ${show(escaped)}`;
    throw new InvariantViolation('no-value-escapes-its-schema', problem);
  }
}
