// Notices the splits of one cluster, whoever has requested them, and checks their rules. `RaftWatch` checks what
// concerns logs: that no row follows a seal, and that children keep their voters.

import { IDENTITY_FILE, type NodeIdentity } from '../../../src/replication/cluster/members/node-identity.ts';
import { committedSplit } from '../../../src/replication/cluster/members/prepared-split.ts';
import type { PreparedSplit } from '../../../src/replication/cluster/members/split-state.ts';
import { readCheckedJson } from '../../../src/encoding/codec/checked-json.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { SplitReasons } from '../../checkers/split-reasons.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { SimDisk } from '../../ports/sim-disk.ts';
import { Prng } from '../../prng.ts';
import { DATA_DIR, type Host, type Running } from '../host.ts';
import type { Reached } from '../reached.ts';
import { compareChildren } from './compare-children.ts';

const LOOK_EVERY_MS = 5;
/** Nodes that switch later than this were down, and their start looks again. */
const LOOKS = 200;

interface WatchedCluster {
  readonly hosts: readonly Host[];
  readonly groups: number;
  readonly reached: Reached;
  readonly largeBelow: number;
}

export class SplitWatch {
  readonly #cluster: WatchedCluster;
  readonly #scheduler: Scheduler;
  readonly #onCommitted: (split: PreparedSplit) => void;
  /** By attempt: the data directories that were in the cluster map. */
  readonly #participants = new Map<number, readonly string[]>();
  /** By partition count: the attempt that has committed. */
  readonly #committed = new Map<number, number>();
  readonly #reasons = new SplitReasons();
  #lastAttempt = 0;
  #looksLeft = 0;

  constructor(cluster: WatchedCluster, scheduler: Scheduler, onCommitted: (split: PreparedSplit) => void) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#onCommitted = onCommitted;
  }

  /** Call it before a node opens, and when it has switched. */
  lookAtDisk({ name, machine }: Host): void {
    const identity = this.#lastAttempt > 0 ? identityOn(machine.disk) : null;
    const split = identity && committedSplit(identity);
    if (split === null) return;
    const attempt = this.#committed.get(split.to);
    if (attempt === undefined) {
      this.#committed.set(split.to, split.attempt);
      this.#cluster.reached.count('splits committed');
      this.#checkAllPrepared(split.attempt);
      this.#onCommitted(split);
    } else if (attempt !== split.attempt) {
      const problem = `${name} switches by attempt ${split.attempt}, but attempt ${attempt} has committed`;
      throw new InvariantViolation('all-prepare-before-commit', problem);
    }
  }

  /** Call it when a node has opened. */
  cover(running: Running): void {
    const { node } = running;
    const { participant } = node.splits;
    const handle = participant.handle.bind(participant);
    let comparedAttempt = node.identity.split?.attempt;
    participant.handle = (request) => {
      const response = handle(request);
      if (request.kind === 'hold' || request.kind === 'prepare') this.#noteParticipants(running, request.attempt);
      if (request.kind !== 'prepare' || request.attempt === comparedAttempt) return response;
      comparedAttempt = request.attempt;
      return response.then((prepared) => this.#compare(running).then(() => prepared));
    };
    const splitElsewhere = participant.splitElsewhere.bind(participant);
    participant.splitElsewhere = () => {
      const split = node.membership.map?.split;
      try {
        if (split?.stage === 'committed' && !running.hasEnded) this.#checkAllPrepared(split.attempt);
      } catch (error) {
        this.#scheduler.fail(error);
      }
      splitElsewhere();
    };
    if (this.#committed.size === 0) return;
    if (this.#looksLeft === 0) this.#scheduler.schedule(0, () => this.#lookAtLinks());
    this.#looksLeft = LOOKS;
  }

  #noteParticipants({ node }: Running, attempt: number): void {
    const { map } = node.membership;
    if (map?.epoch !== attempt || attempt <= this.#lastAttempt) return;
    this.#lastAttempt = attempt;
    const directories = map.nodes.map(({ nodeId, incarnation }) => `${nodeId} ${incarnation}`);
    this.#participants.set(attempt, directories);
    const { from, isAutomatic, nodes } = map.split!;
    if (!isAutomatic) return this.#reasons.manual(from);
    const activeNodes = map.nodes.filter(({ state }) => state === 'active').length;
    const { replicationFactor } = node.identity;
    const hasLargePartitions = from < this.#cluster.largeBelow;
    this.#reasons.automatic({ from, activeNodes, replicationFactor, hasLargePartitions }, nodes!);
  }

  async #compare(running: Running): Promise<void> {
    if (running.hasEnded) return;
    try {
      const rows = await compareChildren(running.node, identityOn(running.machine.disk)!.split!);
      this.#cluster.reached.count('rows of parents compared with their children', rows);
    } catch (error) {
      if (!running.hasEnded) this.#scheduler.fail(error);
    }
  }

  /** Looks at what a power loss would leave of each disk, when the first node learns of the commit. */
  #checkAllPrepared(attempt: number): void {
    const participants = this.#participants.get(attempt);
    if (participants === undefined) return;
    this.#participants.delete(attempt);
    for (const { name, machine } of this.#cluster.hosts) {
      const identity = identityOn(machine.disk.crashImage(new Prng(attempt), { scheduler: undefined }));
      if (!participants.includes(`${name} ${identity?.incarnation}`) || identity!.split?.attempt === attempt) continue;
      const problem = `attempt ${attempt} has committed, and the disk of ${name} has no record of it`;
      throw new InvariantViolation('all-prepare-before-commit', problem);
    }
  }

  /** A node that has not switched may still have a connection to the closed predecessor of a node that has. */
  #lookAtLinks(): void {
    const nodes = this.#cluster.hosts.flatMap(({ running }) => running?.node ?? []);
    for (const { identity, host, peers } of nodes) {
      const other = nodes.find(
        (each) => each.host.groups.length < host.groups.length && peers.isUp(each.identity.nodeId),
      );
      if (other === undefined && identity.partitions === host.groups.length) continue;
      const count = `${identity.nodeId} has ${identity.partitions} partitions and ${host.groups.length} groups for them`;
      const link = other === undefined ? '' : `, and is connected to ${other.identity.nodeId}, which has fewer`;
      throw new InvariantViolation('one-count-for-a-node', count + link);
    }
    if (--this.#looksLeft > 0) this.#scheduler.schedule(LOOK_EVERY_MS, () => this.#lookAtLinks());
  }
}

export function identityOn(disk: SimDisk): NodeIdentity | null {
  return readCheckedJson(disk.blocking, `${DATA_DIR}/${IDENTITY_FILE}`) as NodeIdentity | null;
}
