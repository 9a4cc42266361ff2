import { computed, signal, type ReadonlySignal } from '@preact/signals';
import { clusterNow, revisionAt, timeMsOf } from '../api/cluster-time.ts';
import { historyBegin, type WatchTarget } from '../api/keys.ts';
import { watchKeys, type WatchState } from '../api/watch.ts';
import type { Mark } from './time-steps.ts';

interface Gap {
  readonly from: number;
  readonly to: number;
}

/** What has happened to a key or a group since the history begins, and what happens now. */
export interface Activity {
  readonly marks: ReadonlySignal<readonly Mark[]>;
  /** The first revision that can be shown; null until it is known. */
  readonly begin: ReadonlySignal<number | null>;
  /**
   * Between these revisions there were more changes than `marks` can hold. Null: none is missing.
   */
  readonly gap: ReadonlySignal<Gap | null>;
  readonly state: ReadonlySignal<WatchState>;
  /** Whether changes currently arrive in real time. */
  readonly isLive: ReadonlySignal<boolean>;
  readonly stop: () => void;
}

const MAX_MARKS = 20_000;
const KEPT_MARKS = 10_000;
/** The history of another node may begin a little later. */
const MARGIN_MS = 2_000;
const DRAW_MS = 100;
/** How often the start of the history is read again, because the nodes keep discarding old versions. */
const BEGIN_MS = 60_000;

export function followActivity(target: WatchTarget): Activity {
  const marks = signal<readonly Mark[]>([]);
  const begin = signal<number | null>(null);
  const gap = signal<Gap | null>(null);
  const state = signal<WatchState>('live');
  const stopped = new AbortController();
  let found: Mark[] = [];
  let timer = 0;
  let stopWatch = (): void => {};

  const draw = (): void => {
    timer = 0;
    marks.value = found.slice();
  };
  const follow = (since?: number): void => {
    const startedAt = revisionAt(clusterNow());
    stopWatch = watchKeys(
      target,
      { keysOnly: true, ...(since === undefined ? {} : { since }) },
      {
        onState: (next) => (state.value = next),
        onChange({ kind, item }) {
          found.push({ revision: item.revision, kind, key: item.key });
          timer ||= setTimeout(draw, DRAW_MS);
          if (found.length <= MAX_MARKS) return;
          if (item.revision < startedAt) {
            // The history has too many changes, so the watch skips to the present.
            found = found.slice(0, KEPT_MARKS);
            gap.value = { from: found.at(-1)!.revision, to: startedAt };
            stopWatch();
            follow();
          } else {
            const from = gap.peek()?.from ?? found[0]!.revision;
            found = found.slice(-KEPT_MARKS);
            gap.value = { from, to: found[0]!.revision };
          }
        },
      },
    );
  };

  const readBegin = async (): Promise<void> => {
    if (document.hidden || begin.peek() === null) return;
    try {
      begin.value = (await historyBegin(stopped.signal)).revision;
    } catch {
      // The next poll tries again.
    }
  };
  const beginTimer = setInterval(() => void readBegin(), BEGIN_MS);

  const start = async (): Promise<void> => {
    try {
      const { revision: first, isOfStore } = await historyBegin(stopped.signal);
      begin.value = first;
      follow(
        isOfStore ? first : Math.min(revisionAt(timeMsOf(first) + MARGIN_MS), revisionAt(clusterNow() - MARGIN_MS)),
      );
    } catch {
      // Without a history there is nothing to slide through, but changes can still come.
      if (!stopped.signal.aborted) follow();
    }
  };
  void start();
  return {
    marks,
    begin,
    gap,
    state,
    isLive: computed(() => state.value === 'live'),
    stop() {
      stopped.abort();
      clearTimeout(timer);
      clearInterval(beginTimer);
      stopWatch();
    },
  };
}
