import { endSignals, endUnlessHandled } from '../../platform/process/signals.ts';
import type { Terminal } from '../terminal/output.ts';

/**
 * One Ctrl-C arrives twice under `npm start` and `npx`: the terminal sends SIGINT to all processes
 * in its foreground, and npm forwards the one that it got. A signal that comes this soon after the
 * first belongs to the same Ctrl-C.
 */
export const SAME_REQUEST_MS = 1000;

const LONGEST_WAIT_MS = 1000;

/**
 * Calls `first` for the first signal, and `again` for each signal after SAME_REQUEST_MS. Returns a
 * function that ends this.
 */
export function onEndSignals(
  signals: readonly NodeJS.Signals[],
  first: (signal: NodeJS.Signals) => void,
  again: () => void,
): () => void {
  let firstMs: number | null = null;
  const take = (signal: NodeJS.Signals): void => {
    const nowMs = performance.now();
    if (firstMs === null) {
      firstMs = nowMs;
      first(signal);
    } else if (nowMs - firstMs >= SAME_REQUEST_MS) again();
  };
  for (const signal of signals) process.on(signal, take);
  return () => {
    for (const signal of signals) process.off(signal, take);
  };
}

/**
 * Calls `before` when a signal is about to end this process. The signal still ends it, so the exit
 * code stays the usual one. If `before` returns a promise, the end waits for it, or for another
 * signal. Returns a function that ends this.
 */
export function beforeEndBySignal(before: () => Promise<void> | void): () => void {
  let end = (): void => undefined;
  const forget = onEndSignals(
    endSignals(),
    (signal) => {
      end = () => {
        forget();
        // If another listener exists, it receives the signal now and decides whether the process ends.
        process.kill(process.pid, signal);
        endUnlessHandled(signal);
      };
      const waiting = before();
      if (waiting === undefined) end();
      else void waiting.then(end, end);
    },
    () => end(),
  );
  return forget;
}

/**
 * The program waits at its end until its output is read. A server must end even if nobody reads, so
 * it calls this when its work is done.
 */
export function limitExitWait({ ownsProcess }: Terminal): void {
  if (ownsProcess !== true) return;
  setTimeout(() => process.exit(), LONGEST_WAIT_MS).unref();
}
