import { errorOrThrow, splitRefused } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { Backoff } from '../../ports/backoff.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { RpcEndpoint } from '../../replication/cluster/leader-rpc.ts';
import type { ClusterMap } from '../../replication/cluster/members/cluster-map.ts';
import type { Seal } from '../../replication/cluster/members/split-state.ts';
import type { StepRequest, StepResponse } from './requests.ts';
import type { SplitTuning } from './tuning.ts';

const SEAL_PAUSES_MS = [5, 50] as const;

export interface SwitchAttemptOptions extends Pick<ClusterContext, 'host' | 'clock' | 'roundTrips'> {
  readonly steps: Pick<RpcEndpoint<StepRequest, StepResponse>, 'call'>;
  readonly splitTuning: SplitTuning;
}

/** Holding, sealing and preparing take this many round trips together. */
const ROUND_TRIPS = 8;

/**
 * The first phase of the two-phase commit that switches all nodes. `map` is the version in which the stage became
 * `sealing`. Resolves when all its nodes are prepared, and otherwise rejects with the reason. With `mustDrain`, it also
 * rejects if a request of a client is still in progress.
 */
export async function prepareSwitch(options: SwitchAttemptOptions, map: ClusterMap, mustDrain: boolean): Promise<void> {
  const { host, clock, roundTrips, splitTuning } = options;
  const attempt = map.epoch;
  const time = new Backoff(clock, splitTuning.attemptMs + ROUND_TRIPS * roundTrips.longestMs, ...SEAL_PAUSES_MS);
  const askAll = (request: StepRequest): Promise<StepResponse[]> => askNodes(options, map, request, time.leftMs);
  const holds = await askAll({ kind: 'hold', attempt });
  const busy = map.nodes.find((_, i) => holds[i]!.isDrained !== true);
  if (busy !== undefined && mustDrain) throw splitRefused(`node ${busy.nodeId} has a long request in progress`);
  const seals = new Map<number, Seal>();
  for (let partitions = host.groups.map(({ partition }) => partition); ; await time.pause()) {
    const responses = await askAll({ kind: 'seal', attempt, partitions });
    for (const seal of responses.flatMap((response) => response.seals ?? [])) seals.set(seal.partition, seal);
    partitions = partitions.filter((partition) => !seals.has(partition));
    if (partitions.length === 0) break;
    if (time.areOver) throw splitRefused(`partition ${partitions[0]} has no leader, or an unfinished transaction`);
  }
  failpoint('split-all-sealed');
  const preparing = askAll({
    kind: 'prepare',
    attempt,
    seals: host.groups.map((_, partition) => seals.get(partition)!),
  });
  if (bugPlanted('split-commit-unprepared')) preparing.catch(errorOrThrow);
  else await preparing;
  failpoint('split-all-prepared');
}

/** Resolves with the responses of all nodes of the map, or rejects with the first failure. */
export function askNodes(
  { steps, clock }: SwitchAttemptOptions,
  { nodes }: ClusterMap,
  request: StepRequest,
  timeoutMs: number,
): Promise<StepResponse[]> {
  return Promise.all(nodes.map(({ nodeId }) => askNode({ steps, clock }, nodeId, request, timeoutMs)));
}

/** The timeout also applies if the node is this node. */
export function askNode(
  { steps, clock }: Pick<SwitchAttemptOptions, 'steps' | 'clock'>,
  nodeId: string,
  request: StepRequest,
  timeoutMs: number,
): Promise<StepResponse> {
  const silent = `node ${nodeId} does not respond in time`;
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(timeoutMs, () => reject(splitRefused(silent)));
    const failed = (error: unknown): void => {
      const { code, message } = errorOrThrow(error);
      const isSilent = code === 'unavailable' || code === 'deadline_exceeded';
      reject(splitRefused(isSilent ? silent : `node ${nodeId}: ${message}`));
    };
    void steps
      .call(nodeId, request, Math.max(1, Math.ceil(timeoutMs)))
      .then(resolve, failed)
      .finally(() => timer.cancel());
  });
}
