import { CairnError } from '../../src/base/errors.ts';
import type { Prng } from '../prng.ts';
import type { ItemView, VersionView } from '../../src/encoding/codec/versions.ts';
import { recordExpiresAt } from '../../src/storage/lsm/record.ts';
import { RecordView } from '../../src/database/reads/record-view.ts';
import type { Change } from '../../src/database/watch/change.ts';
import type { WatchEvent } from '../../src/database/watch/watch.ts';
import { storedText } from '../checkers/operation.ts';
import { compareKeys, type ScanItem } from '../checkers/scan.ts';
import type { Watched, WatchedEvent } from '../checkers/watched.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { ClientHistory, StartedScan } from './client-history.ts';
import type { ClientWatch } from './front-door.ts';
import type { Running } from './host.ts';
import type { Reached } from './reached.ts';
import { arriving } from './sim-client.ts';
import type { SimCluster } from './sim-cluster.ts';

const TIMEOUT_MS = 3_000;
const LONGEST_BACK_OFF_MS = 100;
/** The longest pause of a slow client between two reads. */
const LONGEST_PAUSES_MS = [0, 0, 20, 700];
/** Values are strings such as `v17`. Each filter matches some of the values that follow each other. */
export const FILTERS: string[] = [
  '{"$or":[{"":{"$regex":"1"}},{"":{"$regex":"4"}}]}',
  '{"":{"$not":{"$regex":"\\\\."}}}',
  '{"":{"$gte":"v2","$not":{"$regex":"5"}}}',
];

export interface WatchingOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly history: ClientHistory;
  readonly reached: Reached;
  readonly keys: readonly string[];
  readonly client: number;
  readonly user: string;
  /** Whether the client follows only the values that match a filter. */
  readonly isFiltered: boolean;
}

type Story = { -readonly [Name in keyof Watched]: Watched[Name] } & { readonly events: WatchedEvent[] };

/**
 * A client that watches a range as the real client does: it resumes on another node after the last revision that it
 * received, and starts over if the history is gone.
 */
export class Watching {
  readonly stories: Story[] = [];
  readonly #options: WatchingOptions;
  readonly #startKey: string;
  readonly #endKey: string | null;
  readonly #withPrevious: boolean;
  readonly #filter: { readonly filter?: string };
  #longestPauseMs: number;
  /** The keys received from a revision that is still incomplete, each with that revision. */
  readonly #partly = new Map<string, number>();
  #isStopped = false;

