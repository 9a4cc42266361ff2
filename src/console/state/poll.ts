import { signal } from '@preact/signals';
import { useCallback, useEffect, useMemo, useState } from 'preact/hooks';
import type { List } from '../../client/management/bodies.ts';
import type { Call } from '../../client/management/calls.ts';
import { isMissingRight, send, untilSilent } from '../api/request.ts';

type Read<T> = (signal: AbortSignal) => Promise<T>;

export interface Loaded<T> {
  /** The last response, or null before the first one. */
  readonly value: T | null;
  readonly error: unknown;
}

export interface Polled<T> extends Loaded<T> {
  readonly again: () => void;
}

/**
 * Polls while somebody follows and the page is visible. The value stays when a later request fails, unless
 * the user has lost the right to see it. `pauseMs` gets the error of the last request, and returns null to end the polling.
 */
export function poller<T>(read: Read<T>, pauseMs: (error: unknown) => number | null) {
  const value = signal<T | null>(null);
  const error = signal<unknown>(null);
  let current = new AbortController();
  let timer = 0;
  let isFollowed = false;
  const cancel = (): void => {
    current.abort();
    clearTimeout(timer);
  };
  const later = (): void => {
    const delayMs = isFollowed ? pauseMs(error.peek()) : null;
    if (delayMs !== null) timer = setTimeout(() => (document.hidden ? later() : void refresh()), delayMs);
  };
  const refresh = async (): Promise<void> => {
    cancel();
    const { signal: stopped } = (current = new AbortController());
    const result = await settled(Promise.race([read(stopped), untilSilent(stopped)]));
    if (stopped.aborted) return;
    current.abort();
    if (result.error === null || isMissingRight(result.error)) value.value = result.value;
    error.value = result.error;
    later();
  };
  const follow = (): (() => void) => {
    isFollowed = true;
    void refresh();
    return () => {
      isFollowed = false;
      cancel();
    };
  };
  return { value, error, refresh, follow };
}

export function usePolled<T>(read: Read<T>, everyMs: number): Polled<T> {
  const { value, error, refresh, follow } = useMemo(() => poller(read, () => everyMs), [read, everyMs]);
  useEffect(follow, [follow]);
  return { value: value.value, error: error.value, again: () => void refresh() };
}

/** Polls a GET of the management API. */
export function usePolledCall<T>(call: Call<T>, everyMs: number): Polled<T> {
  const read = useCallback((stopped: AbortSignal) => send(call, { signal: stopped }), [call.path]);
  return usePolled(read, everyMs);
}

export function usePolledList<T>(call: Call<List<T>>, everyMs: number): Polled<readonly T[]> {
  const polled = usePolledCall(call, everyMs);
  return { ...polled, value: polled.value?.items ?? null };
}

const NOT_LOADED = { value: null, error: null };

/** Reads once, and again when one of `inputs` changes. A null `read` reads nothing. */
export function useLoaded<T>(read: Read<T> | null, inputs: readonly unknown[]): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>(NOT_LOADED);
  useEffect(() => {
    setLoaded(NOT_LOADED);
    if (read === null) return;
    const stopped = new AbortController();
    void settled(read(stopped.signal)).then((result) => stopped.signal.aborted || setLoaded(result));
    return () => stopped.abort();
  }, inputs);
  return loaded;
}

function settled<T>(request: Promise<T>): Promise<Loaded<T>> {
  return request.then(
    (value) => ({ value, error: null }),
    (error: unknown) => ({ value: null, error }),
  );
}
