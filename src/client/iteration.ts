// The body of a generator runs only when a loop asks for the first item. By then the program may have changed the
// arguments, for example to create a second range. So a call that returns a generator reads its arguments in an
// ordinary function, and only its requests wait for the loop.

import { onAbort } from './abort-listeners.ts';

/** Runs `readArguments` at once. Its error is thrown by the loop, which is where programs catch the errors of a call. */
export function iterate<Item, Result>(
  readArguments: () => AsyncGenerator<Item, Result, undefined>,
): AsyncGenerator<Item, Result, undefined> {
  try {
    return readArguments();
  } catch (error) {
    return failing(error);
  }
}

// oxlint-disable-next-line require-yield
async function* failing(error: unknown): AsyncGenerator<never, never, undefined> {
  throw error;
}

export async function* mapItems<Item, Mapped>(
  items: AsyncIterable<Item>,
  map: (item: Item) => Mapped,
): AsyncGenerator<Mapped, void, undefined> {
  for await (const item of items) yield map(item);
}

/**
 * Works like `mapItems`, for items that may never come. A generator queues `return` behind a pending `next`, so the end of
 * an `await using` block would wait for the next item. Here `return` first aborts that wait, which then yields nothing.
 * The signal of `open` follows `given` only during a wait.
 */
export function interruptible<Item, Mapped>(
  given: AbortSignal | undefined,
  open: (signal: AbortSignal) => AsyncIterable<Item>,
  map: (item: Item) => Mapped,
): AsyncGenerator<Mapped, void, undefined> {
  const stop = new AbortController();
  const forward = (): void => stop.abort(given!.reason);
  let isWaiting = false;
  let stopListening: (() => void) | undefined;
  // A lasting listener would keep an abandoned generator in memory for as long as the caller's signal.
  const setWaiting = (waits: boolean): void => {
    isWaiting = waits;
    stopListening?.();
    stopListening = waits && given ? onAbort(given, forward) : undefined;
    if (waits && given?.aborted) forward();
  };
  async function* loop(): AsyncGenerator<Mapped, void, undefined> {
    try {
      setWaiting(true);
      for await (const item of open(stop.signal)) {
        setWaiting(false);
        yield map(item);
        setWaiting(true);
      }
    } catch (error) {
      if (!stop.signal.aborted || given?.aborted) throw error;
    } finally {
      setWaiting(false);
    }
  }
  const items = loop();
  const finish = items.return.bind(items);
  items.return = (value) => {
    if (isWaiting) stop.abort();
    return finish(value);
  };
  return items;
}
