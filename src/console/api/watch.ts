import { query } from '../../client/management/calls.ts';
import { listedKey, type ListedKey, type WatchTarget } from './keys.ts';
import { ApiError, request } from './request.ts';

export interface Change {
  readonly kind: 'put' | 'delete' | 'expire';
  readonly item: ListedKey;
}

/** `forbidden`: the user may not read all of these keys. `elsewhere`: this edge does not have them all. */
export type WatchState = 'connecting' | 'live' | 'forbidden' | 'elsewhere';

export interface Watcher {
  readonly onChange: (change: Change) => void;
  /** Is called at least once a second. All changes up to the revision have been delivered. */
  readonly onProgress?: (revision: number) => void;
  readonly onState?: (state: WatchState) => void;
  /** Changes are missing: they are not in the history any more. */
  readonly onGap?: () => void;
}

interface WatchOptions {
  readonly since?: number;
  readonly keysOnly?: boolean;
}

const KINDS = ['put', 'delete', 'expire'] as const;
/** The node sends something each second. */
const SILENCE_MS = 5_000;
const RETRY_MS = 1_500;
/** An administrator may add the right. */
const FORBIDDEN_RETRY_MS = 15_000;
/** All tabs of a browser share six connections to a node, so a hidden tab closes its watches after this time. */
const HIDDEN_MS = 10_000;

/** Follows changes until the returned function is called. After a disconnect it resumes from the last change. */
export function watchKeys(target: WatchTarget, options: WatchOptions, watcher: Watcher): () => void {
  let source: EventSource | null = null;
  let since = options.since;
  let timer = 0;
  /** Not the same as `timer`, which each event of the node sets anew. */
  let hiddenTimer = 0;
  let hasEnded = false;
  let refusals = 0;

  const close = (): void => {
    clearTimeout(timer);
    source?.close();
    source = null;
  };
  const reopenIn = (ms: number, state: WatchState = 'connecting'): void => {
    close();
    if (hasEnded) return;
    watcher.onState?.(state);
    timer = setTimeout(open, ms);
  };
  const heard = (): void => {
    clearTimeout(timer);
    timer = setTimeout(() => reopenIn(0), SILENCE_MS);
  };
  const open = (): void => {
    const keysOnly = options.keysOnly ?? false;
    const path = `/api/v1/watch${query({ ...target, since, keysOnly })}`;
    const opened = new EventSource(path);
    source = opened;
    opened.onopen = () => {
      refusals = 0;
      heard();
      watcher.onState?.('live');
    };
    for (const kind of KINDS) {
      opened.addEventListener(kind, (event: MessageEvent<string>) => {
        heard();
        if (event.lastEventId !== '') since = Number(event.lastEventId);
        const item = listedKey(event.data);
        if (item !== null) watcher.onChange({ kind, item });
      });
    }
    opened.addEventListener('progress', (event: MessageEvent<string>) => {
      heard();
      const { revision } = JSON.parse(event.data) as { revision: number };
      since = revision;
      watcher.onProgress?.(revision);
    });
    // The node also sends an `error` event when it can't continue the watch.
    opened.onerror = () => {
      if (opened.readyState !== EventSource.CLOSED) reopenIn(RETRY_MS);
      else void refusalOf(path).then((status) => source === opened && refused(status));
    };
    heard();
  };
  const refused = (status: number | null): void => {
    if (status === 403) return reopenIn(FORBIDDEN_RETRY_MS, 'forbidden');
    if (status === 421) return reopenIn(FORBIDDEN_RETRY_MS, 'elsewhere');
    // The usual reason is that the history after `since` is gone.
    if (since !== undefined && ++refusals > 1) {
      since = undefined;
      watcher.onGap?.();
    }
    reopenIn(RETRY_MS);
  };
  const onVisibility = (): void => {
    clearTimeout(hiddenTimer);
    if (document.hidden) hiddenTimer = setTimeout(close, HIDDEN_MS);
    else if (source === null) reopenIn(0);
  };
  document.addEventListener('visibilitychange', onVisibility);
  open();
  onVisibility();
  return () => {
    hasEnded = true;
    document.removeEventListener('visibilitychange', onVisibility);
    clearTimeout(hiddenTimer);
    close();
  };
}

/** Repeats the request, because an EventSource hides the HTTP status. Returns null if the node now accepts it. */
async function refusalOf(path: string): Promise<number | null> {
  try {
    const response = await request('GET', path, { signal: AbortSignal.timeout(SILENCE_MS) });
    await response.body?.cancel();
    return null;
  } catch (error) {
    return error instanceof ApiError ? error.status : null;
  }
}
