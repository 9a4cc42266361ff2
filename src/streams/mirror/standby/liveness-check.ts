// Each node decides by its own copy of the role whether it takes writes and answers reads. A liveness check has every
// node read the role anew, and collects their clocks.

import type { Revision } from '../../../base/times.js';
import { barrier } from '../../../replication/cluster/barrier.js';
import type { ClusterContext } from '../../../replication/cluster/context.js';
import { jsonRpc, RpcEndpoint } from '../../../replication/cluster/leader-rpc.js';
import { peerWire } from '../../../encoding/codec/peer-protocol.js';
import type { Role } from '../role.js';

export interface LivenessCheckOptions extends ClusterContext {
  readonly role: Role;
}

type LivenessRequest = { readonly kind: 'role' };
type LivenessResponse = { readonly clock: Revision };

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
  readonly #options: LivenessCheckOptions;
  readonly #endpoint: RpcEndpoint<LivenessRequest, LivenessResponse>;

  constructor(options: LivenessCheckOptions) {
    this.#options = options;
    this.#endpoint = new RpcEndpoint(options, MIRROR_ROLL_CALL, TIMEOUT_MS, async () => {
      await options.role.latest();
      return { clock: options.host.now() };
    });
  }

  /** All nodes except the `silent` nodes now know the role stored before this call. `clock` is their highest clock. */
  async run(): Promise<{ readonly clock: Revision; readonly silent: readonly string[] }> {
    const { nodeId, others, clock, roundTrips } = this.#options;
    const nodes = [nodeId, ...others()];
    const timeoutMs = TIMEOUT_MS + ROUND_TRIPS * roundTrips.longestMs;
    const { confirmations, pending } = await barrier(clock, nodes, timeoutMs, (node, leftMs) =>
      this.#endpoint.call(node, { kind: 'role' }, leftMs),
    );
    const joined = others().filter((node) => !nodes.includes(node));
    return { clock: Math.max(0, ...confirmations.map((each) => each.clock)), silent: [...pending, ...joined] };
  }
}
