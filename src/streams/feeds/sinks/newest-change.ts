// When a data directory is put back to an older copy, the checkpoints of feeds go back with it, and
// only the sink knows of the lost changes. So a folder records the revision of its newest change. A
// feed that passes this revision again, as after a takeover or in a replay, must find a change there.
// If it finds none, the files and the cluster have diverged (rule feeds-notice-a-rewind).
import { objectIn } from '../../backup/format/file-reader.js';
import { errorOrThrow } from '../../../base/errors.js';
import type { Revision } from '../../../base/times.js';
import { crc32c } from '../../../encoding/codec/crc32c.js';
import { SinkError, type FileSink } from '../../../ports/sink.js';
import type { Feed } from '../definition.js';

const FILE = 'cairn-feed.json';

export type Selection = Pick<Feed, 'prefix' | 'filter'>;

export class NewestChange {
  readonly #sink: FileSink;
  /** A feed that is created again with other keys has other changes, so the record does not apply to it. */
  readonly #selection: number;
  /** 0 if the folder has no record. Null until it is read: once is enough, as a rewind restarts the node. */
  #revision: Revision | null = null;

  constructor(sink: FileSink, { prefix, filter }: Selection) {
    this.#sink = sink;
    this.#selection = crc32c(Buffer.from(JSON.stringify([prefix, filter])));
  }

  async load(): Promise<void> {
    if (this.#revision !== null) return;
    const bytes = await this.#sink.read(FILE);
    const { selection, revision } = (bytes && objectIn(bytes)) ?? {};
    this.#revision = selection === this.#selection && typeof revision === 'number' ? revision : 0;
  }

  /** `revisions` are those of all changes above `from` up to `to`. Throws a SinkError that pauses the feed. */
  check(from: Revision, to: Revision, revisions: readonly Revision[]): void {
    const newest = this.#revision ?? 0;
    if (newest <= from || newest > to || revisions.includes(newest)) return;
    const found = `the files have a change at revision ${newest} that this cluster lacks`;
    const cause = 'its data was put back to an older copy';
    const remedy = 'choose a new folder with `cairn feed update --to`, resume, and reload readers from `cairn export`';
    throw new SinkError(`${found}, so ${cause}; ${remedy}`, { isGone: true });
  }

  /** Does not reject if the record can't be written: a store that forbids overwriting must still get the files. */
  async advance(revision: Revision): Promise<void> {
    if (revision <= (this.#revision ?? 0)) return;
    try {
      await this.#sink.write(FILE, Buffer.from(JSON.stringify({ selection: this.#selection, revision })));
      this.#revision = revision;
    } catch (error) {
      errorOrThrow(error);
    }
  }
}
