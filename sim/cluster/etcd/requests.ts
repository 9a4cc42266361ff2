// The keys and values of the etcd clients, and random requests on them.

import { MARK } from '../../checkers/encrypted-disks.ts';
import type { Comparison, Deletion, NativeWrite, Operation, Put, Range, Span, Txn } from '../../checkers/etcd/calls.ts';
import { isInSpan } from '../../checkers/etcd/model.ts';
import { RAW_PREFIX } from '../../checkers/operation.ts';
import type { Prng } from '../../prng.ts';
import type { EtcdWorld } from './etcd-world.ts';

export const ALL_KEYS: Span = { key: '\0', end: '\0' };
/** Only these keys get leases. They are few, so that one of the simulator's small entries can delete them all. */
export const LEASED_KEYS: readonly string[] = ['/events/0', '/events/1', '/events/2', '/events/3'];
const PREFIXES: readonly Span[] = ['/events', '/pods'].map((name) => ({ key: `${name}/`, end: `${name}0` }));
const RAW_SHARE = 0.15;

export class Requests {
  readonly keys: readonly string[];
  readonly #world: EtcdWorld;
  readonly #prng: Prng;
  readonly #longestPadding: number;
  #values = 0;

  constructor(world: EtcdWorld) {
    const { prng } = world;
    this.#world = world;
    this.#prng = prng;
    this.keys = [...LEASED_KEYS, ...Array.from({ length: prng.pick([2, 6, 12]) }, (_, i) => `/pods/${i}`)].sort();
    this.#longestPadding = prng.pick([1, 100, 400]);
  }

  key(): string {
    return this.#prng.pick(this.keys);
  }

  span(): Span {
    const [key, end] = [this.key(), this.key()].sort() as [string, string];
    return this.#prng.pick([ALL_KEYS, ...PREFIXES, { key, end: '' }, { key, end: `${end}\0` }, { key, end: '\0' }]);
  }

  range(): Range {
    const prng = this.#prng;
    const only = prng.pick([undefined, undefined, 'keys', 'count'] as const);
    const limit = prng.chance(0.5) && { limit: prng.between(1, 4) };
    return { kind: 'range', ...this.span(), only, isDescending: prng.chance(0.2), ...limit };
  }

  put(key = this.key(), lease: Put['lease'] = this.#prng.chance(0.15) ? 'unchanged' : 0n): Put {
    const value = this.#prng.chance(RAW_SHARE) ? RAW_PREFIX + this.#document() : this.#document();
    return { kind: 'put', key, value, lease, withPrevious: this.#prng.chance(0.3) };
  }

  deletion(span = this.span()): Deletion {
    return { kind: 'delete', ...span, withPrevious: this.#prng.chance(0.3) };
  }

  /** `taken` has the spans that other operations of the same request may change. */
  txn(taken: Span[] = [], mayNest = true): Txn {
    const prng = this.#prng;
    const branch = (most: number): Operation[] =>
      Array.from({ length: prng.between(1, most) }, () => this.#operation(taken, mayNest));
    const comparisons = Array.from({ length: prng.below(3) }, () => this.#comparison());
    return { kind: 'txn', comparisons, success: branch(mayNest ? 4 : 2), failure: branch(2) };
  }

  nativeWrite(forms: readonly NativeWrite['form'][], keys = this.keys): NativeWrite {
    const prng = this.#prng;
    const form = prng.pick(forms.filter((each) => each !== 'two-phase' || this.#world.cluster.groups > 1));
    const chosen = new Set(Array.from({ length: form === 'batch' || form === 'txn' ? 3 : 1 }, () => prng.pick(keys)));
    const writes = [...chosen].sort().map((key, i) => {
      const isDeletion = (i > 0 || form === 'single') && prng.chance(0.3);
      return { key, value: isDeletion ? null : this.#document() };
    });
    return { kind: 'native', form, writes };
  }

  #operation(taken: Span[], mayNest: boolean): Operation {
    const dice = this.#prng.unit();
    if (mayNest && dice < 0.1) return this.txn(taken, false);
    const write = dice < 0.25 ? this.deletion() : this.put();
    const span = { end: '', ...write };
    const isTaken = this.keys.some((key) => isInSpan(key, span) && taken.some((other) => isInSpan(key, other)));
    if (isTaken || dice > 0.75) return this.range();
    taken.push(span);
    return write;
  }

  #comparison(): Comparison {
    const prng = this.#prng;
    const target = prng.pick(['create', 'mod', 'version'] as const);
    const operand = target === 'version' ? prng.below(4) : prng.pick([0, this.#world.recentRevision()]);
    return { ...this.span(), target, relation: prng.pick(['equal', 'less', 'greater', 'greater'] as const), operand };
  }

  /** Each value is unique. Indexes find their fields in it, and the checker of encryption finds its marker. */
  #document(): string {
    const prng = this.#prng;
    const note = MARK + '.'.repeat(prng.below(this.#longestPadding));
    return JSON.stringify({ id: ++this.#values, status: prng.pick(['open', 'paid']), total: prng.below(5), note });
  }
}
