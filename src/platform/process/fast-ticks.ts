import { executionAsyncResource } from 'node:async_hooks';

const kept: object[] = [];

/**
 * Keeps `process.nextTick` fast, which sockets call for each read and write. Call it early.
 *
 * Node makes a short-lived object for each tick. A full garbage collection at a moment without such
 * an object drops their hidden class, and from then on V8 makes them in its runtime: 1.2 us a tick
 * instead of 0.15. Keeping the object of one real tick keeps that class alive.
 *
 * Node does not document this object. So this function resolves with false, and keeps nothing, if
 * the object is not the one that holds the tick's callback. Ticks then work as they do without it.
 */
export async function keepTicksFast(): Promise<boolean> {
  const tick = await objectOfTick();
  if (tick === null) return false;
  // The tick has ended, so Node no longer reads its ids. They become fractions, as the class would
  // otherwise change when ids grow too large for small integers.
  for (const symbol of Object.getOwnPropertySymbols(tick)) {
    if (typeof Reflect.get(tick, symbol) === 'number') Reflect.set(tick, symbol, 0.5);
  }
  kept[0] = tick;
  return true;
}

function objectOfTick(): Promise<object | null> {
  return new Promise((resolve) => {
    process.nextTick(function callback() {
      const resource = executionAsyncResource();
      resolve(Object.values(resource).includes(callback) ? resource : null);
    });
  });
}
