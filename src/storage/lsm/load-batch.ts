/** Counts the loads that a cursor waits for. A seek may lack hundreds of blocks, which so share one promise. */
export class LoadBatch {
  /** Starts at 1, so that the batch cannot end while loads are still being added. */
  #pending = 1;
  readonly #resolve: () => void;
  readonly fail: (error: unknown) => void;

  private constructor(resolve: () => void, reject: (error: unknown) => void) {
    this.#resolve = resolve;
    this.fail = reject;
  }

  /** Resolves when all loads that `request` begins have ended. Rejects with the first failure. */
  static run(request: (batch: LoadBatch) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const batch = new LoadBatch(resolve, reject);
      request(batch);
      batch.end();
    });
  }

  begin(): void {
    this.#pending++;
  }

  end(): void {
    if (--this.#pending === 0) this.#resolve();
  }

  add(loading: Promise<void>): void {
    this.begin();
    loading.then(() => this.end(), this.fail);
  }
}
