// A command with keys of many partitions is executed as one command for each partition.

import { bugPlanted } from '../../base/mutations.ts';
import { CairnError } from '../../base/errors.ts';
import type { Command, Idempotent, Retry } from './command.ts';

/** The items of a list that belong to one partition, and their positions in the list. */
export interface Part<T> {
  readonly partition: number;
  readonly items: T[];
  readonly positions: number[];
}

/** Groups items in one pass. The parts are in the order of their first items. */
export function partsOf<T>(items: readonly T[], partitionOf: (item: T) => number): Part<T>[] {
  const parts: Part<T>[] = [];
  const byPartition: (Part<T> | undefined)[] = [];
  for (let position = 0; position < items.length; position++) {
    const item = items[position]!;
    const partition = partitionOf(item);
    const part = byPartition[partition];
    if (part === undefined) parts.push((byPartition[partition] = { partition, items: [item], positions: [position] }));
    else {
      part.items.push(item);
      part.positions.push(position);
    }
  }
  return parts;
}

/** Gives a part its retry identity, and the user, the sender and the caller of its command. */
export function withSender<C extends Command>(part: C, retry: Retry | undefined, command: Idempotent): C {
  const { user, sender, caller } = command;
  const named = retry === undefined ? { caller, ...part } : { caller, retry, ...part };
  const sent = sender === undefined ? named : { sender, ...named };
  return user === undefined ? sent : { user, ...sent };
}

/**
 * Whether nobody waits for the result. The caller may have written a newer value through another node since, so such a
 * command is not tried again (rule abandoned-writes-are-dropped). A command that has not waited still runs.
 */
export function isAbandoned({ caller }: Idempotent): boolean {
  return caller?.isOpen === false && !bugPlanted('routing-abandoned-repeated');
}

export function callerGone(): CairnError {
  return new CairnError('unavailable', 'the write was not executed, because its caller has stopped waiting');
}

/** Returns why a command that has waited is no longer allowed, or null. The command must own its bytes. */
export function senderRefusal(command: Command): CairnError | null {
  return command.sender?.commandRefusal(command) ?? null;
}
