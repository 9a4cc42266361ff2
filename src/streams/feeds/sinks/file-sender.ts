// A file sink uses the format of a backup's incremental files (../../backup/FORMAT.md), but only for the feed's keys.
// The file names do not identify the keys. So a restore could mistake the files for a complete backup, and two feeds in
// one folder would overwrite each other. To claim the folder, a feed creates the backup's marker file with content that
// no backup accepts. A missing marker also reveals a missing mount.
import { objectIn } from '../../backup/format/file-reader.ts';
import { changesName, MARKER } from '../../backup/format/names.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { folderText, parseSinkAddress } from '../../../base/sink-address.ts';
import type { Revision } from '../../../base/times.ts';
import { SinkError, type FileSink, type FilesSpec, type Sinks } from '../../../ports/sink.ts';
import { crc32c } from '../../../encoding/codec/crc32c.ts';
import type { Feed } from '../definition.ts';

export interface FolderOwner {
  readonly clusterId: string;
  readonly feed: string;
}

/** Claims the folder for this feed. Rejects with `feed_refused` if the folder is in use or not writable. */
export async function claimFolder(sinks: Sinks, spec: FilesSpec, owner: FolderOwner): Promise<void> {
  await refuseBackupAbove(sinks, spec);
  const sink = sinks.openFolder(spec);
  try {
    const marker = Buffer.from(JSON.stringify({ feed: owner.feed, clusterId: owner.clusterId }));
    if (!(await sink.create(MARKER, marker))) await checkMarker(sink, owner);
  } catch (error) {
    throw new CairnError('feed_refused', errorOrThrow(error).message);
  } finally {
    sink.close();
  }
}

/**
 * Rejects if a parent folder contains a backup. The search ends at the first parent that is not allowed or not
 * readable.
 */
async function refuseBackupAbove(sinks: Sinks, spec: FilesSpec): Promise<void> {
  const address = parseSinkAddress(spec.address)!;
  for (let depth = address.segments.length - 1; depth >= 0; depth--) {
    const above = sinks.openFolder({
      ...spec,
      address: folderText({ ...address, segments: address.segments.slice(0, depth) }),
    });
    const marker = await above.read(MARKER).catch(errorOrThrow);
    above.close();
    if (marker instanceof CairnError) return;
    if (marker === null || objectIn(marker)?.['feed'] !== undefined) continue;
    const text = `${spec.address} is inside ${above.address}, which has a backup; choose another folder or prefix`;
    throw new CairnError('feed_refused', text);
  }
}

async function checkMarker(sink: FileSink, owner: FolderOwner): Promise<void> {
  const marker = await sink.read(MARKER);
  if (marker === null) {
    const update = `cairn feed update ${owner.feed} --to ${sink.address}`;
    const advice = `mount the feed's folder on this node, or write to the present folder with \`${update}\``;
    throw new SinkError(`${sink.address}: the feed's marker file ${MARKER} is missing; ${advice}`);
  }
  const { feed, clusterId } = objectIn(marker) ?? {};
  if (feed === owner.feed && clusterId === owner.clusterId) return;
  const whose = feed === owner.feed ? 'a feed of another cluster' : 'another feed';
  const content = feed === undefined ? 'a backup' : `the files of ${whose}`;
  throw new SinkError(`${sink.address} has ${content}; choose another folder or prefix`);
}

/** Writes the files of one feed. */
export class FileSender {
  readonly #sink: FileSink;
  readonly #compressor: Sinks['compressor'];
  readonly #owner: FolderOwner;
  readonly #newest: NewestChange;
  #hasTriedFolder = false;

  constructor(sinks: Sinks, spec: FilesSpec, owner: FolderOwner, selection: Selection) {
    this.#sink = sinks.openFolder(spec);
    this.#compressor = sinks.compressor;
    this.#owner = owner;
    this.#newest = new NewestChange(this.#sink, selection);
  }

  /**
   * Makes one attempt to store the lines of the changes above `from` up to `to`. Rejects with a
   * `SinkError`. The memory of `lines` may be reused when the call has ended.
   */
  async send(lines: Uint8Array, from: Revision, to: Revision, revisions: readonly Revision[]): Promise<void> {
    await this.#readFolder();
    this.#newest.check(from, to, revisions);
    // The newest revision is recorded first, so that a crash never leaves a file beyond that revision.
    await this.#newest.advance(to);
    await this.#sink.write(changesName(from, to), await this.#compressor.gzip(lines));
  }

  /** A folder that can't be read does not stop a feed without changes. The next `send` checks it. */
  async checkUnchanged(from: Revision, to: Revision): Promise<void> {
    if (!this.#hasTriedFolder) await this.#readFolder().catch(errorOrThrow);
    this.#newest.check(from, to, []);
  }

  close(): void {
    this.#sink.close();
  }

  async #readFolder(): Promise<void> {
    this.#hasTriedFolder = true;
    await checkMarker(this.#sink, this.#owner);
    await this.#newest.load();
  }
}

const NEWEST_CHANGE_FILE = 'cairn-feed.json';

type Selection = Pick<Feed, 'prefix' | 'filter'>;

/**
 * When a data directory is rewound to an older copy, the checkpoints of feeds go back with it, and only the sink knows
 * of the lost changes. So a folder records the revision of its newest change. A feed that passes this revision again,
 * as after a takeover or in a replay, must find a change there. If it finds none, the files and the cluster have
 * diverged (rule feeds-notice-a-rewind).
 */
class NewestChange {
  readonly #sink: FileSink;
  /** A checksum of the prefix and the filter. The record does not apply to a recreated feed that selects other keys. */
  readonly #selection: number;
  /**
   * The recorded revision: 0 if there is none, null before `load`. It is read only once, because a rewind restarts the
   * node.
   */
  #revision: Revision | null = null;

  constructor(sink: FileSink, { prefix, filter }: Selection) {
    this.#sink = sink;
    this.#selection = crc32c(Buffer.from(JSON.stringify([prefix, filter])));
  }

  async load(): Promise<void> {
    if (this.#revision !== null) return;
    const bytes = await this.#sink.read(NEWEST_CHANGE_FILE);
    const { selection, revision } = (bytes && objectIn(bytes)) ?? {};
    this.#revision = selection === this.#selection && typeof revision === 'number' ? revision : 0;
  }

  /** `revisions` are those of all changes above `from` up to `to`. Throws a SinkError that pauses the feed. */
  check(from: Revision, to: Revision, revisions: readonly Revision[]): void {
    const newest = this.#revision ?? 0;
    if (newest <= from || newest > to || revisions.includes(newest)) return;
    const found = `the files have a change at revision ${newest} that this cluster lacks`;
    const cause = 'the cluster was started from an older copy of its data';
    const remedy = 'choose a new folder with `cairn feed update --to`, resume, and reload readers from `cairn export`';
    throw new SinkError(`${found}, so ${cause}; ${remedy}`, { isGone: true });
  }

  /** Does not reject if the record can't be written: a store that forbids overwriting must still get the files. */
  async advance(revision: Revision): Promise<void> {
    if (revision <= (this.#revision ?? 0)) return;
    try {
      await this.#sink.write(NEWEST_CHANGE_FILE, Buffer.from(JSON.stringify({ selection: this.#selection, revision })));
      this.#revision = revision;
    } catch (error) {
      errorOrThrow(error);
    }
  }
}
