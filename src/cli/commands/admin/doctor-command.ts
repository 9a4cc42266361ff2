import { existsSync, readdirSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import path from 'node:path';
import { Option, type Command } from 'commander';
import { build } from 'hdr-histogram-js';
import { sizeText } from '../../../client/management/size-text.ts';
import { loadedAllocator } from '../../../platform/process/allocator.ts';
import { readSystemFile } from '../../../platform/process/machine-limits.ts';
import { diskSpaceSync } from '../../../platform/disk/disk-space.ts';
import { isOutOfSpace } from '../../../ports/disk.ts';
import { NodeSyncDisk } from '../../../platform/disk/node-disk.ts';
import { storedIdentity } from '../../../server/config/earlier-reading.ts';
import { HTTP_SERVERS, type HttpServerName } from '../../../server/config/options.ts';
import { isOfFormat1 } from '../../../server/node/format-1/upgrade.ts';
import { outdatedReason } from '../../../server/node/upgrade-data.ts';
import { descriptorLimit } from '../../../platform/disk/descriptor-reserve.ts';
import { chooseServer } from '../../../platform/http/choose-server.ts';
import { glibcVersion } from '../../../platform/http/uws-library.ts';
import { addOutputOption, dataDirOption, timeoutOption, type OutputOptions } from '../../connect/connection-options.ts';
import { addTrustOptions } from '../../connect/fetch-node.ts';
import { checkCluster, type Finding } from './doctor-cluster.ts';
import { metadataFindings } from './doctor-metadata.ts';
import { portList, wholeNumber } from '../../input/numbers.ts';
import { colour, rawRows, say, warn, writeRows, type Terminal } from '../../terminal/output.ts';
import { addAccessOptions, type AccessOptions } from '../../connect/token-option.ts';
import { ListOption } from '../../input/repeated-flags.ts';

type Options = OutputOptions &
  AccessOptions & {
    readonly dataDir: string;
    readonly host: string;
    readonly ports: readonly number[];
    readonly syncs: number;
    readonly httpServer: HttpServerName;
    readonly tlsCert?: string;
    readonly management?: string;
    readonly timeoutMs: number;
  };

const GIBIBYTE = 2 ** 30;
const SLOW_SYNC_P99_MS = 20;
const LITTLE_SPACE_BYTES = 2 * GIBIBYTE;
const FEW_DESCRIPTORS = 4096;
const HTTP_CHECK = 'http library';
const PROBE_BYTES = 1 << 20;
const SECTOR_BYTES = 4096;

const MIB = 2 ** 20;

export function defineDoctor(doctor: Command, terminal: Terminal): void {
  doctor
    .addOption(dataDirOption('data directory of the node'))
    .option('--host <host>', 'address that the node listens on', '127.0.0.1')
    .addOption(
      new ListOption(
        '--ports <list>',
        'ports that the node will use, separated by commas; checks whether they are free',
        portList,
      ).default([8080, 8081, 9090, 9091], '8080,8081,9090,9091'),
    )
    .option(
      '--syncs <count>',
      "number of test writes with which to measure the disk's sync latency",
      wholeNumber(1),
      200,
    )
    .addOption(
      new Option(
        '--http-server <server>',
        'HTTP server library that the node will use, as in `cairn serve` (env: CAIRN_HTTP_SERVER)',
      )
        .choices(HTTP_SERVERS)
        .default(HTTP_SERVERS.find((name) => name === terminal.environment['CAIRN_HTTP_SERVER']) ?? 'auto'),
    )
    .addOption(
      new Option(
        '--tls-cert <file>',
        "the node's TLS certificate file, if it will use TLS; this affects which HTTP server library the node chooses",
      ).env('CAIRN_TLS_CERT'),
    )
    .option(
      '--management <address>',
      'management port of a running node, as host:port; ' +
        'also checks its cluster for an unfinished upgrade and for problems with zones, feeds or encryption',
    )
    .addOption(timeoutOption(5000))
    .addHelpText(
      'after',
      `
The exit code is 1 when something would keep a node from running. A port that is taken is a warning
only: the node may be running already.

With --management, the command also warns about these problems of a running cluster:
  - unreachable nodes, partitions without a leader, or missing copies
  - a token in use that expires soon
  - an unfinished upgrade
  - a zone whose outage would make data unavailable
  - too few or unequal zones, or round trips above 150 ms between zones
  - a feed that is lost, failing or more than 5 minutes behind
  - a partly encrypted cluster, or an unencrypted backup of encrypted nodes
  - a node that lacks the encryption key of the backup

Examples:
  cairn doctor
  cairn doctor --data-dir /var/lib/cairn -o json
  cairn doctor --management 127.0.0.1:8081`,
    )
    .action(runDoctor.bind(null, terminal));
  addOutputOption(addAccessOptions(doctor, addTrustOptions), 'table');
}

async function runDoctor(terminal: Terminal, options: Options): Promise<void> {
  const machine: Finding[] = [
    { check: 'node', status: 'ok', detail: process.version },
    glibc(),
    allocator(),
    httpServer(options),
    descriptors(),
    ...disk(options.dataDir, options.syncs),
    ...dataFormat(options.dataDir),
    ...(await metadataFindings(options.dataDir)),
    clock(),
    ...(await Promise.all(options.ports.map((port) => portFinding(options.host, port)))),
  ];
  const { management } = options;
  const cluster = management === undefined ? [] : await checkCluster({ ...options, management });
  const findings = [...machine, ...cluster];
  const rows = findings.map(({ check, status, detail }) => [check, status, detail]);
  const raw = rawRows(findings.map(({ check, status, detail }) => [status, check, detail]));
  await writeRows(terminal, options.output, findings, ['CHECK', 'STATUS', 'DETAIL'], rows, raw);
  const failed = findings.filter(({ status }) => status === 'fail');
  if (failed.length > 0)
    // The table cuts long details; this error has them in full.
    throw new Error(failed.map(({ check, detail }) => `${check}: ${detail}`).join('; '));
  const http = findings.find(({ check }) => check === HTTP_CHECK)!;
  if (options.output === 'table') say(terminal, `The HTTP port will use ${http.detail}.`);
  for (const { status, detail } of cluster) if (options.output === 'table' && status === 'warn') warn(terminal, detail);
  say(terminal, colour(terminal, 'green', 'A node can run here.'));
}

function glibc(): Finding {
  const version = glibcVersion();
  if (version !== undefined) return { check: 'glibc', status: 'ok', detail: version };
  const isLinux = process.platform === 'linux';
  return {
    check: 'glibc',
    status: isLinux ? 'fail' : 'ok',
    detail: isLinux ? 'none; musl is not supported' : process.platform,
  };
}

function allocator(): Finding {
  const system = glibcVersion() === undefined ? 'system' : 'glibc; use jemalloc if the node has less than 1 GiB';
  return { check: 'allocator', status: 'ok', detail: loadedAllocator() ?? system };
}

function httpServer(options: Options): Finding {
  try {
    const { description, reason } = chooseServer(options.httpServer);
    return { check: HTTP_CHECK, status: 'ok', detail: `${description}: ${reason}` };
  } catch (error) {
    return { check: HTTP_CHECK, status: 'fail', detail: (error as Error).message };
  }
}

function descriptors(): Finding {
  const limit = descriptorLimit();
  const isFew = limit < FEW_DESCRIPTORS;
  const remedy = isFew ? `; raise it to ${FEW_DESCRIPTORS} or more with ulimit -n` : '';
  return { check: 'open files', status: isFew ? 'warn' : 'ok', detail: `at most ${limit}${remedy}` };
}

/** Measures synced writes in a temporary file, on the disk of the data directory. */
function disk(dataDir: string, syncs: number): Finding[] {
  const system = new NodeSyncDisk();
  // Doctor creates no directory. It measures the nearest existing parent, which is on the same disk.
  let directory = path.resolve(dataDir);
  while (!system.exists(directory)) directory = path.dirname(directory);
  const probe = path.join(directory, `.cairn-doctor-${process.pid}`);
  try {
    const freeBytes = system.freeBytes(directory);
    const space: Finding = {
      check: 'free space',
      status: freeBytes < LITTLE_SPACE_BYTES ? 'warn' : 'ok',
      detail: `${sizeText(freeBytes)} in ${directory}`,
    };
    const file = system.open(probe, 'create');
    try {
      file.write(new Uint8Array(PROBE_BYTES), 0);
      file.sync();
    } finally {
      file.close();
    }
    return [syncLatency(system, probe, syncs), space];
  } catch (error) {
    // A node that has data starts on a full disk.
    if (isOutOfSpace(error) && system.exists(path.join(dataDir, 'log'))) {
      const detail = `the disk of ${directory} is full, or its quota is used up; see docs/operate/repair.md`;
      return [{ check: 'free space', status: 'warn', detail }];
    }
    return [{ check: 'disk', status: 'fail', detail: (error as Error).message }];
  } finally {
    if (system.exists(probe)) system.remove(probe);
  }
}

function dataFormat(dataDir: string): Finding[] {
  const identity = storedIdentity(dataDir);
  const reason = identity && outdatedReason(dataDir, identity);
  if (identity === null || reason === null) return [];
  const detail = isOfFormat1(identity) ? `${reason}. ${conversionSpace(dataDir)}` : reason;
  return [{ check: 'data format', status: 'fail', detail }];
}

function syncLatency(system: NodeSyncDisk, probe: string, syncs: number): Finding {
  const histogram = build({
    lowestDiscernibleValue: 1,
    highestTrackableValue: 60_000_000,
    numberOfSignificantValueDigits: 3,
  });
  const file = system.open(probe, 'dsync');
  const sector = new Uint8Array(SECTOR_BYTES).fill(1);
  try {
    for (let i = 0; i < syncs; i++) {
      const start = performance.now();
      file.write(sector, (i * SECTOR_BYTES) % PROBE_BYTES);
      histogram.recordValue(Math.round((performance.now() - start) * 1000));
    }
  } finally {
    file.close();
  }
  const [p50, p99] = [50, 99].map((percent) => histogram.getValueAtPercentile(percent) / 1000);
  return {
    check: 'synced write',
    status: p99! > SLOW_SYNC_P99_MS ? 'warn' : 'ok',
    detail: `p50 ${p50!.toFixed(2)} ms, p99 ${p99!.toFixed(2)} ms over ${syncs} writes of ${SECTOR_BYTES} bytes`,
  };
}

/** Revisions hold milliseconds since 2025. */
function clock(): Finding {
  const now = new Date();
  const source = readSystemFile('/sys/devices/system/clocksource/clocksource0/current_clocksource');
  const ok = now.getUTCFullYear() >= 2025 && now.getUTCFullYear() < 2094;
  return {
    check: 'clock',
    status: ok ? 'ok' : 'fail',
    detail: `${now.toISOString()}${source === '' ? '' : `, source ${source}`}`,
  };
}

function portFinding(host: string, port: number): Promise<Finding> {
  return new Promise((resolve) => {
    const check = `port ${port}`;
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => {
      const taken = error.code === 'EADDRINUSE';
      resolve({ check, status: taken ? 'warn' : 'fail', detail: taken ? `in use on ${host}` : error.message });
    });
    server.listen({ host, port, exclusive: true }, () =>
      server.close(() => resolve({ check, status: 'ok', detail: `free on ${host}` })),
    );
  });
}

function conversionSpace(dataDir: string): string {
  const dataBytes = bytesOf(path.join(dataDir, 'tables'), '.sst') + bytesOf(path.join(dataDir, 'log'), '.log');
  const [needed, free] = [Math.ceil(dataBytes / MIB), Math.floor(diskSpaceSync(dataDir).freeBytes / MIB)];
  return `The conversion needs about ${needed} MiB of disk space (more if keys have a TTL); ${free} MiB are free`;
}

function bytesOf(directory: string, extension: string): number {
  const names = existsSync(directory) ? readdirSync(directory).filter((name) => name.endsWith(extension)) : [];
  // A running node removes files.
  const sizes = names.map((name) => statSync(path.join(directory, name), { throwIfNoEntry: false })?.size ?? 0);
  return sizes.reduce((sum, size) => sum + size, 0);
}
