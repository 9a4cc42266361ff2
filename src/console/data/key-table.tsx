import type { JSX } from 'preact';
import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { timeMsOf } from '../api/cluster-time.ts';
import { readRange, type KeyPage, type ListedKey } from '../api/keys.ts';
import { isMirrored } from '../api/mirror.ts';
import { Button } from '../parts/button.tsx';
import { Empty, Failure, Loading } from '../parts/states.tsx';
import { ago, roughly, visible } from '../parts/text.ts';
import { VirtualList } from '../parts/virtual-list.tsx';
import { addressOf, route } from '../state/address.ts';
import { readable, useBlocked } from '../state/session.ts';
import { useNow } from '../state/use-now.ts';
import type { Activity } from './activity.ts';

interface KeyTableProps {
  readonly prefix: string;
  readonly at: number | undefined;
  readonly activity: Activity;
  /** Rises when the keys have to be read again. */
  readonly version: number;
  /** The keys are read again, as some have changed. */
  readonly onRefresh: () => void;
  readonly onNewKey: () => void;
}

interface Loaded extends Pick<KeyPage, 'items' | 'cursor' | 'unreadable'> {
  readonly at: number | undefined;
}

const PAGE_KEYS = 60;
const MAX_PAGE_KEYS = 10_000;
const ROW_PX = 34;
/** The widest column of names, in characters. */
const WIDEST_NAME = 40;
const PREVIEW_CHARACTERS = 240;
/** A table whose keys change all the time is read again once in this time. */
const REFRESH_MS = 1_000;
/** A long table pauses this many times as long as its last read took, so that it cannot keep the node busy. */
const PAUSE_FACTOR = 4;

