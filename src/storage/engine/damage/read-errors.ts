import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { DiskError } from '../../../ports/disk.ts';

const CAUSES = ['corrupt', 'missing', 'truncated', 'unreadable'] as const;
export type DamageCause = (typeof CAUSES)[number];

export interface Damage {
  readonly cause: DamageCause;
  readonly message: string;
}

/** An I/O error may be transient, so a read is tried this often before it counts as damage. */
const READ_ATTEMPTS = 5;

/** A table's file does not return the bytes that were written. The code is `corruption` for every cause. */
export class TableDamageError extends CorruptionError {
  readonly damageCause: DamageCause;

  constructor(cause: DamageCause, where: string, expected: string, found: string) {
    super(where, expected, found);
    this.damageCause = cause;
  }
}

export function shouldReadAgain(error: unknown, attempt: number): boolean {
  return attempt < READ_ATTEMPTS && error instanceof DiskError && error.code === 'EIO';
}

/** Compares the code, because an error from a worker has lost its class. */
export function isCorruption(error: unknown): error is CairnError {
  return error instanceof CairnError && error.code === 'corruption';
}

/**
 * Translates the error of opening or reading a table. Returns null if the error says nothing about the file's contents,
 * such as EMFILE, ENOMEM, EACCES or a missing encryption key.
 */
export function asCorruption(error: unknown, path: string): CorruptionError | null {
  if (error instanceof CorruptionError) return error.in(path);
  if (!(error instanceof DiskError)) return null;
  if (error.code === 'ENOENT')
    return new TableDamageError('missing', path, 'a table that the manifest names', 'no such file');
  return error.code === 'EIO' ? new TableDamageError('unreadable', path, 'readable sectors', 'an I/O error') : null;
}

export function damageOf(error: CorruptionError): Damage {
  return { cause: error instanceof TableDamageError ? error.damageCause : 'corrupt', message: error.message };
}

export function checkTableSize(path: string, expectedBytes: number, foundBytes: number): void {
  if (foundBytes === expectedBytes) return;
  const cause = foundBytes < expectedBytes ? 'truncated' : 'corrupt';
  throw new TableDamageError(cause, path, `${expectedBytes} bytes`, `${foundBytes}`);
}

/**
 * Shared memory in which a worker notes the block that it could not read. The error itself cannot tell the engine,
 * because higher layers run some of these jobs and catch their errors. The main thread reads the note after the job.
 */
export type DamageNote = Float64Array;

export function newDamageNote(): DamageNote {
  return new Float64Array(new SharedArrayBuffer(3 * Float64Array.BYTES_PER_ELEMENT));
}

export function writeDamageNote(note: DamageNote, fileNumber: number, block: number, cause: DamageCause): void {
  note.set([fileNumber, block, CAUSES.indexOf(cause)]);
}

/** Returns null if nothing was noted. No table has the number 0. */
export function readDamageNote(note: DamageNote): { fileNumber: number; block: number; cause: DamageCause } | null {
  return note[0] === 0 ? null : { fileNumber: note[0]!, block: note[1]!, cause: CAUSES[note[2]!]! };
}
