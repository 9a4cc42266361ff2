import type { LogFields, Logger } from '../../base/logger.ts';

/** Writes the log line for one call that changes a schema or an index. A call that changes nothing gets no line. */
export class ChangeLog {
  readonly #logger: Logger;
  /** The fields that identify the user and the request. */
  readonly #caller: LogFields;
  #hasChanged = false;

  constructor(logger: Logger, caller: LogFields) {
    this.#logger = logger;
    this.#caller = caller;
  }

  /** An attempt whose response was lost may have made the change, so that the next attempt finds nothing to do. */
  attempt(changes: boolean, lostEpoch: number | null): void {
    this.#hasChanged = changes || (this.#hasChanged && lostEpoch !== null);
  }

  write(fields: LogFields, message: string): void {
    if (this.#hasChanged) this.#logger.info({ ...fields, ...this.#caller }, message);
  }
}
