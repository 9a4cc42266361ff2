import { HIGHEST_VERSION } from '../../src/base/versions.js';
import type { NodeOptions } from '../../src/server/node/node-options.js';
import type { Node } from '../../src/server/node/node.js';
import { SimMachine } from '../sim-machine.js';
import type { DamagedTables } from './faults/damaged-tables.js';
import type { FlippedRecord } from './flipped-record.js';

export const DEFAULT_LOG_WRITE_MS = 3;

export interface Running {
  readonly machine: SimMachine;
  readonly node: Node;
}

/** One machine of the cluster and the process on it, if one is up. */
export class Host {
  readonly name: string;
  /** As `--zone`, from its next start on. '' is none. */
  zone = '';
  machine: SimMachine;
  running: Running | null = null;
  /** The options of the latest start. */
  options: NodeOptions | null = null;
  isStarting = false;
  /** Ends the waiting for a start when the process is killed. */
  endOfLife: () => void = () => {};
  /** The longest that a write to the log takes. */
  logWriteMs = DEFAULT_LOG_WRITE_MS;
  /** Its process runs only for a tenth of the time. */
  isStarved = false;
  /** Something is wrong with the disk, so that the process may end by itself. */
  mayFail = false;
  /** The damage to its log since it last stopped. */
  flipped: FlippedRecord | null = null;
  /** The damage to its tables. */
  damagedTables: DamagedTables | null = null;
  /** Out of service until the others have shown that they go on without it (`faults/outage.ts`). */
  isOut = false;
  /** It was added later, or its disk was lost. So its first start has to join the cluster. */
  isJoiner = false;
  hasJoined = false;
  /** A start has ended well. Before that, nobody was answered, and the next start makes its log anew. */
  hasBegun = false;
  /** It was asked to leave, or has to before it can come back. */
  isLeaving = false;
  /** It was removed from the cluster and does not come back. */
  isGone = false;
  /** Of the release that is installed. If the node refuses to start with an older one, it gets the newest. */
  highestVersion: number = HIGHEST_VERSION;

  constructor(name: string, machine: SimMachine) {
    this.name = name;
    this.machine = machine;
  }

  get isDown(): boolean {
    return this.running === null && !this.isStarting && !this.isGone;
  }
}
