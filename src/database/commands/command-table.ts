// Routing, access control, limits, locks, forwarding and idempotency all depend on the kind of a
// command. If each had a switch of its own, a new command would compile with some of them wrong: it
// might return the old value and be checked for the write right alone.
//
// So each kind has one file that defines its `CommandSpec`, and this table collects
// them. A missing kind or member does not compile. The central member is `evaluate`: the leader
// runs it against its latest state and replicates the resulting rows, not the command. So
// compare-and-swap, patches and schema checks run once, and followers only store rows.

import type { CairnError } from '../../base/errors.ts';
import { BATCH_SPEC } from './batch.ts';
import type { CommandSpec } from './command-spec.ts';
import type { Command } from './command.ts';
import { DELETE_SPEC } from './delete.ts';
import { DELETE_UNCHANGED_SPEC } from './delete-unchanged.ts';
import { ETCD_SPEC } from './etcd/spec.ts';
import { PATCH_SPEC } from './patch.ts';
import { PUT_SPEC } from './put.ts';
import { TXN_SPEC } from './txn.ts';
import { UPDATE_ONE_SPEC } from './update-one.ts';
import type { WriteLimits } from './write-limits.ts';

export const COMMANDS: { readonly [C in Command as C['kind']]: CommandSpec<C> } = {
  put: PUT_SPEC,
  delete: DELETE_SPEC,
  patch: PATCH_SPEC,
  batch: BATCH_SPEC,
  txn: TXN_SPEC,
  deleteUnchanged: DELETE_UNCHANGED_SPEC,
  updateOne: UPDATE_ONE_SPEC,
  etcd: ETCD_SPEC,
};

/** A put skips the lookup by name, which V8 makes megamorphic once it has seen several kinds. */
export function specOf({ kind }: Pick<Command, 'kind'>): CommandSpec<Command> {
  return kind === 'put' ? PUT_SPEC : COMMANDS[kind];
}

export function ownCommand(command: Command): Command {
  return specOf(command).own(command);
}

export function commandBytes(command: Command): number {
  return specOf(command).bytes(command);
}

export function problemOf(command: Command, limits: WriteLimits): CairnError | null {
  return specOf(command).validate(command, limits);
}

export function primaryPartitionOf(command: Command): number {
  return specOf(command).partition(command);
}
