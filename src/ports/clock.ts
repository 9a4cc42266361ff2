/** The time of a node. The simulator has a clock of its own, which jumps and drifts. */
export interface Clock {
  /** Milliseconds since the Unix epoch, integer. May jump in both directions. */
  wallMs(): number;
  /** Milliseconds from an arbitrary start, fractional. Never goes back. */
  monotonicMs(): number;
  /** The CPU time that all threads of the process have used. Absent in the simulator, where code takes no time. */
  cpuMs?(): number;
  /**
   * Calls back once, `delayMs` from now in monotonic time. The timer does not keep the process
   * alive.
   */
  setTimer(delayMs: number, callback: () => void): Timer;
  /**
   * Calls back once at the end of this loop turn, after the sockets that are ready now have been
   * read.
   */
  defer(callback: () => void): void;
}

export interface Timer {
  /** Has no effect after the callback ran, or when called again. */
  cancel(): void;
}

/**
 * Returns a function that tells when this call was made, by the wall clock as it is set at present. So the time since then
 * stays right after a step of the clock. The result moves in whole seconds, so that it is constant without a step.
 */
export function markStart(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>): () => number {
  const [wallMs, monotonicMs] = [clock.wallMs(), clock.monotonicMs()];
  return () => {
    const stepMs = clock.wallMs() - wallMs - (clock.monotonicMs() - monotonicMs);
    return wallMs + Math.round(stepMs / 1000) * 1000;
  };
}
