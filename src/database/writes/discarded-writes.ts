// A write whose entry a new leader has discarded is sent to that leader. By then the port has reused the buffers of the
// request, and a copy of every write would cost time and memory. But the entry of a put or a batch has all its keys and
// values, so such a command is rebuilt from its entry. Every other command, and a batch with a patch, is copied
// while its buffers are valid.

import { assert } from '../../base/assert.ts';
import { NO_BYTES } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { etcdKindOf } from '../../base/etcd-keys.ts';
import { xxHash32 } from '../../base/hash.ts';
import type { Revision } from '../../base/times.ts';
import { DiscardedWrite } from '../../replication/groups/group.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import type { Entry } from '../../replication/raft/entry.ts';
import { recordPayloadStart } from '../../storage/lsm/record.ts';
import { USER_DATA } from '../../storage/lsm/row-key.ts';
import { BATCH_SPEC } from '../commands/batch.ts';
import { ownCommand } from '../commands/command-table.ts';
import type { Batch, BatchOperation, Command, Done, Outcome, Put } from '../commands/command.ts';
import { HashedKey } from '../commands/key.ts';

const MAX_KEPT_VALUE_BYTES = 1024;

/** Sends a discarded command to the next leader of its partition. */
export type Repeat = (command: Command, done: Done, discard: DiscardedWrite) => void;

/** Returns the callback for the entry of a command that was just evaluated to `evaluated`, at `revision`. */
export function repeating(command: Command, evaluated: Outcome, revision: Revision, done: Done, repeat: Repeat): Done {
  const isRebuilt = isWhollyInEntry(command, evaluated, revision);
  const kept = isRebuilt ? withoutLargeValues(command as Put | Batch) : ownCommand(command);
  return (outcome) => {
    if (!(outcome instanceof DiscardedWrite)) return done(outcome);
    repeat(isRebuilt ? rebuilt(kept as Put | Batch, outcome.pending.entry) : kept, done, outcome);
  };
}

/**
 * Whether the entry has exactly one user's row for each operation. A rejected put, the deletion of an absent key and a
 * recorded response have no row, whereas a key of the etcd keyspace may have several.
 */
function isWhollyInEntry(command: Command, evaluated: Outcome, revision: Revision): boolean {
  if (evaluated instanceof CairnError || evaluated.revision !== revision) return false;
  if (command.kind === 'put') return hasOneRow(command);
  return command.kind === 'batch' && BATCH_SPEC.isPlainAnswer(evaluated) && command.operations.every(hasOneRow);
}

function hasOneRow({ kind, key }: BatchOperation): boolean {
  return kind !== 'patch' && etcdKindOf(key.bytes) === null;
}

/** Views of the request would keep it in memory beside its entry, which matters only if its values are large. */
function withoutLargeValues(command: Put | Batch): Put | Batch {
  if (command.kind === 'put') return isLarge(command) ? withoutBytes(command) : command;
  return command.operations.some(isLarge) ? { ...command, operations: command.operations.map(withoutBytes) } : command;
}

function isLarge(operation: BatchOperation): boolean {
  return operation.kind === 'put' && operation.value.length > MAX_KEPT_VALUE_BYTES;
}

function withoutBytes<Operation extends BatchOperation>(operation: Operation): Operation {
  return withBytes(operation, NO_BYTES, NO_BYTES);
}

function withBytes<Operation extends BatchOperation>(
  operation: Operation,
  bytes: Uint8Array,
  value: Uint8Array,
): Operation {
  const key = new HashedKey(bytes, operation.key.hash, operation.key.partition);
  return operation.kind === 'put' ? { ...operation, key, value } : { ...operation, key };
}

/** The operations are the first users' rows of the entry, in their order. Rows of resolved intents may follow. */
function rebuilt(command: Put | Batch, { data, revision }: Entry): Put | Batch {
  const row = new RowReader().open(data, 0, data.length, revision);
  const fromNextRow = <Operation extends BatchOperation>(operation: Operation): Operation => {
    do assert(row.next(), 'a discarded entry has a row for each operation');
    while (row.namespace !== USER_DATA);
    const { keyStart, keyLength, recordStart, recordLength } = row;
    assert(xxHash32(data, keyStart, keyLength) === operation.key.hash, 'the rows of an entry follow its operations');
    const value = data.subarray(recordPayloadStart(data, recordStart, recordLength), recordStart + recordLength);
    return withBytes(operation, data.subarray(keyStart, recordStart), value);
  };
  if (command.kind === 'put') return fromNextRow(command);
  return { ...command, operations: command.operations.map(fromNextRow) };
}
