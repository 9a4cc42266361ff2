import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { SimNetwork } from '../../../sim/ports/sim-network.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { put } from '../../../sim/writing.ts';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { makeDirectoryDurablySync } from '../../../src/ports/file-io.ts';
import type { Member } from '../../../src/replication/cluster/members/members.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { openNode, type Node } from '../../../src/server/node/node.ts';
import { aloneOn } from './alone.ts';

const LIMIT_MS = 120_000;
export const at = (host: string): Member => ({ nodeId: host, host, port: 9091 });

/** Nodes whose machines can be replaced. Two clusters may exist, which the checkers of `SimCluster` do not allow. */
export class NodeWorld {
  readonly prng: Prng;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly nodes = new Map<string, Node>();
  readonly machines = new Map<string, SimMachine>();
  readonly loggedErrors: string[] = [];
  /** The errors that have ended a running node. */
  readonly stops: string[] = [];

  constructor(t: TestContext) {
    this.prng = new Prng(1);
    this.scheduler = new Scheduler(this.prng);
    this.network = new SimNetwork({ scheduler: this.scheduler, prng: this.prng });
    t.after(() => this.machines.forEach((machine) => machine.powerOff()));
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, LIMIT_MS);
  }

  async until(isSo: () => boolean): Promise<void> {
    assert.ok(await this.scheduler.runUntil(isSo, LIMIT_MS));
  }

  async start(nodeId: string, options: Partial<NodeOptions> = {}): Promise<Node> {
    this.boot(nodeId);
    const node = await this.run(this.open(nodeId, options));
    void node.membership.start();
    this.nodes.set(nodeId, node);
    return node;
  }

  /** Begins a new process, on the disk that the `end` of the previous process leaves, or on the given disk. */
  boot(nodeId: string, end: 'exit' | 'power-loss' | SimDisk = 'exit'): SimMachine {
    const machine =
      this.machines.get(nodeId)?.next(this.prng, end) ?? SimMachine.inWorld(this.scheduler, this.prng.fork());
    this.machines.set(nodeId, machine);
    this.network.crashHost(nodeId);
    this.network.startHost(nodeId);
    makeDirectoryDurablySync(machine.disk.blocking, '/data');
    return machine;
  }

  /** Opens a node in the current process. The caller runs the scheduler. */
  open(nodeId: string, options: Partial<NodeOptions> = {}): Promise<Node> {
    return openNode({
      ...aloneOn(this.machines.get(nodeId)!),
      nodeId,
      host: nodeId,
      network: this.network.host(nodeId),
      logger: { ...SILENT_LOGGER, error: (_, text) => void this.loggedErrors.push(text) },
      onFatal: ({ message }) => {
        this.stops.push(message);
        this.kill(nodeId);
      },
      onRemoved: () => this.kill(nodeId),
      tuning: { ringBytes: 64 * 1024 },
      ...options,
    });
  }

  kill(nodeId: string): void {
    this.machines.get(nodeId)!.powerOff();
    this.network.crashHost(nodeId, 'hang');
  }

  loseDisk(nodeId: string): void {
    this.kill(nodeId);
    this.machines.delete(nodeId);
  }

  async write(node: Node): Promise<void> {
    assert.equal((await this.run(put(node.service, 'key', '1'))).code, 'ok');
  }

  cutOffFirst(): void {
    this.network.split(['n1'], ['n2', 'n3']);
  }

  async removeFirst(): Promise<void> {
    const { membership, host } = this.nodes.get('n2')!;
    await this.run(membership.request({ kind: 'state', nodeId: 'n1', state: 'leaving' }));
    await this.until(() => membership.map!.nodes.length === 2 && host.meta.raft.configuration.members.length === 2);
  }
}
