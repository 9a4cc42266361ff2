// Only the leader of a Raft group can change it, and leadership moves at any time. So a caller looks up the leader,
// calls it (without the network if it is this node), and retries with backoff when that node refuses. The two classes
// here differ in what they do when a response is lost: `RpcEndpoint` sends the request again, so its requests must be
// idempotent. `LeaderCalls` sends a request at most once, as two-phase commit needs. Client requests use a separate,
// faster path in database/service/routing/.
//
// Idempotence does not suffice for a change: the attempt that seemed lost may arrive after the call has returned, and
// undo a later change. So each attempt names the state that it may change, by a setting's epoch or by a `fence`.
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Group } from '../groups/group.ts';
import { jsonCodec, type Rpc } from '../peers/rpc.ts';
import type { Caller } from '../../ports/admission-queue.ts';
import { Backoff } from '../../ports/backoff.ts';
import type { ClusterContext } from './context.ts';
import type { PartitionMap } from './partition-map.ts';

/** These errors guarantee that the request was not executed, so it can be retried on another leader. */
const REFUSALS: ReadonlySet<string> = new Set(['not_leader', 'not_ready', 'shutting_down', 'unavailable']);
/** An idempotent request is also repeated if it may have been executed. */
export const RETRYABLE: ReadonlySet<string> = new Set([...REFUSALS, 'overloaded', 'deadline_exceeded']);
/** The first and the longest pause between two attempts. */
const GROUP_PAUSES_MS = [20, 500] as const;
const PARTITION_PAUSES_MS = [2, 50] as const;

/**
 * Repeats `attempt` while it rejects with a retryable CairnError. If the time runs out, it resolves
 * with the last such error. It rejects with any other error.
 */
export async function retry<T>(
  backoff: Backoff,
  attempt: () => Promise<T>,
  isRetryable: (error: CairnError) => boolean = () => true,
): Promise<T | CairnError> {
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof CairnError) || !isRetryable(error)) throw error;
      if (backoff.areOver) return error;
    }
    await backoff.pause();
  }
}

/**
 * Runs an idempotent `attempt` with the id of the group's leader, and retries until the request
 * timeout. After `deadline_exceeded` it may have taken effect. `first` is the node to try first.
 */
export async function withLeader<T>(
  { host, clock, requestTimeoutMs }: ClusterContext,
  group: Group,
  attempt: (leader: string) => Promise<T>,
  first: string | null = null,
): Promise<T> {
  let hint = first;
  const result = await retry(
    new Backoff(clock, requestTimeoutMs, ...GROUP_PAUSES_MS),
    async () => {
      const leader = hint ?? host.leaderOf(group);
      if (leader === null) throw new CairnError('unavailable', `${group.name} has no leader now; retry`);
      try {
        return await attempt(leader);
      } catch (error) {
        const named = error instanceof CairnError ? error.extra?.['leader'] : null;
        hint = typeof named === 'string' && named !== leader ? named : null;
        throw error;
      }
    },
    ({ code }) => RETRYABLE.has(code),
  );
  if (result instanceof CairnError) throw result;
  return result;
}

/** An RPC for rare requests, as JSON. `kinds` has a validator for each kind of request. */
export function jsonRpc<Request extends { readonly kind: string }, Response extends object>(
  number: number,
  subject: string,
  kinds: { readonly [Kind in Request['kind']]: (request: Request & { readonly kind: Kind }) => boolean },
  isResponse?: (response: Response) => boolean,
): Rpc<Request, Response> {
  const isRequest = (request: Request): boolean =>
    Object.hasOwn(kinds, request.kind) && kinds[request.kind as Request['kind']](request);
  return {
    number,
    request: jsonCodec(`a request about ${subject}`, isRequest),
    response: jsonCodec(`a response about ${subject}`, isResponse),
  };
}

/** A request that is sent with `RpcEndpoint.callLeader`. */
export interface Fenced {
  /** Absent if a node calls itself, because such an attempt is never abandoned. */
  readonly fence?: number | undefined;
}

/**
 * The leader calls this right before it makes a change. `current` is a number above 0 that rises with each such change.
 * The rejection tells that number to the caller, which sends it with its next attempt. An abandoned attempt has no
 * next attempt, so it cannot take effect after a later change (rule settings-compare-and-swap).
 */
export function checkFence({ fence }: Fenced, current: number, subject: string): void {
  if (fence === undefined || fence === current || bugPlanted('setting-epoch-unchecked')) return;
  throw new CairnError('not_ready', `${subject} was changed at the same time; retry`, { extra: { fence: current } });
}

/** `from` is the id of the calling node, or null if this node calls itself. */
type EndpointHandler<Request, Response> = (request: Request, from: string | null) => Promise<Response>;

