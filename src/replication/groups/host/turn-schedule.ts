import type { Engine } from '../../../storage/engine/engine.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Group } from '../group.ts';

/**
 * When the engine asks for slower writes, the end of a turn comes this much later. Clients that
 * wait for their answers slow down with it.
 */
const SLOW_SEAL_DELAY_MS = 5;

/** Schedules the end of this loop turn and collects what it must do. */
export class TurnSchedule {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #endTurn: () => void;
  /** Groups whose cores may have changed. */
  #groups: Group[] = [];
  #isEndPending = false;
  /** True if the pending end is scheduled for the current loop turn, without a delay. */
  #isDeferred = false;
  /** The number of deferred callbacks to ignore, because `endNow` has already ended their turns. */
  #obsolete = 0;
  /** The log record must be sealed, even if no core has changed. */
  sealNeeded = false;
  startedMs = 0;
  #collected = 0;

  constructor(engine: Engine, clock: Clock, endTurn: () => void) {
    this.#engine = engine;
    this.#clock = clock;
    this.#endTurn = endTurn;
  }

  schedule(group: Group): void {
    if (!group.isScheduled) {
      group.isScheduled = true;
      this.#groups.push(group);
    }
    this.#request();
  }

  requestSeal(): void {
    this.sealNeeded = true;
    this.#request();
  }

  #request(): void {
    if (this.#isEndPending) return;
    this.#isEndPending = true;
    this.startedMs = this.#clock.monotonicMs();
    if (this.#engine.pressure === 'slow') this.#clock.setTimer(SLOW_SEAL_DELAY_MS, this.#endTurn);
    else {
      this.#isDeferred = true;
      this.#clock.defer(this.#deferred);
    }
  }

  readonly #deferred = (): void => {
    if (this.#obsolete > 0) this.#obsolete--;
    else this.#endTurn();
  };

  /** Ends the turn now if it is about to end. */
  endNow(): void {
    if (!this.#isDeferred) return;
    this.#obsolete++;
    this.#endTurn();
  }

  /** Starts the work at the end of a turn. Later requests schedule the next turn's end. */
  begin(): void {
    this.#isEndPending = false;
    this.#isDeferred = false;
  }

  /** Rises each time all scheduled cores have been asked. */
  get collected(): number {
    return this.#collected;
  }

  collectionEnded(): void {
    this.#collected++;
  }

  /** The scheduled groups. They may be scheduled again from here on. */
  takeGroups(): readonly Group[] {
    const groups = this.#groups;
    if (groups.length > 0) this.#groups = [];
    return groups;
  }
}
