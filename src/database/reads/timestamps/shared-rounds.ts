import type { Clock } from '../../../ports/clock.ts';

class Round<T> {
  readonly partitions = new Set<number>();
  resolve!: (result: T) => void;
  reject!: (error: unknown) => void;
  readonly outcome = new Promise<T>((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });

  covers(partitions: readonly number[]): boolean {
    return partitions.every((partition) => this.partitions.has(partition));
  }
}

/**
 * Finds a read timestamp for these partitions. Calls `onFenced` when no other read may join any
 * more.
 */
export type RunRound<T> = (partitions: readonly number[], onFenced: () => void) => Promise<T>;

/**
 * Runs one round after the other. A read joins the current round if that has not asked all leaders
 * yet and covers its partitions. Other reads share the next round.
 */
export class SharedRounds<T> {
  readonly #clock: Clock;
  readonly #run: RunRound<T>;
  readonly #onIdle: () => void;
  #gathering: Round<T> | null = null;
  #coming: Round<T> | null = null;

  /** `onIdle` is called when no round is left that a read could join. */
  constructor(clock: Clock, run: RunRound<T>, onIdle: () => void = () => undefined) {
    this.#clock = clock;
    this.#run = run;
    this.#onIdle = onIdle;
  }

  join(partitions: readonly number[]): Promise<T> {
    const gathering = this.#gathering;
    if (gathering !== null && gathering.covers(partitions)) return gathering.outcome;
    if (this.#coming === null) {
      this.#coming = new Round();
      // At the end of the loop turn, so that its other reads can join.
      if (gathering === null) this.#clock.defer(() => this.#begin());
    }
    for (const partition of partitions) this.#coming.partitions.add(partition);
    return this.#coming.outcome;
  }

  #begin(): void {
    const round = this.#coming;
    if (round === null || this.#gathering !== null) return;
    this.#coming = null;
    this.#gathering = round;
    const gathered = (): void => {
      if (this.#gathering !== round) return;
      this.#gathering = null;
      if (this.#coming === null) this.#onIdle();
      else this.#begin();
    };
    this.#run([...round.partitions], gathered)
      .finally(gathered)
      .then(round.resolve, round.reject);
  }
}
