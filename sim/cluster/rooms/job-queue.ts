// Workers claim jobs with `updateOne`, while producers add jobs. Each attempt of a claim goes to any node, and some first
// attempts arrive only after their call has returned.

import { CairnError } from '../../../src/base/errors.ts';
import { SessionSlots } from '../../../src/client/session-slots.ts';
import type { Answer, UpdateOne } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { parseUpdateOne } from '../../../src/server/api/http/request/filtered-write-body.ts';
import { checkClaims, type ClaimAnswer } from '../../checkers/claims.ts';
import type { RowHistory } from '../../checkers/queries/row-history.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Prng } from '../../prng.ts';
import { keyed, named, putOf, write } from '../../writing.ts';
import type { Reached } from '../reached.ts';

const CLIENTS = 3;
const ATTEMPTS = 4;
/** A client repeats a call after one of these times, so that several attempts are in progress at once. */
const FIRST_TIMEOUTS_MS = [1, 3, 30, 1000];
const DELAYED_SHARE = 0.2;
/** Each claim scans all jobs. */
const MAX_JOBS = 100;
const DUE_TIMES = 10;

export interface JobQueueOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
  readonly prefix: string;
  readonly longestPauseMs: number;
  readonly usesIdempotencyKeys: boolean;
  /** Calls any node. Resolves with null if the outcome is unknown. */
  readonly ask: <T>(call: (service: Service) => Promise<T>) => Promise<T | CairnError | null>;
}

export class JobQueue {
  readonly #options: JobQueueOptions;
  readonly #prefix: string;
  readonly #slots: SessionSlots;
  readonly #answers: ClaimAnswer[] = [];
  readonly #storedJobs: string[] = [];
  #jobCount = 0;
  #lastId = 0;

  constructor(options: JobQueueOptions) {
    this.#options = options;
    this.#prefix = `${options.prefix}job:`;
    this.#slots = new SessionSlots(options.prng);
  }

  async run(isStopped: () => boolean): Promise<void> {
    const { scheduler, prng, longestPauseMs } = this.#options;
    const client = async (): Promise<void> => {
      while (!isStopped() && this.#lastId < 2 * MAX_JOBS) {
        await scheduler.sleep(1 + prng.unit() * 2 * longestPauseMs);
        const isProducer = this.#jobCount < MAX_JOBS && prng.chance(0.45);
        await Promise.all(Array.from({ length: 1 + prng.below(3) }, () => (isProducer ? this.#add() : this.#claim())));
      }
    };
    await Promise.all(Array.from({ length: CLIENTS }, client));
  }

  check(history: RowHistory, mayLoseWrites: boolean): void {
    checkClaims(this.#prefix, history, this.#answers, mayLoseWrites);
  }

  async #add(): Promise<void> {
    const { ask, prng } = this.#options;
    const [key, value] = [`${this.#prefix}${++this.#jobCount}`, `{"due":${prng.below(DUE_TIMES)}}`];
    const outcome = await ask((service) => write(service, putOf(service.partitionCount, key, value)));
    if (outcome !== null && !(outcome instanceof CairnError)) this.#storedJobs.push(key);
  }

  async #claim(): Promise<void> {
    const { scheduler, prng, reached, ask, usesIdempotencyKeys } = this.#options;
    const call = { id: ++this.#lastId, now: prng.below(2 * DUE_TIMES), earlierJobs: [...this.#storedJobs] };
    const slot = this.#slots.take()!;
    // The slot's next call changes its sequence number.
    const name = { ...slot };
    const key = usesIdempotencyKeys && prng.chance(0.5) ? `claim-${call.id}` : null;
    const attempt = async (repeated: boolean): Promise<Answer | null> => {
      const outcome = await ask((service) => {
        const target = key === null ? named(service, { ...name, repeated }) : keyed(service, key);
        return write(target, this.#commandOf(call, service.partitionCount));
      });
      if (outcome instanceof CairnError) reached.count(`claims refused: ${outcome.code}`);
      return outcome instanceof CairnError ? null : outcome;
    };
    const isDelayed = prng.chance(DELAYED_SHARE);
    let timeoutMs = prng.pick(FIRST_TIMEOUTS_MS);
    let answer: Answer | null = null;
    for (let number = isDelayed ? 1 : 0; number < ATTEMPTS && answer === null; number++, timeoutMs *= 6) {
      const asking = attempt(number > 0);
      asking.catch((error: unknown) => scheduler.fail(error));
      answer = await Promise.race([asking, scheduler.sleep(timeoutMs).then(() => null)]);
      if (answer !== null)
        reached.count(
          `claims answered ${answer.key ? 'with a job' : 'with null'}${number > 0 ? ' after a retry' : ''}`,
        );
    }
    this.#slots.giveBack(slot);
    if (answer === null) return;
    const job = answer.key ? { key: textOf(answer.key), value: textOf(answer.found!.value) } : null;
    this.#answers.push({ ...call, revision: answer.revision, job });
    if (!isDelayed) return;
    await this.#add();
    await attempt(false);
    reached.count('late attempts of claims');
  }

  #commandOf({ id, now }: Pick<ClaimAnswer, 'id' | 'now'>, partitions: number): UpdateOne {
    const filter = { due: { $lte: now }, by: { $exists: false } };
    const body = { prefix: this.#prefix, filter, sort: ['due'], update: { $set: { by: id } } };
    const home = hashKey(Buffer.from(this.#prefix), partitions);
    return { kind: 'updateOne', request: parseUpdateOne(Buffer.from(JSON.stringify(body))), home, step: null };
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
