import { reportUnexpected, writeAnswer, type AnswerTarget } from '../http/response/answer.js';
import { addDataRoutes } from '../http/data-routes.js';
import { Exchange } from '../http/exchange.js';
import { contextOf, type HttpServerOptions } from '../http/http-server.js';
import { openServer, type HttpServer } from '../http/open-server.js';
import { ROUTE_MANAGEMENT } from '../../observability/metrics.js';
import type { RecentSlowRequests } from '../../observability/recent-slow-requests.js';
import { addAccessRoutes, type AccessCalls } from '../operations/management/auth.js';
import { addBackupRoutes, type BackupCalls } from '../operations/management/backup.js';
import { clusterStatus, type ClusterStatus } from './cluster-status.js';
import { addConsoleRoutes, type ConsoleFile } from '../operations/management/console.js';
import { STEP_SECONDS, type MetricsHistory, type NodeHistory } from '../../observability/metrics-history.js';
import { changeLeader, changeNode, membersStatus, removeNode, type Members } from './members.js';
import { askAllNodes } from './node-statuses.js';
import { OPENAPI } from '../operations/openapi.js';

export interface ManagementServerOptions extends Omit<HttpServerOptions, 'access' | 'logins'> {
  readonly members: Members;
  /** Default: nobody has to say who he is. */
  readonly accessCalls?: AccessCalls;
  /** Default: the routes about backups are missing. */
  readonly backups?: BackupCalls;
  /** Asks another node for its status. */
  readonly askStatus: (nodeId: string, timeoutMs: number) => Promise<ClusterStatus>;
  /** Asks another node for its last hour. */
  readonly askHistory: (nodeId: string, timeoutMs: number) => Promise<NodeHistory>;
  /** Raises the cluster version as far as all nodes can run it, and resolves with that version. */
  readonly upgrade: () => Promise<number>;
  /** Merges all tables; resolves when that is done. */
  readonly compact: () => Promise<unknown>;
  readonly history: Pick<MetricsHistory, 'samples'>;
  readonly recentSlowRequests: Pick<RecentSlowRequests, 'items' | 'thresholdMs'>;
  /** Default: the node has no console. */
  readonly consoleFiles?: readonly ConsoleFile[];
}

const PROMETHEUS_TEXT = 'text/plain; version=0.0.4; charset=utf-8';
const metric = ROUTE_MANAGEMENT;
/** A second call leads to the same state, so these need not remember an `Idempotency-Key`. */
const REPEATABLE = {
  metric,
  right: 'admin',
  ignoresQuery: true,
  honouredHeaders: new Set(['idempotency-key']),
} as const;
/** Of all bodies that are being received. The port for programs has a limit of its own. */
const MAX_BODIES_BYTES = 64 << 20;

/**
 * The management API (docs/reference/http-api.md), the calls for data and the console. Rejects with
 * `configuration` when the port is taken.
 */
