// Each node knows its own load, slow requests and disk. The node that an operator calls collects them from the others,
// and hides the names that the operator may not see.

import type { DiskUsageJson, SlowRequestJson } from '../../base/diagnosis-json.ts';
import { CairnError } from '../../base/errors.ts';
import { prefixRange } from '../../base/key-ranges.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Clock } from '../../ports/clock.ts';
import { DiskError } from '../../ports/disk.ts';
import { jsonCodec, NOTHING, type Rpc } from '../../replication/peers/rpc.ts';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { DiagnosisCalls, LoadRequest } from '../api/operations/management/calls.ts';
import type { LoadProfiler, NodeLoad } from '../observability/load-profiler.ts';
import type { RecentSlowRequests } from '../observability/slow-requests.ts';
import { diskUsageOf } from './disk-usage.ts';
import type { Node } from './node.ts';

const LOAD: Rpc<LoadRequest, NodeLoad> = {
  number: peerWire.Rpc.LOAD,
  request: jsonCodec('a request for the load', ({ durationMs, limit }) => durationMs > 0 && limit > 0),
  response: jsonCodec('the load of a node'),
};
const SLOW_REQUESTS: Rpc<null, { readonly nodeId: string; readonly items: readonly SlowRequestJson[] }> = {
  number: peerWire.Rpc.SLOW_REQUESTS,
  request: NOTHING,
  response: jsonCodec('the slow requests of a node'),
};
const DISK_USAGE: Rpc<null, DiskUsageJson> = {
  number: peerWire.Rpc.DISK_USAGE,
  request: NOTHING,
  response: jsonCodec('the disk usage of a node'),
};

interface Observers {
  readonly profiler: LoadProfiler;
  readonly slowRequests: RecentSlowRequests;
  readonly clock: Clock;
}

/** Serves the other nodes, and returns the calls that reach any node, including this one. */
export function serveDiagnosis(node: Node, { profiler, slowRequests, clock }: Observers): DiagnosisCalls {
  const { peers, engine, host } = node;
  const { nodeId: self } = node.identity;
  const serve = <Request, Response>(rpc: Rpc<Request, Response>, answer: (request: Request) => Promise<Response>) => {
    peers.serve(rpc, answer);
    return (nodeId: string, timeoutMs: number, request: Request): Promise<Response> =>
      nodeId === self ? answer(request) : peers.call(rpc, nodeId, request, timeoutMs);
  };
  // Concurrent callers share one sample of the tables.
  let sampling: Promise<DiskUsageJson> | null = null;
  const sampleDisk = (): Promise<DiskUsageJson> =>
    diskUsageOf(node, clock)
      .catch(unreadable)
      .finally(() => (sampling = null));
  return {
    load: serve(LOAD, async ({ durationMs, limit }) => ({
      nodeId: self,
      ...(await profiler.observe(durationMs, limit)),
    })),
    slowRequests: serve(SLOW_REQUESTS, async () => ({ nodeId: self, items: slowRequests.items })),
    diskUsage: serve(DISK_USAGE, () => (sampling ??= sampleDisk())),
    estimateKeys(prefix) {
      const spaces = host.groups.flatMap(({ isPresent, replicaId }) =>
        isPresent ? spaceOf(replicaId, USER_DATA) : [],
      );
      const rows = engine.estimateRows({ spaces, ...prefixRange(prefix) });
      return Math.round((rows * host.groups.length) / Math.max(1, spaces.length));
    },
  };
}

/** An RPC that fails with another error than a `CairnError` ends the process. */
function unreadable(error: unknown): never {
  if (!(error instanceof DiskError)) throw error;
  throw new CairnError('disk_error', `the node cannot read its tables: ${error.message}`, { cause: error });
}
