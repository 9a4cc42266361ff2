import { failpoint } from '../../../base/failpoints.js';
import type { Log } from '../../../storage/log/log.js';
import type { LoggedEntry } from '../../../storage/log/entry-reader.js';
import type { Entry } from '../../raft/entry.js';
import type { LoadRequest } from '../../raft/ready.js';
import { kindOfEntry } from '../entry-kinds.js';
import type { Group } from '../group.js';
import type { TurnSchedule } from './turn-schedule.js';

/** Reads entries from the log that a follower needs and that its leader no longer has in memory. */
export class EntryLoads {
  readonly #log: Log;
  readonly #turns: TurnSchedule;
  /** How many entries were read. */
  loaded = 0;

  constructor(log: Log, turns: TurnSchedule) {
    this.#log = log;
    this.#turns = turns;
  }

  load(group: Group, { follower, from, to, maxBytes }: LoadRequest): void {
    const { replicaId, raft } = group;
    const termAt = (index: number): number => raft.termAt(index);
    void this.#log.readEntries({ replicaId, from, to, maxBytes, termAt }).then((found) => {
      const entries = found === null ? null : asEntries(found);
      this.loaded += entries?.length ?? 0;
      failpoint('cluster-entries-loaded');
      raft.entriesLoaded(follower, from, entries);
      this.#turns.schedule(group);
    });
  }
}

/** Null if this version does not know the kind of an entry. */
function asEntries(found: readonly LoggedEntry[]): Entry[] | null {
  const entries: Entry[] = [];
  for (const { term, index, revision, kind, data } of found) {
    const known = kindOfEntry(kind);
    if (known === undefined) return null;
    entries.push({ term, index, kind: known, revision, data });
  }
  return entries;
}
