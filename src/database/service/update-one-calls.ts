// Attempts of one `updateOne` may run at the same time on different nodes, and may select different keys. Still at most
// one key may change, and every attempt must return that key (rule update-one-changes-one-key).
//
// So a call is a chain of numbered *steps*. Each step has a session slot, under which a leader records its answer, and
// the answers so far alone decide in which partition the next step runs:
//
//   - A step in the *home partition*, that of the prefix, records the selected key, or that no key matches. If the key
//     belongs to that partition, the same entry updates it.
//   - Otherwise the next step updates the recorded key in its own partition.
//   - If the key no longer matches, the next step is in the home partition again, with a new selection.
//
// All attempts therefore follow the chain of whichever attempt was first at each step, and the chain ends at its first
// update. The leader of the home partition runs the calls, so that all rivals for a prefix share their selections.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Answer, Outcome, UpdateOne } from '../commands/command.ts';
import { hashKey } from '../commands/key.ts';
import { callerGone, isAbandoned, senderRefusal, withSender } from '../commands/parts.ts';
import { answerNotKept } from '../writes/idempotency/recorded-answer.ts';
import { FirstMatches, matchesKeptTaken } from './first-matches.ts';
import { unknownOutcome } from './routing/routed-call.ts';
import { slotsOfCall } from './run-slots.ts';
import type { Service } from './service.ts';

/** A call may wait for another call's query before its own, and both must end within the request timeout. */
const QUERY_TIME_SHARE = 0.4;
/** No selection begins after this share of the request timeout. */
const SELECTION_TIME_SHARE = 0.5;
/** A call gives up after this many steps, which keeps it within the slots of a session. */
const MAX_STEPS = 10_000;

export interface UpdateOneCallsOptions {
  /** The service of the whole cluster, which also knows the records of a former source. */
  readonly service: Pick<Service, 'partitionCount' | 'query' | 'write' | 'get'>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

export class UpdateOneCalls {
  readonly #options: UpdateOneCallsOptions;
  readonly #matches: FirstMatches;

  constructor(options: UpdateOneCallsOptions) {
    this.#options = options;
    this.#matches = new FirstMatches(options.service, options.clock, options.requestTimeoutMs * QUERY_TIME_SHARE);
  }

  /** Rejects with a CairnError. */
  async run(call: UpdateOne): Promise<Answer> {
    const { service, clock, requestTimeoutMs } = this.#options;
    const endMs = clock.monotonicMs() + requestTimeoutMs * SELECTION_TIME_SHARE;
    const { retry } = call;
    const slotOf = retry && slotsOfCall(retry);
    // A client accepts the answer to its first attempt only if it has sent no other, so an idle poll needs no record.
    const isOnlyAttempt = retry === undefined || (retry.by === 'session' && !retry.isRepeated);
    let steps = 0;
    const step = async (bytes: Uint8Array | null, isAtKey: boolean): Promise<Answer> => {
      if (isAbandoned(call)) throw callerGone();
      const key = bytes && hashKey(bytes, service.partitionCount);
      const command: UpdateOne = { kind: 'updateOne', request: call.request, home: call.home, step: { key, isAtKey } };
      const sent = withSender(command, slotOf?.(steps++), call);
      const outcome = await new Promise<Outcome>((resolve) => service.write(sent, resolve));
      if (outcome instanceof CairnError) throw outcome;
      return outcome;
    };
    do {
      using selected = await this.#matches.select(call, endMs);
      const refusal = senderRefusal(call);
      if (refusal !== null) throw refusal;
      if (selected.key === null && isOnlyAttempt) return { revision: selected.readTimestamp };
      let answer = await step(selected.key, retry === undefined || bugPlanted('update-one-choice-not-recorded'));
      if (answer.key === undefined) return answer;
      if (answer.succeeded === undefined) answer = await step(answer.key, true);
      if (answer.succeeded === true)
        return answer.found ? answer : { ...answer, found: await this.#read(call, answer) };
    } while (steps < MAX_STEPS && clock.monotonicMs() < endMs);
    throw matchesKeptTaken();
  }

  /** Reads a value that is too large for a record. The key has changed, so no error may say that the call was rejected. */
  async #read({ user }: UpdateOne, { key: bytes, revision }: Answer): Promise<StoredVersion> {
    const { service } = this.#options;
    const key = hashKey(bytes!, service.partitionCount);
    for (const at of [0, revision]) {
      const version = await service.get(key, { at, ...(user !== undefined && { user }) }).catch(errorOrThrow);
      if (!(version instanceof CairnError) && version?.revision === revision) return version;
      if (version instanceof CairnError && version.code !== 'history_gone') throw unknownOutcome(version.message);
    }
    throw answerNotKept('its value was too large to keep for a retry, and has been replaced since');
  }
}
