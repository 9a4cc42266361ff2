import { gzipSync } from 'node:zlib';
import { createNodeJobs } from '../../../sim/node-jobs.ts';
import type { NodeJobs } from '../../../src/server/node/node-jobs.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { SimLogWriter } from '../../../sim/ports/sim-log-writer.ts';
import { SimNetwork } from '../../../sim/ports/sim-network.ts';
import type { SimMachine } from '../../../sim/sim-machine.ts';

/** Options of a node that is alone on a simulated network. */
export function aloneOn(machine: SimMachine): NodeOptions {
  const { clock, disk, prng, random, scheduler } = machine;
  return {
    nodeId: 'n1',
    dataDir: '/data',
    partitions: 1,
    replicationFactor: 3,
    cluster: [],
    join: [],
    host: 'n1',
    peerPort: 9091,
    advertiseHost: '',
    clientPort: () => 0,
    memtableSizeBytes: 256 * 1024,
    blockCacheSizeBytes: 1024 * 1024,
    logSegmentSizeBytes: 64 * 1024,
    historyWindowMs: 600_000,
    requestTimeoutMs: 10_000,
    maxValueBytes: 14 * 1024,
    maxEntryBytes: 16 * 1024,
    disk,
    network: new SimNetwork({ scheduler, prng }).host('n1'),
    clock,
    random,
    executor: machine.executor<NodeJobs>(createNodeJobs(disk.blocking, gzipSync, machine.nonces)),
    logWriter: new SimLogWriter({ disk: disk.blocking, clock, latencyMs: () => 1 }),
    logger: SILENT_LOGGER,
    about: () => ({ version: '0', startedAtMs: 0, httpLibrary: '' }),
    onFatal: (error) => machine.scheduler.fail(error),
    onHangingDisk: () => machine.scheduler.fail(new Error('a write to the log does not return')),
    onReopen: () => machine.scheduler.fail(new Error('the only node has split')),
    onRemoved: () => machine.scheduler.fail(new Error('the only node was removed')),
    tuning: { ringBytes: 64 * 1024, formerPeersMs: 0 },
  };
}
