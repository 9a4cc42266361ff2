import { hashKey } from '../../../src/database/commands/key.ts';

/** The first key with this prefix and a number that lies in the partition. */
export function keyIn(partition: number, partitions: number, prefix = 'probe:'): string {
  for (let i = 0; ; i++) {
    if (hashKey(Buffer.from(prefix + i), partitions).partition === partition) return prefix + i;
  }
}
