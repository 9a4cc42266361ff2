import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { SimCluster } from '../../sim/cluster/sim-cluster.ts';
import { CairnError, errorOrThrow } from '../../src/base/errors.ts';
import { BYTES, type Rpc } from '../../src/replication/peers/rpc.ts';
import { PeerTransport } from '../../src/replication/peers/transport.ts';

/** Throws unless the request keeps its promise. `rpc` is the number of the RPC that the row names, if it names one. */
export type SimTrial = (t: TestContext, rpc: number) => Promise<void>;

const DELIVERY_MS = 2000;
/** A node gets this error when a request times out, or when its connection breaks. */
export const LOST = new CairnError('deadline_exceeded', 'the request is delayed', { extra: { outcome: 'unknown' } });

interface Wanted {
  readonly rpc: number;
  /** The `kind` of a JSON request. By default, any request of the RPC is delayed. */
  readonly kind?: string | undefined;
  /** The id of the receiver. By default, requests to any node are delayed. */
  readonly to?: string | undefined;
  /** Delays only the first request. By default, the first attempt of each different request is delayed. */
  readonly isOnlyFirst?: boolean | undefined;
}

/** Keeps requests between the nodes of a simulated cluster back. Create it before the nodes start. */
export class SlowPeers {
  /** Null while no request is delayed. */
  wanted: Wanted | null = null;
  /** How many wanted requests have passed, and how many of those were equal to a delayed request. */
  readonly counts = { passed: 0, repeated: 0 };
  readonly #delayed = new Map<string, () => Promise<unknown>>();

  constructor(t: TestContext, cluster: SimCluster) {
    const call = Reflect.get(PeerTransport.prototype, 'call');
    const carry = (peers: PeerTransport, rpc: Rpc<unknown, unknown>, to: string, request: unknown, ms: number) => {
      const { wanted } = this;
      const pass = (): Promise<unknown> => call.call(peers, rpc, to, request, ms);
      if (wanted?.rpc !== rpc.number || (wanted.to ?? to) !== to) return pass();
      if (wanted.kind !== undefined && wanted.kind !== (request as { kind: string }).kind) return pass();
      const body = Buffer.from(rpc.request.encode(request));
      const name = `${to} ${body.toString('latin1')}`;
      const isRepeated = this.#delayed.has(name);
      if (isRepeated || (wanted.isOnlyFirst === true && this.#delayed.size > 0)) {
        this.counts.passed++;
        this.counts.repeated += Number(isRepeated);
        return pass();
      }
      const sender = cluster.hosts.find(({ running }) => running?.node.peers === peers)!;
      // After a split, the sender has another transport.
      this.#delayed.set(name, () =>
        call.call(sender.running!.node.peers, { ...rpc, request: BYTES }, to, body, DELIVERY_MS),
      );
      return Promise.reject(LOST);
    };
    t.mock.method(PeerTransport.prototype, 'call', function (this: PeerTransport, ...rest: Parameters<typeof call>) {
      return carry(this, ...rest);
    });
  }

  /** Each function delivers one delayed request, and resolves when the receiver has responded. */
  get deliveries(): (() => Promise<void>)[] {
    assert.notEqual(this.#delayed.size, 0, 'no request was delayed');
    return [...this.#delayed.values()].map((deliver) => async () => {
      const { message } = await deliver().then(() => ({ message: '' }), errorOrThrow);
      assert.doesNotMatch(message, /did not reach|did not execute|may have executed/);
    });
  }
}
