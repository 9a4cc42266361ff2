// A node that has lost its peers still accepts requests, and each waits for a leader in vain. A load balancer sends new
// connections elsewhere, but it cannot move an open connection or stream. So the node lets go of them (rule
// cut-off-nodes-let-go).
//
// The node cannot know whether another node is better off, so letting go must fail no request. In each *round*, the
// ports ask their callers to connect again, and keep serving what has been sent. A caller without a better node comes
// back, and waits here for a leader.

/** A load balancer needs this long to notice that `/readyz` fails. An earlier round would bring the callers back. */
const FIRST_PAUSE_MS = 2000;
/** The pause doubles up to this limit, so that a long outage of the whole cluster causes few connections. */
const MAX_PAUSE_MS = 60_000;

/** Tells all ports whether the node is cut off, which means that it knows no leader at all, and fails `/readyz`. */
export class CutOff {
  /** A plain field, because every HTTP request reads it. */
  isActive = false;
  /** The number of rounds since the start of the process. */
  rounds = 0;
  readonly #listeners: (() => void)[] = [];
  #pauseMs = 0;
  #nextRoundMs = 0;

  onRound(letGo: () => void): void {
    this.#listeners.push(letGo);
  }

  /** Call it regularly. */
  observe(isCutOff: boolean, nowMs: number): void {
    const wasActive = this.isActive;
    this.isActive = isCutOff;
    if (!isCutOff || (wasActive && nowMs < this.#nextRoundMs)) return;
    this.#pauseMs = wasActive ? Math.min(2 * this.#pauseMs, MAX_PAUSE_MS) : FIRST_PAUSE_MS;
    this.#nextRoundMs = nowMs + this.#pauseMs;
    if (!wasActive) return;
    this.rounds++;
    for (const letGo of this.#listeners) letGo();
  }
}

/** What a connection was used for. A node that is cut off still serves stale reads, so it keeps their connections. */
export class ConnectionUse {
  #use: 'nothing' | 'stale reads' | 'leaders' = 'nothing';

  get isOnlyStale(): boolean {
    return this.#use === 'stale reads';
  }

  note(isStaleRead: boolean): void {
    this.#use = isStaleRead && this.#use !== 'leaders' ? 'stale reads' : 'leaders';
  }
}
