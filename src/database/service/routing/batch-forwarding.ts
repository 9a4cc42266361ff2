// The parts of a batch that another node leads travel in one call, as a call costs more than a part.
// That node splits the batch again and answers for each operation. The call is made once: a part
// that was certainly not executed then goes its own way through the router, like any other write.

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { decodeResponse } from '../../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../encoding/codec/frame.ts';
import { BATCH_SPEC, batchAnswer } from '../../commands/batch.ts';
import type { Batch, Done, Outcome } from '../../commands/command.ts';
import { encodeCommandFrame, commandOutcomeOf } from '../../commands/command-codec.ts';
import type { CommandRoute } from '../../commands/command-spec.ts';
import { exceedsEntry } from '../../commands/write-limits.ts';
import type { BatchSplitting } from './batch-splitting.ts';
import { CALL, isPeerRefusal, ONLY_ID, unknownOutcome } from './routed-call.ts';
import type { Router, RouterOptions } from './router.ts';

/** The parts of a larger batch are forwarded separately, so that other calls can pass between them. */
const MAX_BATCH_BYTES = 1 << 20;

export interface BatchForwardingOptions extends Pick<RouterOptions, 'map' | 'ask' | 'clock'> {
  readonly router: Router;
  readonly splitting: BatchSplitting;
  /** Takes the parts that are local or are forwarded separately. */
  readonly route: CommandRoute;
  /** Called for each other part. */
  readonly onWrite?: (partition: number) => void;
}

interface Part {
  readonly partition: number;
  readonly batch: Batch;
  readonly done: Done;
}

export class BatchForwarding {
  readonly #options: BatchForwardingOptions;

  constructor(options: BatchForwardingOptions) {
    this.#options = options;
  }

  write(batch: Batch, done: Done): void {
    const { map, route, router } = this.#options;
    if (BATCH_SPEC.bytes(batch) > MAX_BATCH_BYTES) {
      BATCH_SPEC.submit(batch, route, done);
      return;
    }
    const byNode = new Map<string, Part[]>();
    const write: CommandRoute['write'] = (partition, command, partDone) => {
      const leader = map.leaderOf(partition);
      if (leader === null || leader.isLocal || !router.mayWriteTo(partition, leader.nodeId)) {
        route.write(partition, command, partDone);
        return;
      }
      let parts = byNode.get(leader.nodeId);
      if (parts === undefined) byNode.set(leader.nodeId, (parts = []));
      parts.push({ partition, batch: command as Batch, done: partDone });
    };
    BATCH_SPEC.submit(batch, { ...route, write }, done);
    for (const [nodeId, parts] of byNode) {
      const { partition, batch: only, done: onlyDone } = parts[0]!;
      if (parts.length === 1) route.write(partition, only, onlyDone);
      else void this.#forward(nodeId, batch.mayShare === true ? parts : parts.map(ownPart));
    }
  }

  async #forward(nodeId: string, parts: readonly Part[]): Promise<void> {
    const { router, splitting, onWrite } = this.#options;
    const deadlineMs = router.deadlineMs();
    const sequence = router.nextSequence();
    for (const { partition } of parts) onWrite?.(partition);
    const attempts = parts.map(({ partition }) => router.lanes[partition]!.begin(nodeId));
    const operations = parts.flatMap(({ batch }) => batch.operations);
    const outcome = await this.#call(nodeId, { ...parts[0]!.batch, operations }, deadlineMs);
    let next = 0;
    for (const [i, { partition, batch, done }] of parts.entries()) {
      const { length } = batch.operations;
      const results =
        outcome instanceof CairnError
          ? batch.operations.map(() => outcome)
          : outcome.results!.slice(next, next + length);
      next += length;
      // A refusal applies to the whole part.
      const isRefused = results[0] instanceof CairnError && wasNotTaken(results[0], results[0] === outcome);
      attempts[i]!(isRefused);
      if (!isRefused && !exceedsEntry(results[0]!)) {
        done(batchAnswer(results));
        continue;
      }
      const call = splitting.callOf(partition, deadlineMs, batch, done);
      call.sequence = sequence;
      if (isRefused) router.refused(call, results[0] as CairnError, nodeId);
      else router.resume(call);
    }
  }

  async #call(nodeId: string, batch: Batch, deadlineMs: number): Promise<Outcome> {
    const { router, ask, clock } = this.#options;
    let response: Uint8Array;
    try {
      response = await router.bounded(BATCH_SPEC.bytes(batch), () => {
        const request = encodeCommandFrame(ONLY_ID, batch).subarray(FRAME_HEADER_BYTES);
        router.stats.forwardedCalls++;
        return ask(CALL, nodeId, request, Math.max(1, deadlineMs - clock.monotonicMs()));
      });
    } catch (error) {
      return errorOrThrow(error);
    }
    try {
      const outcome = commandOutcomeOf(batch, decodeResponse(response, 0, response.length));
      return outcome ?? unknownOutcome('the leader sent a response of the wrong type');
    } catch (error) {
      return unknownOutcome(`node ${nodeId} sent an unreadable response (${String(error)})`);
    }
  }
}

function ownPart(part: Part): Part {
  return { ...part, batch: BATCH_SPEC.own(part.batch) };
}

/** Whether another attempt is safe and may help. `isOfCall`: the call as a whole has failed. */
function wasNotTaken(error: CairnError, isOfCall: boolean): boolean {
  if (error.extra?.['outcome'] === 'unknown') return bugPlanted('routing-unknown-retried');
  return isPeerRefusal(error) || (isOfCall && error.code === 'unavailable');
}
