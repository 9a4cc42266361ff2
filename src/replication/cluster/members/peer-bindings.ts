import { CorruptionError } from '../../../base/errors.ts';
import { readKeptJson, replaceKeptJson } from '../../../encoding/codec/kept-json.ts';
import type { SyncDisk } from '../../../ports/disk.ts';

const FILE = 'peers.json';
const NOBODY: readonly string[] = [];

interface Stored {
  readonly incarnations: Readonly<Record<string, string>>;
  readonly isKnown: boolean;
}

/**
 * Stores which data directory each other node has, in `<data-dir>/peers.json`: one line of JSON,
 * then its CRC32C in hex. A node that comes back with an empty disk has forgotten its votes and
 * what it acknowledged, so it must not go on under its old name (rule new-directory-new-member).
 *
 * Two things ensure this. A node that meets another one for the first time durably binds the
 * other's name to its data directory, and refuses any other directory from then on. And a new
 * directory takes part in no group until each other member has bound it (`isKnown`). So each quorum
 * that acknowledged something has another member that refuses the wiped disk. That disk never
 * votes, not even together with a node that has met nobody yet.
 */
export class PeerBindings {
  readonly #disk: SyncDisk;
  readonly #directory: string;
  readonly #others: readonly string[];
  #incarnations: ReadonlyMap<string, string>;
  #isKnown: boolean;
  readonly #acceptedBy = new Set<string>();

  /** `others`: the members of the cluster without this node. */
  constructor(disk: SyncDisk, directory: string, others: readonly string[]) {
    this.#disk = disk;
    this.#directory = directory;
    this.#others = others;
    const { incarnations, isKnown } = read(disk, `${directory}/${FILE}`);
    this.#incarnations = new Map(Object.entries(incarnations));
    this.#isKnown = isKnown;
  }

  /** Each other member has bound this directory, perhaps before a restart of this node. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  /** The members that have not bound it, as far as this node knows. */
  get missing(): readonly string[] {
    return this.#isKnown ? NOBODY : this.#others.filter((nodeId) => !this.#acceptedBy.has(nodeId));
  }

  /** The data directory of a node that was met, or undefined. */
  incarnationOf(nodeId: string): string | undefined {
    return this.#incarnations.get(nodeId);
  }

  /**
   * Why the node is refused. Null if it has the same directory as before, or is met for the first
   * time.
   */
  bind(nodeId: string, incarnation: string): string | null {
    const known = this.#incarnations.get(nodeId);
    if (known === incarnation) return null;
    if (known !== undefined) {
      return (
        `node "${nodeId}" had another data directory before (expected directory id ${known}, ` +
        `found ${incarnation}): a node that lost its disk can't vote as the old member`
      );
    }
    const incarnations = new Map(this.#incarnations).set(nodeId, incarnation);
    this.#write(incarnations, this.#isKnown);
    this.#incarnations = incarnations;
    return null;
  }

  /**
   * A member has accepted this node's connection, so it has bound this directory. Returns whether
   * this was the last missing member.
   */
  accepted(nodeId: string): boolean {
    if (this.#isKnown) return false;
    this.#acceptedBy.add(nodeId);
    if (this.missing.length > 0) return false;
    this.#write(this.#incarnations, true);
    this.#isKnown = true;
    return true;
  }

  #write(incarnations: ReadonlyMap<string, string>, isKnown: boolean): void {
    const stored: Stored = { incarnations: Object.fromEntries(incarnations), isKnown };
    replaceKeptJson(this.#disk, `${this.#directory}/${FILE}`, stored);
  }
}

function read(disk: SyncDisk, path: string): Stored {
  const stored = readKeptJson(disk, path) as Partial<Stored> | null;
  if (stored === null) return { incarnations: {}, isKnown: false };
  if (typeof stored.incarnations !== 'object' || typeof stored.isKnown !== 'boolean') {
    throw new CorruptionError(path, 'incarnations and isKnown', JSON.stringify(stored));
  }
  return { incarnations: stored.incarnations, isKnown: stored.isKnown };
}
