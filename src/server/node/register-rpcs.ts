import type { Access } from '../../database/access/access.ts';
import { partRefusal, stepRefusal } from '../../database/access/part-refusal.ts';
import { clusterStatus, STATUS } from '../api/management/cluster-status.ts';
import { membersStatus } from '../api/management/members.ts';
import { ForwardedCalls } from '../api/forwarded/forwarded-calls.ts';
import { ForwardedGets } from '../api/forwarded/forwarded-gets.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Membership } from '../../replication/cluster/members/membership.ts';
import type { NodeService } from '../../database/service/node-service.ts';
import type { Queries } from '../../database/queries/queries.ts';
import { QUERY_STEP } from '../../database/queries/step-rpc.ts';
import type { Reads } from '../../database/reads/open-reads.ts';
import { GETS } from '../../database/reads/quorum-reads/gets-rpc.ts';
import { PART } from '../../database/reads/replica-reads/replica-reads.ts';
import type { ReplicaReadServer } from '../../database/reads/replica-reads/replica-read-server.ts';
import { CLAIM, FIND_RECORD, WRITE_CLAIM } from '../../database/writes/idempotency/reservation-rpcs.ts';
import type { IdempotencyReservations } from '../../database/writes/idempotency/reservations.ts';
import type { PartitionMap } from '../../replication/cluster/partition-map.ts';
import { CALL } from '../../database/service/routing/routed-call.ts';
import { COORDINATE, RESOLVE, PREPARE, OUTCOMES } from '../../database/transactions/rpcs.ts';
import type { Transactions } from '../../database/transactions/transactions.ts';
import type { Splits } from '../../database/splits/splits.ts';
import { CHANGES } from '../../database/watch/changes-rpc.ts';
import type { Watches } from '../../database/watch/watches.ts';
import { throwIf } from '../api/problem.ts';
import type { ClientActivity } from '../observability/request-metrics.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';

export interface RpcHandlers extends ClusterContext, Pick<Reads, 'localGets' | 'confirmations'> {
  readonly localService: NodeService;
  readonly memory: MemoryBudget;
  readonly map: PartitionMap;
  readonly membership: Membership;
  readonly replicaReadServer: ReplicaReadServer;
  readonly queries: Queries;
  readonly transactions: Transactions;
  readonly claims: IdempotencyReservations;
  readonly watches: Watches;
  readonly splits: Pick<Splits, 'status' | 'hasFixedCount' | 'space'>;
  readonly access: Access;
  readonly mirror: { readonly lacksBackup: boolean };
  readonly activity: ClientActivity;
  readonly maxValueBytes: number;
}

/** Serves the RPCs of the data path. Settings, members and reads serve their own when they open. */
export function registerRpcs(handlers: RpcHandlers): void {
  const { host, clock, logger, serve, map, activity, maxValueBytes } = handlers;
  const { localService, membership, replicaReadServer, queries, transactions, claims, watches, splits, access } =
    handlers;
  const calls = new ForwardedCalls({
    local: localService,
    map,
    memory: handlers.memory,
    access: access.known,
    clock,
    logger,
    requestTimeoutMs: handlers.requestTimeoutMs,
    onWrite: (partition, through) => host.writeOrigins.cameThrough(partition, through),
    queuePool: handlers.queuePool,
    limits: { maxValueBytes },
  });
  serve(CALL, (call, from, timeoutMs) => {
    activity.forwardedCalls++;
    return calls.handle(call, from, timeoutMs);
  });
  const gets = new ForwardedGets({ ...handlers, access: access.known });
  serve(GETS, (request) => {
    activity.forwardedCalls++;
    return gets.handle(request);
  });
  serve(CLAIM, claims.answer);
  serve(WRITE_CLAIM, claims.answer);
  serve(FIND_RECORD, claims.findRecord);
  serve(PART, async (part, _from, timeoutMs) => {
    throwIf(partRefusal(access.known, part));
    return replicaReadServer.handle(part, timeoutMs);
  });
  serve(QUERY_STEP, async (step, _from, timeoutMs) => {
    throwIf(stepRefusal(access.known, step));
    return queries.steps.handle(step, timeoutMs);
  });
  serve(CHANGES, (request) => watches.elsewhere.handle(request));
  const { participants, coordinator } = transactions;
  serve(COORDINATE, (request, _from, timeoutMs) => coordinator.takeOver(request, timeoutMs));
  serve(PREPARE, (request, _from, timeoutMs) => participants.answerPrepare(request, timeoutMs));
  serve(RESOLVE, (request) => participants.answerResolve(request));
  serve(OUTCOMES, ({ attempts, readTimestamp }) =>
    Promise.all(attempts.map((attempt) => coordinator.outcomeOf(attempt, readTimestamp))),
  );
  serve(STATUS, async () =>
    clusterStatus(
      localService.status(),
      localService.readiness().ready,
      membersStatus(membership),
      membership.zones,
      splits,
      access.known.tokensInUse,
      handlers.mirror.lacksBackup,
    ),
  );
}
