import type { TestContext } from 'node:test';
import type { HttpServer } from '../../../../src/server/api/http/http-server.ts';
import { Metrics } from '../../../../src/server/observability/metrics.ts';
import {
  startManagementServer,
  type ManagementServerOptions,
} from '../../../../src/server/api/management/management-server.ts';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { etcdError } from '../../../../src/database/commands/etcd/errors.ts';
import { NodeHttp } from '../../../../src/platform/http/node-http.ts';
import { NodeClock } from '../../../../src/platform/node-clock.ts';
import { NodeRandom } from '../../../../src/platform/node-random.ts';
import { memoryAccess } from '../../../database/access/memory-access.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';
import { memoryIndexes } from '../http/memory-indexes.ts';
import { memorySchemas } from '../http/memory-schemas.ts';

/** A management port over an in-memory service, closed when the test ends. */
export async function startMemoryManagement(
  t: TestContext,
  options: Partial<ManagementServerOptions>,
): Promise<HttpServer> {
  const unexpected = (): Promise<never> => Promise.reject(new Error('nobody asks'));
  const server = await startManagementServer({
    host: '127.0.0.1',
    port: 0,
    http: new NodeHttp(),
    service: new MemoryService(),
    schemas: memorySchemas(),
    indexes: memoryIndexes(),
    metrics: new Metrics(),
    clock: new NodeClock(),
    random: new NodeRandom(),
    logger: SILENT_LOGGER,
    members: {
      map: null,
      moves: null,
      redundancy: null,
      zones: null,
      request: unexpected,
      lead: unexpected,
      acceptCopies: unexpected,
    },
    accessCalls: memoryAccess(),
    backups: null,
    feeds: null,
    mirror: {
      lacksBackup: false,
      status: () => ({ role: 'source', revision: 0 }),
      promote: unexpected,
      forgetStandby: unexpected,
      forgetFormerSource: unexpected,
    },
    etcdKeyspace: {
      group: { partition: 0 },
      leader: null,
      position: () => Promise.reject(etcdError('not_enabled')),
      enable: unexpected,
    },
    etcdLeases: { page: async () => ({ items: [] }), keys: async () => ({ items: [], count: 0 }) },
    etcdEndpoints: unexpected,
    settings: { restore: unexpected },
    upgrade: unexpected,
    splits: { status: { partitions: 64, automatic: false, split: null }, hasFixedCount: false, request: unexpected },
    askStatus: unexpected,
    askHistory: unexpected,
    integrity: { ofNode: unexpected },
    compact: unexpected,
    history: { samples: [] },
    recentSlowRequests: { items: [], thresholdMs: Infinity },
    diagnosis: { load: unexpected, slowRequests: unexpected, diskUsage: unexpected, estimateKeys: () => 0 },
    ...options,
  });
  t.after(() => server.close());
  return server;
}
