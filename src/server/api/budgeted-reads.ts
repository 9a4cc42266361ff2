// How gets, read-only transactions and scans use the memory budget (ports/response-memory.ts), in all protocols.

import { CairnError } from '../../base/errors.ts';
import type { Answer, Done, Outcome, Txn } from '../../database/commands/command.ts';
import { MAX_READ_BYTES } from '../../database/commands/effort.ts';
import { TXN_SPEC } from '../../database/commands/txn.ts';
import type { TakeItem, TriedGet } from '../../database/reads/scan.ts';
import type { Service } from '../../database/service/service.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import { SMALL_MESSAGE_BYTES, type MemoryBudget, type MemoryShare } from '../../ports/memory-budget.ts';
import { withResponseMemory, type Recipient, type ResponseMemory } from '../../ports/response-memory.ts';

/** Passes the outcome of `tryGet` on, unless it has found a large value that has to wait for memory. */
export function withinBudget(outcome: TriedGet, service: Service, memory: MemoryBudget): TriedGet {
  const length = outcome === 'found' ? service.found.length : 0;
  return length <= SMALL_MESSAGE_BYTES || memory.hasRoom(length) ? outcome : 'blocked';
}

export function isLarge(version: StoredVersion | null): version is StoredVersion {
  return version !== null && version.value.length > SMALL_MESSAGE_BYTES;
}

/** Sends `found` if the budget has room. Otherwise drops that version, waits, and reads the key again. */
export function sendLargeVersion(
  recipient: Recipient,
  found: StoredVersion,
  read: () => Promise<StoredVersion | null>,
  send: (version: StoredVersion | null, share: MemoryShare) => void,
): Promise<void> {
  const unsent = [found];
  return withResponseMemory(recipient, 0, async (memory) => {
    const version = unsent.pop() ?? (await read());
    memory.add(version?.value.length ?? 0);
    send(version, memory.share);
  });
}

export function sendReadOnlyTxn(
  recipient: Recipient,
  txn: Txn,
  execute: (txn: Txn, done: Done) => void,
  send: (answer: Answer, share: MemoryShare) => void,
): Promise<void> {
  const own = TXN_SPEC.own(txn);
  return withResponseMemory(recipient, MAX_READ_BYTES, async (memory) => {
    const outcome = await new Promise<Outcome>((resolve) => execute({ memory, ...own }, resolve));
    if (outcome instanceof CairnError) throw outcome;
    memory.growTo(outcome.results!.reduce((sum, result) => sum + ((result as Answer).found?.value.length ?? 0), 0));
    send(outcome, memory.share);
  });
}

/** Passes items on while the budget has room. Call `memory.check` after the read. */
export function takeWithin(memory: ResponseMemory, take: TakeItem): TakeItem {
  return (item) => {
    if (memory.tryAdd(item.keyLength + item.length)) take(item);
  };
}
