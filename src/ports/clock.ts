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

/** Returns a function that tells the time of this call, corrected by the steps of the wall clock since then. */
export function markStart(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>): () => number {
  const [wallMs, monotonicMs] = [clock.wallMs(), clock.monotonicMs()];
  return () => {
    const stepMs = clock.wallMs() - wallMs - (clock.monotonicMs() - monotonicMs);
    // The rounding keeps the result constant while there is no step.
    return wallMs + Math.round(stepMs / 1000) * 1000;
  };
}
