/**
 * What a row of a table becomes: a record under the key of `--key`, a value under its `key`, or a
 * key of an export.
 */
import { MAX_TTL_SECONDS, MIN_TTL_SECONDS, parseDuration, timeToMs } from '../../../../base/times.ts';
import type { PutOrDelete } from '../../../../client/index.ts';
import { fromBase64 } from '../../../../encoding/codec/base64.ts';
import { UsageError } from '../../../exit-code.ts';
import { EXPORT_COLUMNS, jsonOfCell, MEMBER_PREFIX, textOfCell, type ExportColumn } from '../table/cells.ts';
import { numberOf, type Decimal, type ToJson } from '../table/column-type.ts';
import { columnOf } from '../table/layout.ts';
import type { KeyTemplate } from './key-template.ts';
import { objectJson, type Path } from './column-paths.ts';

type Cells = readonly string[];
type Put = Extract<PutOrDelete, { readonly bytes: Uint8Array }>;
type Expiry = Pick<Put, 'ttlSeconds' | 'expiresAt'>;

/** `rowNumber` counts the rows of data from 1. */
export type FromRow<Result> = (cells: Cells, rowNumber: number) => Result;

/** Its functions throw a UsageError, to which the caller adds the line. */
export interface RowReader {
  /** The columns whose type is decided by all of their cells. */
  readonly typed: readonly number[];
  /** The columns that are not stored. */
  readonly unused: readonly number[];
  /** The typed columns that `--key` names. */
  readonly inKey?: readonly number[];
  /** Finds the mistakes that need no types, before anything is written. */
  readonly check: FromRow<unknown>;
  /** `types`: of the columns that are kept. */
  readonly with: (types: ReadonlyMap<number, ToJson>) => FromRow<Put>;
}

/** `oldKey` is the key of an exported row, which `{key}` stands for even if the row has it in `keyBase64`. */
type KeyOfRow = (cells: Cells, rowNumber: number, oldKey?: Put['put']) => Put['put'];

function rowKeys(names: Cells, template: KeyTemplate, textOf: (cell: string) => string): KeyOfRow {
  const columns = new Map(template.members.map((member) => [member, columnOf(names, member.name)]));
  return (cells, rowNumber, oldKey) =>
    template.keyOf((member) => {
      if (member.name === 'key' && oldKey !== undefined) return oldKey;
      const column = columns.get(member)!;
      // The header has a column for every member except the row's number.
      return column === -1 ? String(rowNumber) : textOf(cells[column] ?? '');
    });
}

export function recordReader(names: Cells, paths: readonly Path[], template: KeyTemplate): RowReader {
  const keyOf = rowKeys(names, template, (cell) => cell.trim());
  return {
    typed: [...names.keys()],
    unused: [],
    inKey: template.members.map(({ name }) => columnOf(names, name)),
    check: keyOf,
    with(types) {
      const jsonOf = objectJson(
        [...types].map(([column, toJson]) => [paths[column]!, (cells) => toJson(cells[column] ?? '')]),
      );
      return (cells, rowNumber) => jsonPut(keyOf(cells, rowNumber), jsonOf(cells));
    },
  };
}

export function hasKeyAndValue(names: Cells): boolean {
  return columnOf(names, 'key') !== -1 && columnOf(names, 'value') !== -1;
}

export function keyValueReader(names: Cells): RowReader {
  const known = ['key', 'value', 'ttl', 'expiresAt'].map((name) => columnOf(names, name));
  const [key, value, ttl, expiresAt] = known as [number, number, number, number];
  const restOf = (cells: Cells): { put: string } & Expiry => {
    const put = cells[key]?.trim() ?? '';
    if (put === '') throw new UsageError("the row's key cell is empty");
    return { put, ...expiryOf(cells[ttl]?.trim() ?? '', cells[expiresAt]?.trim() ?? '') };
  };
  return {
    typed: [value],
    unused: [...names.keys()].filter((column) => !known.includes(column)),
    check: restOf,
    with: (types) => (cells) => ({ ...jsonPut('', types.get(value)!(cells[value] ?? '')), ...restOf(cells) }),
  };
}

/** `cairn export` writes revisions beside keys and values. */
export function isExport(names: Cells): boolean {
  const hasValues = names.some((name) => ['value', 'valueBase64'].includes(name) || name.startsWith(MEMBER_PREFIX));
  return hasValues && names.includes('key') && names.includes('revision');
}

