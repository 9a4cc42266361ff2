// An AbortSignal searches all its listeners whenever one is added or removed. Thousands of watches may share a signal,
// and each watch waits anew every second. The waits on a signal therefore share one listener.
import { setMaxListeners } from 'node:events';

interface SharedListener {
  readonly callbacks: Set<() => void>;
  readonly listener: () => void;
}

const listeners = new WeakMap<AbortSignal, SharedListener>();

/** Calls `callback` when the signal aborts. Call the returned function once, to stop listening. */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const { callbacks, listener } = listeners.get(signal) ?? listenTo(signal);
  callbacks.add(callback);
  return () => {
    callbacks.delete(callback);
    if (callbacks.size > 0) return;
    listeners.delete(signal);
    signal.removeEventListener('abort', listener);
  };
}

function listenTo(signal: AbortSignal): SharedListener {
  const callbacks = new Set<() => void>();
  const shared: SharedListener = { callbacks, listener: () => callbacks.forEach((callback) => callback()) };
  listeners.set(signal, shared);
  signal.addEventListener('abort', shared.listener);
  return shared;
}

/** Node.js warns of a leak when a signal has more than 10 listeners, and many calls may share a signal. */
export function allowManyListeners(signal: AbortSignal): void {
  try {
    if (signal instanceof AbortSignal) setMaxListeners(0, signal);
  } catch {
    // Under jsdom, the global AbortSignal is not that of Node.js, and has no such limit.
  }
}
