import { CairnError } from '../../../base/errors.ts';
import type { ResponseFields } from '../../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../encoding/codec/frame.ts';
import { encodeCommandFrame, commandOutcomeOf } from '../../commands/command-codec.ts';
import type { Command, Done, Outcome } from '../../commands/command.ts';
import { isAbandoned, senderRefusal } from '../../commands/parts.ts';
import { commandBytes, ownCommand } from '../../commands/command-table.ts';
import { isAcrossPartitions } from '../../commands/txn.ts';
import { isUpdateOneCall } from '../../commands/update-one.ts';
import type { LocalService } from '../service.ts';
import { ONLY_ID, RoutedCall, isPeerRefusal, isRoutingRefusal, unknownOutcome, type Refused } from './routed-call.ts';

/** A command of one partition. */
export class RoutedWrite extends RoutedCall {
  readonly isRead = false;
  readonly needsLeader = true;
  readonly bytes: number;
  /** It owns its bytes. */
  readonly command: Command;
  readonly #done: Done;

  /** Copies the command's bytes. */
  constructor(partition: number, deadlineMs: number, command: Command, done: Done) {
    super(partition, deadlineMs);
    this.command = ownCommand(command);
    this.#done = done;
    this.bytes = commandBytes(command);
  }

  /** A transaction across partitions or an `updateOne` may wait for seconds, and has no place in the order anyway. */
  override get holdsLane(): boolean {
    return this.waitsInLane && !isAcrossPartitions(this.command, this.partition) && !isUpdateOneCall(this.command);
  }

  override get isWanted(): boolean {
    return !isAbandoned(this.command);
  }

  override get refusal(): CairnError | null {
    return senderRefusal(this.command);
  }

  encode(): Uint8Array {
    return encodeCommandFrame(ONLY_ID, this.command).subarray(FRAME_HEADER_BYTES);
  }

  runLocal(local: LocalService, refused: Refused): void {
    const take = (outcome: Outcome): void => {
      if (outcome instanceof CairnError && isRoutingRefusal(outcome)) refused(outcome);
      else this.#end(outcome);
    };
    const refusal = local.write(this.partition, this.command, take);
    if (refusal !== null) queueMicrotask(() => take(refusal));
  }

  answered(response: ResponseFields): CairnError | null {
    const outcome =
      commandOutcomeOf(this.command, response) ?? unknownOutcome('the leader sent a response of the wrong type');
    if (outcome instanceof CairnError && isPeerRefusal(outcome)) return outcome;
    this.#end(outcome);
    return null;
  }

  protected endWith(error: CairnError): void {
    this.#done(error);
  }

  #end(outcome: Outcome): void {
    if (this.ended()) this.#done(outcome);
  }
}
