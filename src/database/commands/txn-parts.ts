import { CairnError } from '../../base/errors.ts';
import type { Compare, Txn, TxnOperation } from './command.ts';

/** What a transaction does in one partition. */
export interface TxnPart {
  readonly partition: number;
  readonly txn: Txn;
  /** The positions of the part's operations in the lists of the whole transaction. */
  readonly positions: Readonly<Record<List | 'compares', readonly number[]>>;
}

interface GrowingPart extends TxnPart {
  readonly txn: Txn & { readonly compares: Compare[] } & Record<List, TxnOperation[]>;
  readonly positions: Record<List | 'compares', number[]>;
}

type List = 'success' | 'failure';

const ALL_COMPARES: { readonly skipsRanges?: boolean } = {};

/** Splits a transaction by partition. The first part is that of the primary partition. */
export function txnPartsOf(
  whole: Txn,
  primary: number,
  partitionCount: number,
  { skipsRanges = false } = ALL_COMPARES,
): readonly TxnPart[] {
  const parts = [emptyPart(primary)];
  for (let i = 0; i < whole.compares.length; i++) {
    const compare = whole.compares[i]!;
    if (skipsRanges && compare.target === 'range') continue;
    const { partition } = compare.target === 'range' ? compare : compare.key;
    if (partition !== -1) addCompare(partIn(parts, partition), compare, i);
    else {
      for (let each = 0; parts.length < partitionCount; each++) partIn(parts, each);
      for (const part of parts) addCompare(part, compare, i);
    }
  }
  addOperations(parts, 'success', whole.success);
  addOperations(parts, 'failure', whole.failure);
  return parts;
}

function addCompare({ txn, positions }: GrowingPart, compare: Compare, position: number): void {
  txn.compares.push(compare);
  positions.compares.push(position);
}

function addOperations(parts: GrowingPart[], list: List, operations: readonly TxnOperation[]): void {
  for (let i = 0; i < operations.length; i++) {
    const operation = operations[i]!;
    const { txn, positions } = partIn(parts, operation.key.partition);
    txn[list].push(operation);
    positions[list].push(i);
  }
}

/** Adds the part if it is the first key of its partition. */
function partIn(parts: GrowingPart[], partition: number): GrowingPart {
  for (const part of parts) if (part.partition === partition) return part;
  const part = emptyPart(partition);
  parts.push(part);
  return part;
}

function emptyPart(partition: number): GrowingPart {
  const txn: GrowingPart['txn'] = { kind: 'txn', compares: [], success: [], failure: [] };
  return { partition, txn, positions: { compares: [], success: [], failure: [] } };
}

/** Gives an error of a part the position that the operation has in the whole transaction. */
export function inWhole(error: CairnError, { positions }: Pick<TxnPart, 'positions'>): CairnError {
  const { code, message, extra = {}, cause } = error;
  const { place: own } = extra;
  const [place = '', list, position] = /^(success|failure)\[(\d+)\]$/.exec(typeof own === 'string' ? own : '') ?? [];
  if (list !== 'success' && list !== 'failure') return error;
  const whole = `${list}[${positions[list][Number(position)]}]`;
  return new CairnError(code, whole + message.slice(place.length), { extra: { ...extra, place: whole }, cause });
}
