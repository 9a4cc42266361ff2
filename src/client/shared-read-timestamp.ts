/**
 * The read timestamp that all reads of a transaction show. Its first read chooses one for the
 * partitions of its keys alone, which costs least. If another read follows, that chooses one for
 * all partitions. Reads that begin while a read timestamp is chosen wait for it.
 */
export class SharedReadTimestamp {
  /** 0 until a read timestamp of all partitions is chosen. */
  #revision = 0;
  #choosing: Promise<void> | null = null;
  #chosen: () => void = () => undefined;

  /**
   * The revision to read at. 0: the caller chooses the read timestamp, and must call `fix` after
   * its read.
   */
  async take(): Promise<number> {
    while (this.#choosing !== null) await this.#choosing;
    if (this.#revision === 0) this.#choosing = new Promise((resolve) => (this.#chosen = resolve));
    return this.#revision;
  }

  /** `revision` 0: the read has failed, or its read timestamp is not one of all partitions. */
  fix(revision: number): void {
    if (this.#choosing === null) return;
    this.#revision = revision;
    this.#choosing = null;
    this.#chosen();
  }
}
