import { CorruptionError } from '../../../../base/errors.ts';
import type { Logger } from '../../../../base/logger.ts';
import { encodeCheckedJson, readCheckedJson } from '../../../../encoding/codec/checked-json.ts';
import { DiskError, type Disk } from '../../../../ports/disk.ts';
import { writeNewFile } from '../../../../ports/file-io.ts';
import type { PeerAddress } from '../../../peers/handshake.ts';
import type { NodeRun } from '../../../peers/lineage.ts';
import type { Member } from '../members.ts';

/** The process that this node last accepted as a member, with the address in its hello. */
export interface Incumbent extends Member {
  readonly incarnation: string;
  readonly run: NodeRun | undefined;
  /** True once this node has reached the process at its address. */
  isAtAddress: boolean;
  /** The process has reported that its write-ahead log is durable up to this position. */
  logPosition: number;
  /** The ids of other runs that were alive at the same time as this process. */
  copies: readonly number[];
}

/** An address of another node in the options. `--join` gives no node id. */
export type Seed = PeerAddress & { readonly nodeId?: string };

/** Where a node runs, and where its options say that the other nodes are. */
export interface Location {
  readonly address: PeerAddress;
  readonly seeds: readonly Seed[];
}

export interface RunsState {
  runs: readonly NodeRun[];
  incumbents: readonly Incumbent[];
  /** The location at which this node last had a peer, or to which its whole cluster has moved. */
  location?: Location;
  /** The members' addresses before the whole cluster moved. The original of a copy may still run there. */
  formerAddresses: readonly Member[];
  /** True if the original of this directory was running when the cluster moved. */
  isCopy: boolean;
}

/**
 * Stores a RunsState in `<data-dir>/runs.json`: one line of JSON, then its CRC32C in hex. A member at its known address
 * is accepted without the file, so neither a damaged file nor a full disk stops the node.
 */
export class RunsFile {
  readonly state: RunsState;
  /** True if the file could not be read, so that the earlier runs are unknown. */
  wasDamaged = false;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;
  readonly #logger: Logger;
  #lastWrite: Promise<boolean> = Promise.resolve(true);
  #isQueued = false;
  #isClosed = false;

  constructor(disk: Disk, directory: string, logger: Logger, formerAddresses: readonly Member[]) {
    this.#disk = disk;
    this.#directory = directory;
    this.#path = `${directory}/runs.json`;
    this.#logger = logger;
    this.state = this.#read() ?? { runs: [], incumbents: [], formerAddresses, isCopy: false };
  }

  /** Resolves with whether the state is durable. Calls during a write share the next write. */
  save(): Promise<boolean> {
    if (this.#isClosed) return Promise.resolve(false);
    if (!this.#isQueued) this.#lastWrite = this.#lastWrite.then(() => this.#write());
    this.#isQueued = true;
    return this.#lastWrite;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#lastWrite;
  }

  #read(): RunsState | null {
    try {
      return readCheckedJson(this.#disk.blocking, this.#path) as RunsState | null;
    } catch (error) {
      if (!(error instanceof CorruptionError || error instanceof DiskError)) throw error;
      this.wasDamaged = true;
      this.#logger.warn(
        { reason: error.message },
        'runs.json, which helps to detect copies of this data directory, is damaged; ' +
          'the node replaces the file and continues',
      );
      return null;
    }
  }

  async #write(): Promise<boolean> {
    this.#isQueued = false;
    const disk = this.#disk;
    const temporary = `${this.#path}.new`;
    try {
      if (await disk.exists(temporary)) await disk.remove(temporary);
      await writeNewFile(disk, temporary, encodeCheckedJson(this.state));
      await disk.rename(temporary, this.#path);
      await disk.syncDirectory(this.#directory);
      return true;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#logger.warn(
        { reason: error.message },
        'cannot write runs.json, which helps to detect copies of this data directory; check the disk',
      );
      return false;
    }
  }
}
