/**
 * The read timestamp that all reads of a transaction share. The first read chooses a timestamp that is valid only for
 * the partitions of its keys, which is cheapest. A second read chooses a timestamp for all partitions. Reads that begin
 * meanwhile wait for that choice.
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

  /** `revision` is 0 if the read has failed, or if its read timestamp is not valid for all partitions. */
  fix(revision: number): void {
    if (this.#choosing === null) return;
    this.#revision = revision;
    this.#choosing = null;
    this.#chosen();
  }
}