export async function startManagementServer(options: ManagementServerOptions): Promise<HttpServer> {
  const { members, metrics, service, accessCalls } = options;
  const access = accessCalls?.access.known ?? null;
  const context = contextOf({ maxBodiesBytes: MAX_BODIES_BYTES, ...options, access });
  const answerJson = (target: AnswerTarget, status: number, body: object): void =>
    writeAnswer(target, status, 'application/json', JSON.stringify(body));
  const ownStatus = (): ClusterStatus =>
    clusterStatus(service.status(), service.readiness().ready, membersStatus(members));

  return openServer(options, context, (routes) => {
    addConsoleRoutes(routes, options.consoleFiles ?? []);
    addDataRoutes(routes, 'management', { ...options, logins: accessCalls?.logins });
    routes.read('/livez', {
      metric,
      right: 'anybody',
      isUnlimited: true,
      ignoresQuery: true,
      handle: (target) => answerJson(target, 200, { status: 'live' }),
    });
    routes.read('/readyz', {
      metric,
      right: 'anybody',
      isUnlimited: true,
      parameters: new Set(['verbose']),
      handle(target, _request, query) {
        const { ready, checks } = service.readiness();
        const shown = query.has('verbose') ? checks : checks.filter(({ ok }) => !ok);
        const status = ready ? 'ready' : 'not ready';
        const body = { status, nodeId: service.nodeId, ...(shown.length > 0 ? { checks: shown } : {}) };
        answerJson(target, ready ? 200 : 503, body);
      },
    });
    routes.read('/metrics', {
      metric,
      right: 'metrics',
      isUnlimited: true,
      ignoresQuery: true,
      handle(target) {
        const exchange = new Exchange(target);
        metrics.text().then(
          (text) => exchange.answer(200, PROMETHEUS_TEXT, text),
          (error: unknown) => exchange.fail(error),
        );
      },
    });
    routes.read('/api/v1/cluster', {
      metric,
      right: 'metrics',
      ignoresQuery: true,
      handle: (target) => answerJson(target, 200, ownStatus()),
    });
    routes.read('/api/v1/cluster/nodes', {
      metric,
      right: 'metrics',
      handle(target) {
        const exchange = new Exchange(target);
        const status = ownStatus();
        askAllNodes(status, status, options.askStatus).then(
          (statuses) => exchange.answer(200, 'application/json', JSON.stringify(statuses)),
          (error: unknown) => exchange.fail(error),
        );
      },
    });
    routes.read('/api/v1/cluster/history', {
      metric,
      right: 'metrics',
      handle(target) {
        const exchange = new Exchange(target);
        const own = { nodeId: service.nodeId, samples: options.history.samples };
        askAllNodes(ownStatus(), own, options.askHistory).then(
          (all) => exchange.answer(200, 'application/json', JSON.stringify({ stepSeconds: STEP_SECONDS, ...all })),
          (error: unknown) => exchange.fail(error),
        );
      },
    });
    routes.read('/api/v1/history', {
      metric,
      right: 'metrics',
      handle: (target) => answerJson(target, 200, { stepSeconds: STEP_SECONDS, samples: options.history.samples }),
    });
    routes.read('/api/v1/slow-requests', {
      metric,
      right: 'metrics',
      handle(target) {
        const { items, thresholdMs } = options.recentSlowRequests;
        // Infinity becomes null.
        answerJson(target, 200, { thresholdMs, items });
      },
    });
    routes.read('/openapi.json', {
      metric,
      right: 'anybody',
      ignoresQuery: true,
      handle: (target) => answerJson(target, 200, OPENAPI),
    });
    routes.write('post', '/api/v1/cluster/nodes', {
      ...REPEATABLE,
      takesBody: true,
      handle: (target) => changeNode(members, new Exchange(target)),
    });
    routes.write('delete', '/api/v1/cluster/nodes/:id', {
      ...REPEATABLE,
      handle: (target, request) => removeNode(members, new Exchange(target), request.getParameter(0) ?? ''),
    });
    routes.write('post', '/api/v1/cluster/partitions/:partition/leader', {
      ...REPEATABLE,
      takesBody: true,
      handle: (target, request) => changeLeader(members, new Exchange(target), request.getParameter(0) ?? ''),
    });
    routes.write('post', '/api/v1/cluster/upgrade', {
      metric,
      right: 'admin',
      handle(target) {
        const exchange = new Exchange(target);
        options.upgrade().then(
          (version) => exchange.answer(200, 'application/json', JSON.stringify({ version })),
          (error: unknown) => exchange.fail(error),
        );
      },
    });
    routes.write('post', '/api/v1/compact', {
      ...REPEATABLE,
      handle: (target) => compact(options, new Exchange(target)),
    });
    if (accessCalls !== undefined) addAccessRoutes(routes, accessCalls, options.backups);
    if (options.backups !== undefined) addBackupRoutes(routes, options.backups);
    routes.others(
      'there are / for browsers, /api/v1/kv/ and the other calls for data, /livez, /readyz, /metrics, /openapi.json, /api/v1/cluster, /api/v1/cluster/nodes, /api/v1/cluster/history, /api/v1/history, /api/v1/slow-requests, ' +
        'POST /api/v1/cluster/nodes, DELETE /api/v1/cluster/nodes/{id}, POST /api/v1/cluster/partitions/{partition}/leader, POST /api/v1/cluster/upgrade, POST /api/v1/compact, /api/v1/auth, /api/v1/backup',
    );
  });
}

/** Answers when the compaction is done. The compaction goes on when the client leaves. */
function compact(options: ManagementServerOptions, exchange: Exchange): void {
  const startedMs = options.clock.monotonicMs();
  options.compact().then(
    () => {
      const durationMs = Math.round(options.clock.monotonicMs() - startedMs);
      exchange.answer(200, 'application/json', JSON.stringify({ compacted: true, durationMs }));
    },
    (error: unknown) => {
      if (exchange.isOpen) exchange.fail(error);
      else reportUnexpected(exchange, error);
    },
  );
}
