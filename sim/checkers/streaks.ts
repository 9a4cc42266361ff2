/**
 * Remembers since when each of many things has shown the same value, as far as somebody has looked.
 */
export class Streaks<Value> {
  readonly #streaks = new Map<string, { readonly value: Value; readonly sinceMs: number }>();

  /** `value` is what `name` shows at `nowMs`; null when there is nothing. */
  look(name: string, value: Value | null, nowMs: number): void {
    if (value === null) this.#streaks.delete(name);
    else if (this.#streaks.get(name)?.value !== value) this.#streaks.set(name, { value, sinceMs: nowMs });
  }

  /** Infinity when there is nothing now. */
  sinceMs(name: string): number {
    return this.#streaks.get(name)?.sinceMs ?? Infinity;
  }
}
