import { AsyncResource } from 'node:async_hooks';

const kept: object[] = [];

/**
 * Keeps `process.nextTick` fast, which sockets call for each read and write. Call it early.
 *
 * Node makes a short-lived object for each tick. A full garbage collection at a moment without such
 * an object drops their hidden class, and from then on V8 makes them in its runtime: 1.2 us a tick
 * instead of 0.15. An object with the same members keeps that class alive. If a later Node has
 * other members, this has no effect.
 */
export function keepTicksFast(): void {
  const symbols = Object.getOwnPropertySymbols(new AsyncResource('cairn'));
  const named = (name: string): symbol => symbols.find(({ description }) => description === name) ?? Symbol(name);
  // Fractions, as the class would change when Node's ids become too large for small integers.
  kept[0] ??= {
    [named('async_id_symbol')]: 0.5,
    [named('trigger_async_id_symbol')]: 0.5,
    callback: keepTicksFast,
    args: undefined,
  };
}
