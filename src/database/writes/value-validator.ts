import type { CairnError } from '../../base/errors.ts';
import type { IndexSet } from '../commands/index-set.ts';
import type { NeedsFetch, State } from '../commands/state.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';

/**
 * Checks the values of one write after the other against their schemas, while the write is
 * evaluated. `Checked` holds what workers have found for a write; the writer only keeps it.
 */
export interface ValueValidator<Checked = unknown> extends Pick<State, 'violation'> {
  /** The epoch of the schemas that it checks with. */
  readonly epoch: number;
  /** The indexes of that epoch. */
  readonly indexes: IndexSet;
  /** The keys of the values that were too expensive to check in the last evaluation. */
  readonly uncheckedKeys: readonly Uint8Array[];
  /** Starts an evaluation whose checks may take `maxSteps` together. */
  begin(maxSteps: number, checked: Checked | null): void;
  /** Returns why this node can't check writes of the partition now, or null. */
  refusal(group: Group, state: State): CairnError | NeedsFetch | null;
  /** Has a worker check the values of `uncheckedKeys`, and returns `checked` with its findings. */
  checkInWorker(checked: Checked | null): Promise<Checked>;
  /**
   * Adds a row that names the epoch, if `isForced` or if the entry is the partition's first with
   * newer schemas. Returns whether it did.
   */
  adopt(group: Group, rows: RowWriter, isForced: boolean): boolean;
  /** The entry of the last evaluation is in the log. */
  appended(group: Group, hasAdopted: boolean): void;
}
