import { CairnError } from '../base/errors.js';
import { batchAnswer, type Batch, type BatchOperation, type Done, type Outcome } from './command.js';

/** Splits a batch into one for each partition, and answers when all of them are answered. */
export function writeParts(
  { operations, retry, user }: Batch,
  writePart: (partition: number, part: Batch, done: Done) => void,
  done: Done,
): void {
  const results: Outcome[] = [];
  const parts = new Map<number, { readonly operations: BatchOperation[]; readonly positions: number[] }>();
  for (const [position, operation] of operations.entries()) {
    const { partition } = operation.key;
    let part = parts.get(partition);
    if (part === undefined) parts.set(partition, (part = { operations: [], positions: [] }));
    part.operations.push(operation);
    part.positions.push(position);
  }
  let waiting = parts.size;
  if (waiting === 0) queueMicrotask(() => done(batchAnswer(results)));
  for (const [partition, part] of parts) {
    const command: Batch = {
      kind: 'batch',
      operations: part.operations,
      ...(retry && { retry }),
      ...(user && { user }),
    };
    writePart(partition, command, (outcome) => {
      part.positions.forEach((position, i) => {
        results[position] = outcome instanceof CairnError ? outcome : outcome.results![i]!;
      });
      if (--waiting === 0) done(batchAnswer(results));
    });
  }
}