/** Both ends of an RPC: it serves the other nodes, and calls any node, this one included. */
export class RpcEndpoint<Request, Response> {
  readonly #context: ClusterContext;
  readonly #rpc: Rpc<Request, Response>;
  readonly #handle: EndpointHandler<Request, Response>;
  readonly #timeoutMs: number;

  /** `timeoutMs` limits one call to another node. */
  constructor(
    context: ClusterContext,
    rpc: Rpc<Request, Response>,
    timeoutMs: number,
    handle: EndpointHandler<Request, Response>,
  ) {
    this.#context = context;
    this.#rpc = rpc;
    this.#handle = handle;
    this.#timeoutMs = timeoutMs;
    context.serve(rpc, handle);
  }

  call(nodeId: string, request: Request, timeoutMs: number = this.#timeoutMs): Promise<Response> {
    const { nodeId: self, ask } = this.#context;
    return nodeId === self ? this.#handle(request, null) : ask(this.#rpc, nodeId, request, timeoutMs);
  }

  /** Calls the leader of a group by the rules of `withLeader`, with the fence that `checkFence` asks for. */
  callLeader(request: Request, group: Group = this.#context.host.meta, first?: string | null): Promise<Response> {
    const { nodeId: self, clock, requestTimeoutMs } = this.#context;
    const deadlineMs = clock.monotonicMs() + requestTimeoutMs;
    // A rejected fence needs no pause. Of several concurrent changes, one succeeds in each round.
    const attempt = (leader: string, fence: number | undefined): Promise<Response> =>
      this.call(leader, { ...request, fence }).catch((error: unknown) => {
        const current = errorOrThrow(error).extra?.['fence'];
        if (typeof current !== 'number' || clock.monotonicMs() >= deadlineMs) throw error;
        return attempt(leader, current);
      });
    return withLeader(this.#context, group, (leader) => attempt(leader, leader === self ? undefined : 0), first);
  }
}

export interface LeaderCallsOptions extends Pick<ClusterContext, 'ask' | 'clock'> {
  readonly map: PartitionMap;
}

/** Handles a request about a partition that this node leads. It never throws, but rejects. */
export type LocalAnswer<Request, Response> = (request: Request) => Promise<Response>;

/** Calls the leaders of partitions, on this node and on others. */
export class LeaderCalls {
  readonly #options: LeaderCallsOptions;

  constructor(options: LeaderCallsOptions) {
    this.#options = options;
  }

  knowsLeaderOf(partition: number): boolean {
    return this.#options.map.leaderOf(partition) !== null;
  }

  /**
   * Calls the partition's leader, and retries if leadership has moved. Rejects with `unavailable` at the deadline, or
   * with the leader's error. A request whose response is lost is not retried, nor is a request whose caller has gone.
   */
  ask<Request, Response>(
    partition: number,
    rpc: Rpc<Request, Response>,
    request: Request,
    local: LocalAnswer<Request, Response>,
    deadlineMs: number,
    caller?: Caller,
  ): Promise<Response> {
    const { map, ask, clock } = this.#options;
    let backoff: Backoff | null = null;
    // Avoiding `retry` and async functions halves the cost of the common case, in which the first attempt succeeds.
    const once = (): Promise<Response> => {
      const leader = map.leaderOf(partition);
      if (leader === null)
        return again(new CairnError('not_leader', `this node knows no leader of partition ${partition} at the moment`));
      if (leader.isLocal) return local(request).catch(again);
      const { nodeId } = leader;
      return ask(rpc, nodeId, request, Math.max(1, deadlineMs - clock.monotonicMs())).catch((error: unknown) => {
        if (error instanceof CairnError && REFUSALS.has(error.code)) map.refused(partition, nodeId, leaderIn(error));
        return again(error);
      });
    };
    const again = async (error: unknown): Promise<Response> => {
      if (!(error instanceof CairnError)) throw error;
      if (!isRefusal(error)) throw error;
      backoff ??= new Backoff(clock, deadlineMs - clock.monotonicMs(), ...PARTITION_PAUSES_MS);
      if (!backoff.areOver) {
        await backoff.pause();
        if (caller?.isOpen !== false) return once();
      }
      throw new CairnError('unavailable', `no leader of partition ${partition} answered: ${error.message}`);
    };
    return once();
  }
}

/** Whether the request was certainly not executed. */
export function isRefusal({ code, extra }: CairnError): boolean {
  return REFUSALS.has(code) && extra?.['outcome'] !== 'unknown';
}

/** The leader that a refusal names, or null. */
function leaderIn({ code, extra }: CairnError): string | null {
  const named = extra?.['leader'];
  return code === 'not_leader' && typeof named === 'string' ? named : null;
}
