// Starts nodes on copies of the cluster's disks, on other machines of the same network (rule copies-never-mix).

import { gzipSync } from 'node:zlib';
import { assert } from '../../../src/base/assert.ts';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import type { Member } from '../../../src/replication/cluster/members/members.ts';
import type { NodeJobs } from '../../../src/server/node/node-jobs.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { openNode, type Node } from '../../../src/server/node/node.ts';
import { createNodeJobs } from '../../node-jobs.ts';
import { SimLogWriter } from '../../ports/sim-log-writer.ts';
import type { Prng } from '../../prng.ts';
import { SimMachine } from '../../sim-machine.ts';
import type { Host } from '../host.ts';
import { CLOCK_LEAD_MS, type SimCluster } from '../sim-cluster.ts';
import type { Undo } from './inflict.ts';

const PORT = 9091;
const CHECK_INTERVAL_MS = 50;

export function memberAt(nodeId: string, host: string = nodeId): Member {
  return { nodeId, host, port: PORT };
}

/** A machine with a snapshot of a host's disk. Its node has no backup targets, sinks or source. */
export class CopiedHost {
  readonly address: Member;
  readonly warnings: string[] = [];
  node: Node | null = null;
  /** Why the process has ended by itself. A copy inherits any damage of the original's disk. */
  failure: unknown = null;
  readonly #cluster: SimCluster;
  readonly #original: NodeOptions;
  #machine: SimMachine;

  constructor(cluster: SimCluster, { name, machine, options }: Host, prng: Prng, machineName: string) {
    this.address = memberAt(name, machineName);
    this.#cluster = cluster;
    this.#original = options!;
    this.#machine = SimMachine.inWorld(machine.scheduler, prng.fork()).next(prng, machine.disk.crashImage(prng));
  }

  get disk(): SimMachine['disk'] {
    return this.#machine.disk;
  }

  start(changes: Partial<NodeOptions>): void {
    const machine = this.#machine;
    const { clock, disk, random, nonces } = machine;
    const {
      backups: _b,
      feeds: _f,
      blockReaderThread: _r,
      pageThreads: _p,
      discover: _d,
      ...inherited
    } = this.#original;
    const end = (failure: unknown): void => {
      if (machine !== this.#machine) return;
      this.failure = failure;
      this.stop();
    };
    const options: NodeOptions = {
      ...inherited,
      host: this.address.host,
      cluster: [],
      join: [],
      mirrorFrom: undefined,
      clock,
      disk,
      random,
      network: this.#cluster.network.attach(this.address.host, machine),
      executor: machine.executor<NodeJobs>(createNodeJobs(disk.blocking, gzipSync, nonces)),
      logWriter: new SimLogWriter({ disk: disk.blocking, clock, latencyMs: () => 1, random: nonces }),
      logger: { ...SILENT_LOGGER, warn: (fields, text) => this.warnings.push(`${text} ${JSON.stringify(fields)}`) },
      onOpened: () => {},
      onFatal: end,
      onHangingDisk: () => end('the disk hangs'),
      onRemoved: () => end('the node was removed'),
      onReopen: () => end('the node has switched to more partitions'),
      tuning: { tickMs: inherited.tuning?.tickMs ?? 50, ringBytes: 64 * 1024, peers: this.#cluster.network.peerLimits },
      ...changes,
    };
    const run = async (): Promise<void> => {
      const node = await openNode(options);
      if (machine !== this.#machine) return;
      this.node = node;
      await node.membership.start();
    };
    machine.events.run(run).catch(end);
  }

  /** Starts the node in place of its original, under the cluster's Raft checkers. */
  startAsMember(changes: Partial<NodeOptions>): void {
    this.#cluster.clocks.crashed(CLOCK_LEAD_MS);
    const { carry: _, ...tuning } = this.#original.tuning!;
    this.start({ ...changes, tuning });
  }

  /** Cuts the power. */
  stop(): void {
    this.#cluster.network.detach(this.address.host, 'power-loss');
    this.node = null;
    this.#machine = this.#machine.next(this.#machine.prng.fork(), 'power-loss');
  }
}

/** Throws if a running node of the cluster has accepted a member at another address than the member's own. */
export function checkNoCopyAccepted({ hosts, names }: SimCluster): void {
  for (const { name, running } of hosts) {
    const displaced = names.find((other) => running?.node.copies.isCurrentAddress(memberAt(other)) === false);
    assert(displaced === undefined, `rule copies-never-mix: ${name} has accepted a copy of ${displaced}`);
  }
}

/** Copies some or all disks, and starts the copies with their own addresses. The other faults hit the originals. */
export function startCopies(cluster: SimCluster, prng: Prng): Undo | null {
  const prefix = `copy${prng.uint32()}`;
  const share = prng.pick([0.5, 1]);
  const hosts = cluster.hosts.filter(({ hasJoined }) => hasJoined && prng.chance(share));
  if (hosts.length === 0) return null;
  const copies = hosts.map((host) => new CopiedHost(cluster, host, prng, `${prefix}-${host.name}`));
  const addresses = copies.map(({ address }) => address);
  for (const copy of copies) copy.start(prng.pick([{ discover: addresses }, { join: addresses }]));

  let isRunning = true;
  const check = async (): Promise<void> => {
    checkNoCopyAccepted(cluster);
    await cluster.sleep(CHECK_INTERVAL_MS);
    if (isRunning) await check();
  };
  check().catch((error: unknown) => hosts[0]!.machine.scheduler.fail(error));
  return () => {
    isRunning = false;
    for (const copy of copies) copy.stop();
  };
}
