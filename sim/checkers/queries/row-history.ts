import type { Row } from './written-entries.ts';

export interface LiveRow extends Row {
  readonly payload: string;
}

/** All versions of the keys of one namespace. */
export class RowHistory {
  /** Oldest first. */
  readonly #versions = new Map<string, Row[]>();

  /** Of two versions with the same revision, the one that is added later counts. */
  add(row: Row): void {
    const versions = this.#versions.get(row.key) ?? [];
    this.#versions.set(row.key, versions);
    versions.splice(versions.findLastIndex(({ revision }) => revision <= row.revision) + 1, 0, row);
  }

  keysUnder(prefix: string): string[] {
    return [...this.#versions.keys()].filter((key) => key.startsWith(prefix));
  }

  /** Oldest first. */
  versionsOf(key: string): readonly Row[] {
    return this.#versions.get(key) ?? [];
  }

  /** The newest version at or below the revision, also if that is a tombstone or has expired. */
  newest(key: string, at: number): Row | undefined {
    return this.#versions.get(key)?.findLast(({ revision }) => revision <= at);
  }

  /** What a reader finds at the revision. */
  find(key: string, at: number): LiveRow | null {
    const row = this.newest(key, at);
    return row === undefined || row.payload === null || row.expiresAt <= at ? null : (row as LiveRow);
  }

  /** In the order of keys. */
  liveUnder(prefix: string, at: number): LiveRow[] {
    return this.keysUnder(prefix)
      .sort()
      .flatMap((key) => this.find(key, at) ?? []);
  }
}

/** The form in which a `Row` has its key. */
export function asBytes(key: string): string {
  return Buffer.from(key).toString('latin1');
}
