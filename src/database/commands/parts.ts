// A command with keys of many partitions is executed as one command for each partition.

import type { CairnError } from '../../base/errors.js';
import type { Command, Idempotent, Retry } from './command.js';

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

/** Gives a part its retry identity, and the user and the sender of its command. */
export function withSender<C extends Command>(part: C, retry: Retry | undefined, { user, sender }: Idempotent): C {
  const named = retry === undefined ? part : { retry, ...part };
  const sent = sender === undefined ? named : { sender, ...named };
  return user === undefined ? sent : { user, ...sent };
}

/** Returns why a command that has waited is no longer allowed, or null. The command must own its bytes. */
export function senderRefusal(command: Command): CairnError | null {
  return command.sender?.commandRefusal(command) ?? null;
}
