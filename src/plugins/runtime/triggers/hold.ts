// A source that a standby may have replaced must not call the handlers of its triggers (rule
// former-sources-hold-their-jobs). A node with standbys tells its plugins once a second whether
// their triggers must wait.

import type { Clock } from '../../../ports/clock.js';

/** An older report may be from before a pause of the node. */
const MAX_REPORT_AGE_MS = 3000;

export class TriggerHold {
  readonly #clock: Clock;
  #report: { readonly reason: string | null; readonly wallMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Why no handler may be called now, or null. The wall clock also counts the suspension of a machine. */
  get reason(): string | null {
    if (this.#report === null) return null;
    const isOld = this.#clock.wallMs() - this.#report.wallMs > MAX_REPORT_AGE_MS;
    return isOld ? 'the node has not confirmed that its cluster is still the source' : this.#report.reason;
  }

  reported(reason: string | null): void {
    this.#report = { reason, wallMs: this.#clock.wallMs() };
  }
}
