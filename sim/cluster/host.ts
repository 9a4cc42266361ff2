import { HIGHEST_VERSION } from '../../src/base/versions.ts';
import type { NodeOptions } from '../../src/server/node/node-options.ts';
import type { Node } from '../../src/server/node/node.ts';
import { SimMachine } from '../sim-machine.ts';
import type { DamagedTables } from './faults/damaged-tables.ts';
import type { FlippedRecord } from './flipped-record.ts';

export const DEFAULT_LOG_WRITE_MS = 3;
export const DATA_DIR = '/data';

/** A node that has opened. After a split, its process goes on with another node. */
export class Running {
  readonly machine: SimMachine;
  readonly node: Node;
  /** Each is called before the node closes for a split. */
  readonly onClosing: (() => void)[] = [];
  isClosed = false;

  constructor(machine: SimMachine, node: Node) {
    this.machine = machine;
    this.node = node;
  }

  /** No further request reaches the node. */
  get hasEnded(): boolean {
    return this.isClosed || this.machine.disk.isOff;
  }
}

/** One machine of the cluster and the process on it, if one is up. */
export class Host {
  readonly name: string;
  /** The value of `--zone` at the next start. Empty for no zone. */
  zone = '';
  machine: SimMachine;
  running: Running | null = null;
  /** The options of the latest start. */
  options: NodeOptions | null = null;
  /** Lets a staged test change the options of each start. */
  changeOptions: (options: NodeOptions) => NodeOptions = (options) => options;
  isStarting = false;
  /** Stops waiting for a start when the process is killed. */
  endOfLife: () => void = () => {};
  /** The longest that a write to the log takes. */
  logWriteMs = DEFAULT_LOG_WRITE_MS;
  /** No write to the log returns before this time of the scheduler. */
  logHangsUntilMs = 0;
  /** Its process runs only for a tenth of the time. */
  isStarved = false;
  /** Something is wrong with the disk, so that the process may end by itself. */
  mayFail = false;
  /** The damage to its log since it last stopped. */
  flipped: FlippedRecord | null = null;
  /** The damage to its tables. */
  damagedTables: DamagedTables | null = null;
  /** Out of service until the others have shown that they continue without it (`faults/outage.ts`). */
  isOut = false;
  /** The node was added later or has lost its disk, so its first start must join the cluster. */
  isJoiner = false;
  hasJoined = false;
  /** True once a start has succeeded. Until then the node has answered nothing, and each start creates a new log. */
  hasBegun = false;
  /** The node was asked to leave the cluster, or must leave before it can rejoin. */
  isLeaving = false;
  /** The node was removed from the cluster, and does not return. */
  isGone = false;
  /**
   * The highest cluster version of the installed release. If an older release refuses to start, the node gets the
   * newest release.
   */
  highestVersion: number = HIGHEST_VERSION;

  constructor(name: string, machine: SimMachine) {
    this.name = name;
    this.machine = machine;
  }

  get isDown(): boolean {
    return this.running === null && !this.isStarting && !this.isGone;
  }
}