  constructor(options: WatchingOptions) {
    this.#options = options;
    const { prng, keys } = options;
    const [a, b] = [prng.pick([...keys]), prng.pick([...keys])].sort(compareKeys) as [string, string];
    const ranges = [
      ['', null],
      ['', null],
      [a, a === b ? null : b],
      [a, `${a}\0`],
    ] as const;
    [this.#startKey, this.#endKey] = prng.pick([...ranges]);
    this.#withPrevious = prng.chance(0.3);
    this.#longestPauseMs = prng.pick(LONGEST_PAUSES_MS);
    this.#filter = options.isFiltered ? { filter: prng.pick(FILTERS) } : {};
  }

  /** The client has received all changes up to this revision. */
  get told(): number {
    return this.stories.at(-1)?.told ?? 0;
  }

  /** Stops pausing. With small pages, a slow client would take minutes to catch up. */
  hurry(): void {
    this.#longestPauseMs = 0;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async run(): Promise<void> {
    const { cluster, scheduler, prng, reached } = this.#options;
    let since = 0;
    while (!this.#isStopped) {
      const { running } = prng.pick([...cluster.hosts]);
      if (running !== null) {
        try {
          await this.#connect(running, since);
          since = this.told;
          reached.count('watches resumed');
        } catch (error) {
          if (!(error instanceof CairnError)) throw error;
          const isGone = error.code === 'history_gone';
          if (isGone) reached.count('watches of a history that was gone');
          since = isGone ? 0 : this.told;
        }
      }
      await scheduler.sleep(1 + prng.unit() * LONGEST_BACK_OFF_MS);
    }
  }

  /** Watches through one node until the watch fails, or the client decides to disconnect. */
  async #connect(running: Running, since: number): Promise<void> {
    const { prng } = this.#options;
    const withState = since === 0 && prng.chance(0.5);
    const range = {
      startKey: Buffer.from(this.#options.cluster.rangeStart(this.#startKey)),
      endKey: this.#endKey === null ? null : Buffer.from(this.#endKey),
    };
    const options = { ranges: [range], since, withState, withPrevious: this.#withPrevious, ...this.#filter };
    const { cluster, history, client, user } = this.#options;
    // The initial snapshot is checked like any other scan.
    const state = history.beginScan(client, {
      startKey: this.#startKey,
      endKey: this.#endKey,
      at: null,
      pageLimit: 100,
    });
    const watch = await this.#answered(arriving(running, () => cluster.enter(running, user).openWatch(options)));
    if (watch === null) return;
    try {
      const items = watch.state === null ? undefined : await this.#readState(watch, running, state);
      if (items === null) return;
      if (since === 0) this.#begin(watch.from, items);
      const most = prng.between(1, 60);
      for (let i = 0; i < most && !this.#isStopped; i++) {
        const news = await this.#answered(arriving(running, () => watch.next()));
        if (news === null) return;
        this.#hear(news);
        if (this.#longestPauseMs > 0) await this.#options.scheduler.sleep(prng.unit() * this.#longestPauseMs);
      }
    } finally {
      if (!running.machine.disk.isOff) running.machine.events.arrive(() => watch.close());
    }
  }

  /** Null if no answer comes in time. */
  #answered<T>(answer: Promise<T>): Promise<T | null> {
    return Promise.race([answer, this.#options.scheduler.sleep(TIMEOUT_MS).then(() => null)]);
  }

  /** Resolves with null if the node did not send the whole initial snapshot. */
  async #readState(watch: ClientWatch, running: Running, started: StartedScan): Promise<ScanItem[] | null> {
    const items: ScanItem[] = [];
    const take = (item: ItemView): void => {
      const key = Buffer.from(item.key.subarray(item.keyStart, item.keyStart + item.keyLength)).toString();
      items.push({ key, value: valueOf(item), revision: item.revision });
    };
    while (!watch.state!.done) {
      const read = arriving(running, () => watch.state!.read(100, 1 << 20, take)).then(() => true);
      if ((await this.#answered(read)) === null) return null;
    }
    if (!this.#options.isFiltered)
      this.#options.history.finishScan(started, { kind: 'snapshot', at: watch.from, items, coveredTo: this.#endKey });
    this.#options.reached.count('watches that began with a state');
    return items;
  }

  #begin(from: number, state: readonly ScanItem[] | undefined): void {
    const { client } = this.#options;
    this.#partly.clear();
    const keys = { startKey: this.#startKey, endKey: this.#endKey, ...this.#filter };
    this.stories.push({ client, ...keys, from, told: from, events: [], ...(state && { state }) });
  }

  #hear(news: WatchEvent): void {
    const { reached } = this.#options;
    const story = this.stories.at(-1)!;
    if (news.kind === 'stalled') reached.count('watches that were held up');
    else if (news.kind === 'progress') story.told = Math.max(story.told, news.revision);
    else {
      const { changes, isWhole } = news;
      const last = changes.at(-1)!.revision;
      const toldBefore = story.told;
      for (const change of changes) {
        const event = eventOf(change, toldBefore);
        // After a reconnect, a partly received revision is sent again in full.
        if (this.#partly.get(event.key) === event.revision) continue;
        story.events.push(event);
        reached.count(`watch told ${event.kind}`);
        if (!isWhole && event.revision === last) this.#partly.set(event.key, last);
      }
      story.told = Math.max(story.told, isWhole ? last : last - 1);
    }
  }
}

export function eventOf(change: Change, toldBefore: number): WatchedEvent {
  const { kind, revision, bytes, keyStart, keyLength, recordStart, recordLength, previous } = change;
  const key = Buffer.from(bytes.subarray(keyStart, keyStart + keyLength)).toString();
  const view = new RecordView();
  if (kind === 'put') view.set(bytes, recordStart, recordLength, revision);
  const before =
    previous === undefined
      ? {}
      : {
          previous:
            previous && valueOf({ ...previous, bytes: previous.value, start: 0, length: previous.value.length }),
        };
  const told = { kind, key, revision, toldBefore, ...before };
  if (kind !== 'put') return { ...told, value: null };
  return { ...told, value: valueOf(view), expiresAt: recordExpiresAt(bytes, recordStart) };
}

function valueOf({ bytes, start, length }: VersionView): string {
  return storedText(bytes.subarray(start, start + length));
}
