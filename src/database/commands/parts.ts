// A command with keys of many partitions is executed as one command for each partition.

import type { Command, Retry } from './command.js';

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

/** Gives a part the retry identity and the user of its command. */
export function withSender<C extends Command>(part: C, retry: Retry | undefined, user: string | undefined): C {
  const named = retry === undefined ? part : { retry, ...part };
  return user === undefined ? named : { user, ...named };
}
