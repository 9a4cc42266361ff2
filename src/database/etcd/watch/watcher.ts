import type { Revision } from '../../../base/times.ts';
import { EVENT_TYPE, type WatchCreateRequest } from '../../../encoding/codec/etcd-messages.ts';
import type { TopicListener } from '../../watch/topic.ts';
import type { Watch } from '../../watch/watch.ts';

/** One watch of a stream. It holds a position, and never any changes. */
export class Watcher implements TopicListener {
  readonly id: number;
  /** Ties the watcher to its topic, to the user's rights, and to the node's limit of watches. */
  readonly watch: Watch;
  /** The client wants the events after this revision. */
  readonly since: Revision;
  readonly wantsPuts: boolean;
  readonly wantsDeletes: boolean;
  readonly wantsProgress: boolean;
  readonly allowsFragments: boolean;
  /** Watchers of the same topic and kind get the same responses. */
  readonly kind: string;
  /** All events up to this revision were sent. */
  after: Revision;
  /** Whether events were sent in the current interval of `progress_notify`. */
  hasSentEvents = false;
  /** The revision of the last event that was sent, or `since`. */
  quietAfter: Revision;
  /** Up to this revision, the watcher needs no further quiet period (quiet-periods.ts). */
  recordedTo: Revision;
  /** Until its first event, a Go client resumes a watcher without a start revision at `since`, and not after it. */
  resumesAtSince: boolean;
  onChanged: ((watcher: Watcher) => void) | null = null;

  constructor(id: number, watch: Watch, since: Revision, request: WatchCreateRequest) {
    const { filters, progressNotify, fragment, startRevision } = request;
    this.id = id;
    this.watch = watch;
    this.since = this.after = this.quietAfter = this.recordedTo = since;
    this.resumesAtSince = startRevision === 0;
    this.wantsPuts = !filters.includes(EVENT_TYPE.put);
    this.wantsDeletes = !filters.includes(EVENT_TYPE.delete);
    this.wantsProgress = progressNotify;
    this.allowsFragments = fragment;
    this.kind = [this.wantsPuts, this.wantsDeletes, fragment].join();
  }

  sentEvents(lastRevision: Revision): void {
    this.hasSentEvents = true;
    this.resumesAtSince = false;
    this.quietAfter = this.recordedTo = lastRevision;
  }

  /** `upTo` is a resolved revision. */
  mayLackEvents(upTo: Revision): boolean {
    return this.after < Math.min(upTo, this.watch.topic.newest);
  }

  changedAfter(revision: Revision): void {
    this.after = Math.max(this.after, revision);
    this.onChanged?.(this);
  }
}
