import type { Child } from './child.ts';
import { Unavailable } from './row.ts';

export const CALLS_IN_FLIGHT = 256;

/** Keeps calls in flight. Returns the CPU time of all threads of each process, divided by the number of calls. */
export async function microsecondsPerCall(
  processes: readonly Child[],
  call: () => Promise<unknown>,
  seconds: number,
  inFlight = CALLS_IN_FLIGHT,
): Promise<number[]> {
  const beforeMs = processes.map((child) => child.cpuMs());
  if (Number.isNaN(beforeMs[0])) throw new Unavailable('CPU time is read from /proc, which is not here');
  const endMs = performance.now() + seconds * 1000;
  let calls = 0;
  const callUntilEnd = async (): Promise<void> => {
    for (; performance.now() < endMs; calls++) await call();
  };
  await Promise.all(Array.from({ length: inFlight }, callUntilEnd));
  return processes.map((child, i) => ((child.cpuMs() - beforeMs[i]!) * 1000) / calls);
}
