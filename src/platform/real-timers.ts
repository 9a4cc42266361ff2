// The tests of an application often replace the global timers with fake ones, and jsdom removes `setImmediate`. The
// client talks to real nodes, so it must send requests and renew locks in real time. This file keeps the timers of
// Node.js as they are when the client is loaded.
import timers from 'node:timers';

export const { setTimeout, clearTimeout, setImmediate } = timers;

/**
 * Jest can fake `nextTick` before the client is loaded, and then offers no way to the original. Its fake has a `clock`.
 */
export const nextTick: (callback: () => void) => void =
  'clock' in process.nextTick ? setImmediate : process.nextTick.bind(process);
