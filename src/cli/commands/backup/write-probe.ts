// Only the nodes know whether they accept a write: each node has its own --max-value-mb, and a mirror
// forwards the write to a source with other limits and rights. So a dry run sends a few of its writes
// with a condition that cannot hold. They pass the same checks as the real writes, and change nothing.
import { ClientError, ConflictError } from '../../../client/errors.ts';
import type { CairnClient } from '../../../client/index.ts';
import type { Put } from './conditional-writes.ts';

/** Revisions are timestamps, and this is the last that can exist. */
const IMPOSSIBLE_REVISION = Number.MAX_SAFE_INTEGER;

export class WriteProbe {
  readonly #client: Pick<CairnClient, 'putRaw'>;
  /** The outcome for the first value of each size. Sizes are in whole MiB, like the limits. */
  readonly #answers = new Map<number, Promise<ClientError | null>>();

  constructor(client: Pick<CairnClient, 'putRaw'>) {
    this.#client = client;
  }

  /** The error that the write would end with, or null. Schemas are not checked. */
  async refusal(put: Put): Promise<ClientError | null> {
    const sizeMb = Math.ceil(put.bytes.length / (1 << 20));
    const earlier = this.#answers.get(sizeMb);
    if (earlier !== undefined) return (await earlier) === null ? null : this.#send(put);
    const answer = this.#send(put);
    this.#answers.set(sizeMb, answer);
    return answer;
  }

  async #send({ put, bytes }: Put): Promise<ClientError | null> {
    try {
      await this.#client.putRaw(put, bytes, { ifRevision: IMPOSSIBLE_REVISION });
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (!(error instanceof ConflictError)) return error;
    }
    return null;
  }
}
