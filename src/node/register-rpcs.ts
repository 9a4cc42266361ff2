import type { Access } from '../access/access.js';
import { partRefusal } from '../access/part-refusal.js';
import { ACCESS } from '../access/requests.js';
import type { Backups } from '../backup/backups.js';
import { BACKUP } from '../backup/requests.js';
import { CairnError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { LOWEST_VERSION } from '../base/versions.js';
import { clusterStatus, STATUS } from '../api/management/cluster-status.js';
import { membersStatus } from '../api/management/members.js';
import { ForwardedCalls } from '../api/forwarded/forwarded-calls.js';
import type { GroupHost } from '../groups/group-host.js';
import type { ClusterVersion } from '../cluster/members/cluster-version.js';
import type { Membership } from '../cluster/members/membership.js';
import { nodeReport, REPORT } from '../cluster/members/node-report.js';
import { MEMBERSHIP } from '../cluster/members/requests.js';
import { UPGRADE, type Upgrade } from '../cluster/members/upgrade.js';
import type { PeerTransport } from '../peers/transport.js';
import type { Clock } from '../ports/clock.js';
import type { CommitFences } from '../reads/timestamps/commit-fences.js';
import { INSTANT } from '../reads/timestamps/timestamp-round.js';
import type { NodeService } from '../service/node-service.js';
import { PART } from '../reads/parts/part-reads.js';
import type { PartServer } from '../reads/parts/part-server.js';
import { RUN } from '../reads/runs/run-rpc.js';
import type { RunServer } from '../reads/runs/run-server.js';
import { CLAIM, FIND_RECORD, WRITE_CLAIM } from '../writes/idempotency/claim-rpcs.js';
import type { IdempotencyReservations } from '../writes/idempotency/reservations.js';
import type { PartitionMap } from '../cluster/partition-map.js';
import { CALL } from '../service/routing/routed-call.js';
import { SCHEMAS } from '../schemas/requests.js';
import type { Schemas } from '../schemas/schemas.js';
import { END_LOCK, LOCK, OUTCOMES } from '../transactions/rpcs.js';
import type { Transactions } from '../transactions/transactions.js';
import { CHANGES } from '../watch/changes-rpc.js';
import type { Watches } from '../watch/watches.js';

export interface AnswerParts {
  readonly host: GroupHost;
  readonly localService: NodeService;
  readonly map: PartitionMap;
  readonly membership: Membership;
  readonly version: ClusterVersion;
  readonly upgrade: Upgrade;
  readonly peers: PeerTransport;
  readonly holds: CommitFences;
  readonly partServer: PartServer;
  readonly runServer: RunServer;
  readonly transactions: Transactions;
  readonly claims: IdempotencyReservations;
  readonly watches: Watches;
  readonly schemas: Schemas;
  readonly access: Access;
  readonly backups: Backups | null;
}

export interface AnswerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly maxValueBytes: number;
}

/** Registers a handler for each kind of question that other nodes ask. */
export function registerRpcs(
  { clock, logger, maxValueBytes }: AnswerOptions,
  {
    host,
    localService,
    map,
    membership,
    version,
    upgrade,
    peers,
    holds,
    partServer,
    runServer,
    transactions,
    claims,
    watches,
    schemas,
    access,
    backups,
  }: AnswerParts,
): void {
  const calls = new ForwardedCalls({
    local: localService,
    map,
    access: access.known,
    clock,
    logger,
    onWrite: (partition, through) => host.writeOrigins.cameThrough(partition, through),
    limits: { maxValueBytes },
  });
  peers.serve(CALL, (call, from, timeoutMs) => calls.handle(call, from, timeoutMs));
  peers.serve(CLAIM, claims.answer);
  peers.serve(WRITE_CLAIM, claims.answer);
  peers.serve(FIND_RECORD, claims.findRecord);
  peers.serve(INSTANT, (step) => holds.handle(step));
  peers.serve(PART, async (part) => {
    const refusal = partRefusal(access.known, part);
    if (refusal !== null) throw refusal;
    return partServer.handle(part);
  });
  peers.serve(RUN, (question) => runServer.handle(question));
  peers.serve(CHANGES, (question) => watches.elsewhere.answer(question));
  const { participants, coordinator } = transactions;
  peers.serve(LOCK, (question, _from, timeoutMs) => participants.answerLock(question, timeoutMs));
  peers.serve(END_LOCK, (question) => participants.answerEnd(question));
  peers.serve(OUTCOMES, ({ attempts, instant }) =>
    Promise.all(attempts.map((attempt) => coordinator.outcomeOf(attempt, instant))),
  );
  peers.serve(REPORT, async () => nodeReport(host.groups));
  if (backups !== null) peers.serve(BACKUP, (question) => backups.handle(question));
  peers.serve(ACCESS, (question) => access.handle(question));
  peers.serve(SCHEMAS, (question) => schemas.handle(question));
  peers.serve(MEMBERSHIP, (question, from) => membership.answer(question, from));
  peers.serve(UPGRADE, (question) => upgrade.handle(question));
  peers.serve(STATUS, async () =>
    clusterStatus(localService.status(), localService.readiness().ready, membersStatus(membership)),
  );
  // A node that wants to join asks any node. This one passes the question to the node that can
  // answer it.
  peers.serveStrangers(MEMBERSHIP, async (question, { highestVersion }) => {
    if (question.kind !== 'join')
      throw new CairnError('protocol_error', `expected a question to join, found ${question.kind}`);
    // The leader compares it with the cluster version. But a leader of the lowest version would take any release.
    if (highestVersion < LOWEST_VERSION) {
      throw new CairnError('membership_refused', version.tooOldReason(question.nodeId, highestVersion)!);
    }
    return membership.request({ ...question, highestVersion });
  });
}
