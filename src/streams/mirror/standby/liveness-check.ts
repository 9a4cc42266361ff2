// Each node decides from its own copy of the role whether it accepts writes and serves reads. A liveness check makes
// every node reread the role, and collects their revision clocks.

import type { Revision } from '../../../base/times.ts';
import { barrier } from '../../../replication/cluster/barrier.ts';
import { jsonRpc, RpcEndpoint } from '../../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { MirrorContext } from '../context.ts';

type LivenessRequest = { readonly kind: 'role' };
/** Releases before 0.12.0 never hold writes. */
type LivenessResponse = { readonly clock: Revision; readonly holdsWrites?: boolean };

export interface Liveness {
  /** The highest clock of the nodes that have responded. */
  readonly clock: Revision;
  readonly silent: readonly string[];
  /** Some node accepts writes, without waiting for the standbys (source-check.ts). */
  readonly isAnyServing: boolean;
}

const MIRROR_ROLL_CALL = jsonRpc<LivenessRequest, LivenessResponse>(
  peerWire.Rpc.MIRROR_ROLL_CALL,
  'the role of a cluster',
  { role: () => true },
  ({ clock }) => Number.isSafeInteger(clock),
);
const TIMEOUT_MS = 1500;
/** The call takes one round trip, and the linearizable read of the role two. */
const ROUND_TRIPS = 3;

export class LivenessCheck {
  readonly #context: MirrorContext;
  readonly #endpoint: RpcEndpoint<LivenessRequest, LivenessResponse>;

  constructor(context: MirrorContext, holdsWrites: () => boolean) {
    this.#context = context;
    this.#endpoint = new RpcEndpoint(context, MIRROR_ROLL_CALL, TIMEOUT_MS, async () => {
      await context.role.latest();
      return { clock: context.host.now(), holdsWrites: holdsWrites() };
    });
  }

  /** All nodes except the `silent` nodes now know the role stored before this call. */
  async run(): Promise<Liveness> {
    const { nodeId, others, clock, roundTrips } = this.#context;
    const nodes = [nodeId, ...others()];
    const timeoutMs = TIMEOUT_MS + ROUND_TRIPS * roundTrips.longestMs;
    const { confirmations, pending } = await barrier(clock, nodes, timeoutMs, (node, leftMs) =>
      this.#endpoint.call(node, { kind: 'role' }, leftMs),
    );
    const joined = others().filter((node) => !nodes.includes(node));
    return {
      clock: Math.max(0, ...confirmations.map((each) => each.clock)),
      silent: [...pending, ...joined],
      isAnyServing: confirmations.some(({ holdsWrites }) => holdsWrites !== true),
    };
  }
}