/** With a template the values get new keys. */
export function exportReader(names: Cells, decimal: Decimal | undefined, template: KeyTemplate | null): RowReader {
  const newKeyOf = template === null ? null : rowKeys(names, template, textOfCell);
  const columns = new Map(EXPORT_COLUMNS.map((name) => [name, names.indexOf(name)]));
  const members = [...names.entries()]
    .filter(([, name]) => name.startsWith(MEMBER_PREFIX))
    .map(([column, name]) => ({ column, label: `${JSON.stringify(name.slice(MEMBER_PREFIX.length))}:` }));
  // An export has no such column, but a user may add one.
  const ttl = columnOf(names, 'ttl');
  const jsonOf = (cell: string): string => {
    // An export marks such a string with an apostrophe, so a spreadsheet has written this.
    if (!/^-?\d+,\d+$/.test(cell)) return jsonOfCell(cell);
    const number = decimal === undefined ? null : numberOf(cell, decimal);
    if (number !== null) return number;
    throw new UsageError(
      `"${cell}" is ambiguous: --decimal comma reads it as a number, ` +
        `and a leading apostrophe ('${cell}) marks it as text`,
    );
  };
  const putOf = (cells: Cells, rowNumber: number): Put => {
    const cell = (name: ExportColumn): string => cells[columns.get(name)!] ?? '';
    const text = (name: ExportColumn): string => textOfCell(cell(name));
    const bytesOf = (name: ExportColumn): Buffer => fromBase64(text(name)) ?? refuse(`base64 in ${name}`, cell(name));
    if ((cell('key') === '') === (cell('keyBase64') === '')) refuse('either key or keyBase64', cell('key'));
    const oldKey = cell('key') === '' ? bytesOf('keyBase64') : text('key');
    const put = newKeyOf?.(cells, rowNumber, oldKey) ?? oldKey;
    const found = members.flatMap(({ column, label }) => (cells[column] ? label + jsonOf(cells[column]) : []));
    const kinds = [found.length > 0, cell('value') !== '', cell('valueBase64') !== ''].filter(Boolean).length;
    if (kinds !== 1) {
      throw new UsageError(
        "a row needs exactly one of value, valueBase64 or columns for the value's members, " +
          `but has ${kinds === 0 ? 'none' : 'several'}`,
      );
    }
    const expiry = expiryOf(cells[ttl]?.trim() ?? '', text('expiresAt'));
    if (cell('valueBase64') === '') {
      return { ...jsonPut(put, found.length > 0 ? `{${found.join(',')}}` : jsonOf(cell('value'))), ...expiry };
    }
    const contentType = text('contentType');
    return { put, bytes: bytesOf('valueBase64'), ...(contentType !== '' && { contentType }), ...expiry };
  };
  const used = new Set([...columns.values(), ttl, ...members.map(({ column }) => column)]);
  return {
    typed: [],
    unused: [...names.keys()].filter((column) => !used.has(column)),
    check(cells, rowNumber) {
      // The revision is the last cell of a row, so the cells before it are whole.
      if (cells.length > columns.get('revision')!) return putOf(cells, rowNumber);
      throw new UsageError('the row ends before its revision cell: the export was cut off');
    },
    with: () => putOf,
  };
}

function jsonPut(put: Put['put'], json: string): Put {
  return { put, bytes: Buffer.from(json), contentType: 'application/json' };
}

function expiryOf(ttl: string, expiresAt: string): Expiry {
  if (ttl !== '' && expiresAt !== '') throw new UsageError('a row cannot have both ttl and expiresAt');
  if (ttl !== '') {
    const ttlSeconds = parseDuration(ttl, 's');
    if (ttlSeconds >= MIN_TTL_SECONDS && ttlSeconds <= MAX_TTL_SECONDS) return { ttlSeconds };
    refuse(`seconds from ${MIN_TTL_SECONDS} to ${MAX_TTL_SECONDS} in ttl, or a duration such as 10m`, ttl);
  }
  if (expiresAt === '') return {};
  const ms = timeToMs(expiresAt);
  return Number.isNaN(ms)
    ? refuse('a time such as 2026-11-22T19:45:17Z in expiresAt', expiresAt)
    : { expiresAt: new Date(ms) };
}

function refuse(expected: string, cell: string): never {
  throw new UsageError(`expected ${expected}, found ${JSON.stringify(cell.slice(0, 60))}`);
}
