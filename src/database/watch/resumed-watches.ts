// A client resumes its watch after the last revision that it has. That is right only if this store still
// has everything that the client has received (rule readers-notice-a-rewind). The TypeScript client proves
// it with the token of a timeline. A browser sends only the id of its last event, which reveals a rewind if
// the store was down at that revision.

import { CairnError } from '../../base/errors.ts';
import type { Settings } from '../../replication/cluster/settings.ts';
import { isBeyond, type Timelines } from '../../replication/cluster/timelines.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { HistoryBegin } from '../reads/history-begin.ts';
import type { Watch } from './watch.ts';
import type { Watches, WatchOptions } from './watches.ts';

export interface ResumedWatchesOptions {
  readonly watches: Pick<Watches, 'open'>;
  readonly timelines: Timelines;
  readonly historyBegin: HistoryBegin;
  readonly settings: Pick<Settings, 'role'>;
  readonly host: Pick<GroupHost, 'groups' | 'now'>;
}

/** Opens watches after it has checked the revision at which they begin. */
export class ResumedWatches {
  readonly #options: ResumedWatchesOptions;

  constructor(options: ResumedWatchesOptions) {
    this.#options = options;
  }

  /** Rejects with `history_gone` if `since` does not belong to this store, or with the errors of `Watches.open`. */
  async open(options: WatchOptions): Promise<Watch> {
    const { watches, historyBegin, settings, host } = this.#options;
    const since = await historyBegin.since(options.since);
    if (!settings.role.isMirror && (await this.#isRewound(options))) {
      const found = `this store was started from an older copy of its data, and may lack changes up to revision ${since}`;
      throw new CairnError('history_gone', `${found}; read the state again, and watch from its revision`, {
        extra: { minRevision: host.now(), rewound: true },
      });
    }
    const watch = await watches.open({ ...options, since });
    watch.timeline = this.#token;
    const lastWrite = host.groups.reduce((highest, group) => Math.max(highest, group.appliedRevision), 0);
    watch.lastChangeBefore = Math.min(lastWrite, watch.from);
    return watch;
  }

  /** The revisions of a mirror are those of its source, so its own timelines say nothing about them. */
  readonly #token = (): string => (this.#options.settings.role.isMirror ? '' : this.#options.timelines.token);

  async #isRewound(options: WatchOptions): Promise<boolean> {
    const { timelines } = this.#options;
    const { resumed, since } = options;
    if (resumed === undefined) return false;
    if (resumed === 'by-event-id') return timelines.wasDownAt(since) && !(await this.#isExpiry(options));
    const end = await timelines.endOf(resumed.timeline);
    return end !== null && isBeyond({ lastChange: resumed.lastChange, revision: since }, end);
  }

  /**
   * Whether `since` is the id of an expiry event, which is the expiry's revision or one less. Such an id does not
   * indicate a rewind, because keys also expire while the store is down.
   */
  async #isExpiry({ ranges, since }: WatchOptions): Promise<boolean> {
    const watch = await this.#options.watches.open({ ranges, since: since - 1, withState: false, withPrevious: false });
    try {
      while (watch.deliveredRevision <= since) {
        const event = await watch.next();
        if (event === null || event.kind === 'stalled') {
          throw new CairnError(
            'unavailable',
            'the watch cannot resume, because the history of changes cannot be read at the moment; retry',
          );
        }
        if (event.kind === 'changes') return event.changes[0]!.revision <= since + 1;
      }
      return false;
    } finally {
      watch.close();
    }
  }
}
