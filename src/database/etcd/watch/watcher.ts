import type { Revision } from '../../../base/times.js';
import { EVENT_TYPE, type WatchCreateRequest } from '../../../encoding/codec/etcd-messages.js';
import type { TopicListener } from '../../watch/topic.js';
import type { Watch } from '../../watch/watch.js';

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
  /** All events up to this revision were sent. */
  after: Revision;
  /** Whether events were sent in the current interval of `progress_notify`. */
  hasSentEvents = false;
  onChanged: ((watcher: Watcher) => void) | null = null;

  constructor(id: number, watch: Watch, since: Revision, { filters, progressNotify, fragment }: WatchCreateRequest) {
    this.id = id;
    this.watch = watch;
    this.since = this.after = since;
    this.wantsPuts = !filters.includes(EVENT_TYPE.put);
    this.wantsDeletes = !filters.includes(EVENT_TYPE.delete);
    this.wantsProgress = progressNotify;
    this.allowsFragments = fragment;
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