export function KeyTable({ prefix, at, activity, version, onRefresh, onNewKey }: KeyTableProps): JSX.Element {
  const [loaded, setLoaded] = useState<Loaded | null>(null);
  const [error, setError] = useState<unknown>(null);
  const [attempt, setAttempt] = useState(0);
  /** Null while a read is under way. */
  const [pauseMs, setPauseMs] = useState<number | null>(null);
  const requestedCursor = useRef<string | null>(null);
  const shown = useRef(loaded);
  shown.current = loaded;
  const now = useNow();
  const blocked = useBlocked('write', { prefix });

  useEffect(() => {
    setLoaded(null);
  }, [prefix]);
  useEffect(() => {
    const stopped = new AbortController();
    setError(null);
    setPauseMs(null);
    const startedMs = performance.now();
    const shownRows = (): number => (shown.current !== null && shown.current.at === at ? rowCount(shown.current) : 0);
    readRows(prefix, at, shownRows, stopped.signal).then(
      (next) => {
        setLoaded(next);
        setPauseMs(Math.max(REFRESH_MS, PAUSE_FACTOR * (performance.now() - startedMs)));
      },
      (thrown: unknown) => {
        if (!stopped.signal.aborted) setError(thrown);
      },
    );
    return () => stopped.abort();
  }, [prefix, at, version, attempt]);
  useEffect(() => {
    if (attempt > 0) onRefresh();
  }, [attempt]);

  const isLive = activity.isLive.value;
  useEffect(() => {
    // After a long pause the watch does not tell what has changed meanwhile.
    if (isLive && (error !== null || (loaded !== null && at === undefined))) setAttempt((last) => last + 1);
  }, [isLive]);

  const newest = activity.marks.value.at(-1)?.revision ?? 0;
  const seen = useRef(newest);
  useEffect(() => {
    if (at !== undefined || pauseMs === null || newest <= seen.current) return;
    const timer = setTimeout(() => {
      seen.current = newest;
      setAttempt((last) => last + 1);
    }, pauseMs);
    return () => clearTimeout(timer);
  }, [at, pauseMs, attempt, newest > seen.current]);

  const { cursor = null, at: loadedAt } = loaded ?? {};
  const more = useCallback(() => {
    if (cursor === null || requestedCursor.current === cursor) return;
    requestedCursor.current = cursor;
    // The cursor may come from a page of another size, or from a snapshot that has left the history.
    readRange({ prefix, at: loadedAt, limit: PAGE_KEYS, after: cursor })
      .then((next) => {
        setLoaded((last) => (last?.cursor === cursor ? withPage(last, next) : last));
      }, setError)
      .finally(() => (requestedCursor.current = null));
  }, [prefix, loadedAt, cursor]);

  if (!isMirrored(prefix)) {
    return (
      <Empty icon="key" title="This edge mirrors only some of the keys">
        <p>The key tree lists the mirrored keys. To see all keys, open the console of the source cluster.</p>
      </Empty>
    );
  }
  if (prefix === '' && readable.value !== null) {
    return (
      <Empty icon="lock" title="Your roles let you read only some of the keys">
        <p>The key tree lists the keys that you can read. An administrator can give you access to more.</p>
      </Empty>
    );
  }
  if (error !== null) return <Failure error={error} onRetry={() => setAttempt(attempt + 1)} />;
  if (loaded === null) return <Loading what="keys" />;
  if (loaded.items.length === 0 && loaded.unreadable === 0) {
    return (
      <Empty icon="key" title={at === undefined ? 'No keys here yet' : 'There were no keys at this moment'}>
        {at === undefined && (
          <>
            <p>A key holds any JSON value. Key names that contain / or : are grouped in a tree, like folders.</p>
            <Button kind="primary" icon="plus" blocked={blocked} onClick={onNewKey}>
              New key
            </Button>
          </>
        )}
      </Empty>
    );
  }
  const widestName = Math.min(
    WIDEST_NAME,
    Math.max(8, ...loaded.items.map(({ key }) => key.length - prefix.length + 1)),
  );
  return (
    <>
      {loaded.unreadable > 0 && (
        <p class="note">
          {loaded.unreadable} keys are not text and can't be shown. <code>cairn range</code> lists them.
        </p>
      )}
      <VirtualList
        items={loaded.items}
        rowPx={ROW_PX}
        attributes={{ role: 'list', 'aria-label': 'Keys', style: { '--names': `${widestName}ch` } }}
        onEnd={more}
        render={(item) => (
          <div role="listitem" key={item.key} class="key-row">
            <a href={addressOf({ ...openTarget(), key: item.key })}>
              <span class="name">{visible(item.key.slice(prefix.length) || item.key)}</span>
              <span class="preview">{preview(item)}</span>
              {item.expiresAtMs !== null && at === undefined && (
                <span class="expires">expires in {roughly(Math.max(0, item.expiresAtMs - now))}</span>
              )}
              <span class="when">{ago(timeMsOf(item.revision), now)}</span>
            </a>
          </div>
        )}
      />
    </>
  );
}

/** Reads as many rows as are shown, and at least a page, from one snapshot. The user may scroll on meanwhile. */
async function readRows(
  prefix: string,
  at: number | undefined,
  shownRows: () => number,
  signal: AbortSignal,
): Promise<Loaded> {
  let loaded: Loaded = { at, items: [], cursor: null, unreadable: 0 };
  const limit = Math.min(Math.max(shownRows(), PAGE_KEYS), MAX_PAGE_KEYS);
  do {
    loaded = withPage(loaded, await readRange({ prefix, at, limit, cursor: loaded.cursor ?? undefined }, signal));
  } while (loaded.cursor !== null && rowCount(loaded) < shownRows());
  return loaded;
}

function rowCount({ items, unreadable }: Loaded): number {
  return items.length + unreadable;
}

function withPage(loaded: Loaded, { items, cursor, unreadable }: KeyPage): Loaded {
  return { at: loaded.at, items: [...loaded.items, ...items], cursor, unreadable: loaded.unreadable + unreadable };
}

function openTarget(): ReturnType<typeof route.peek> {
  const { tab: _, ...others } = route.peek();
  return others;
}

export function preview({ text, contentType }: Pick<ListedKey, 'text' | 'contentType'>): string {
  if (text === null) return contentType === '' ? '' : `bytes, ${contentType}`;
  return text.slice(0, PREVIEW_CHARACTERS).replace(/\s+/g, ' ');
}
