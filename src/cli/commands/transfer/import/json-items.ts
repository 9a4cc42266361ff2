/**
 * The items that JSON lines and arrays share: {"key","value"} as in an export, or plain records
 * with `--key`.
 */
import {
  END_MEMBERS,
  ETCD_PUT_MEMBERS,
  parseLine,
  type ExportEnd,
  type LinePut,
  type OperationLine,
} from '../../../../streams/backup/format/line-reader.ts';
import { CairnError } from '../../../../base/errors.ts';
import { jsonProblem } from '../../../../encoding/codec/json-scan.ts';
import { UsageError } from '../../../exit-code.ts';
import { isCairnRevision, type Item, type ReadOptions, type Source } from './format.ts';
import { membersOf } from './json-members.ts';
import { mistakeIn, withoutLayout, type Piece } from './json-stream.ts';
import { recordKeys, type KeyOfRecord } from './record-key.ts';

export interface RecordPiece extends Piece {
  /** The member `_id` beside the record. Elasticsearch keeps the id of a document outside of its `_source`. */
  readonly outerId?: Buffer | undefined;
}

export type ParseItem = (piece: RecordPiece) => OperationLine | ExportEnd;

const OTHER_MEMBERS =
  ". To store each object whole, name its key: --key 'user:{id}'. For an object of keys, use --format object";
const AS_EXPORT = '. The file is read as an export, because its first record is a line of one';
const WATCH_EVENT = /^\{"type":"(?:put|delete|expire)","key(?:Base64)?":/;
const CONVERT_EVENTS =
  '. For the output of `cairn watch`, run: ' +
  `sed '/^{"type":"expire"/d; s/^{"type":"put",/{/; s/^{"type":"delete","key/{"delete/; ` +
  `s/,"time":"[^"]*"}$/}/' FILE | cairn batch`;

/** The parser throws a UsageError that names the line. */
export function itemParser(source: Source, { key, fromLine }: ReadOptions): ParseItem {
  const parseItem: ParseItem = ({ text }) => parseLine(text);
  const parse = key === undefined ? parseItem : keyedParser(recordKeys(key, source), parseItem, fromLine > 1, source);
  return (piece) => {
    try {
      return parse(piece);
    } catch (error) {
      const isRecord = error instanceof CairnError && error.extra?.['unknownMember'] !== undefined;
      throw mistakeIn(
        piece,
        error,
        isRecord ? unknownMemberAdvice(piece, key === undefined ? OTHER_MEMBERS : AS_EXPORT) : '',
      );
    }
  };
}

function unknownMemberAdvice({ text }: Piece, advice: string): string {
  return WATCH_EVENT.test(text.toString()) ? CONVERT_EVENTS : advice;
}

/** A plain record is stored whole, whereas an item of an export only gets a new key. The first record tells which. */
function keyedParser(keyOf: KeyOfRecord, parseItem: ParseItem, isResumed: boolean, source: Source): ParseItem {
  let records = 0;
  let isExport = false;
  return (piece) => {
    const { text, outerId } = piece;
    if (records === 0) {
      const wasExport = isExport;
      isExport = beginsExport(text, isResumed, source);
      if (isExport && !wasExport)
        source.sayReadAs?.('an export: each "value" gets a new key, and "revision" is not stored');
    }
    const item = isExport ? parseItem(piece) : null;
    if (item !== null && 'count' in item) return item;
    const old = item?.operation;
    if (old !== undefined && 'delete' in old) throw new UsageError('--key cannot rename a line that deletes a key');
    const record = jsonPut(keyOf(text, records + 1, { outerId, oldKey: old?.put }), text);
    // A failed attempt does not count, because the caller may parse the same text again.
    records++;
    return { operation: old === undefined ? record : { ...old, put: record.put }, revision: item?.revision ?? 0 };
  };
}

/** The members decide, so that an exported item with a mistake is rejected instead of being stored whole. */
function beginsExport(text: Buffer, isResumed: boolean, { warn }: Source): boolean {
  const members = membersOf(text);
  const hasOnly = (known: readonly string[]): boolean => [...members.keys()].every((name) => known.includes(name));
  const json = (name: string): string => members.get(name)?.toString() ?? '';
  if (hasOnly(END_MEMBERS) && json('done') === 'true') return json('count') === '0' || isResumed;
  const hasKey = json('key').startsWith('"') || members.has('keyBase64');
  const hasValue = members.has('value') || members.has('valueBase64');
  if (!hasOnly(ETCD_PUT_MEMBERS) || !hasKey || !hasValue || !members.has('revision')) return false;
  if (isCairnRevision(Number(json('revision').replaceAll('"', '')))) return true;
  warn('export', 'whole records are stored as values, since their revision does not come from `cairn export`');
  return false;
}

export function jsonPut(key: string | Uint8Array, bytes: Uint8Array): LinePut {
  if (typeof key !== 'string' || key.isWellFormed()) return { put: key, bytes, contentType: 'application/json' };
  throw new UsageError(`expected a key of Unicode characters, found ${JSON.stringify(key.slice(0, 100))}`);
}

export function itemOf(piece: Piece, { operation, etcd }: Omit<OperationLine, 'revision'>): Item {
  const { number, ordinal, text, hasLineEnds } = piece;
  const isLaidOut = hasLineEnds && 'bytes' in operation && isJson(operation);
  const stored = isLaidOut ? { ...operation, bytes: withoutLayout(operation.bytes, piece) } : operation;
  const item = { number, operation: stored, bytes: text.length, ...(etcd && { lease: etcd.lease }) };
  return ordinal === undefined ? item : { ...item, ordinal };
}

/** "valueBase64" may claim this content type for invalid JSON. Such bytes stay unchanged, for the node to reject. */
function isJson({ bytes, contentType }: { readonly bytes: Uint8Array; readonly contentType?: string }): boolean {
  return contentType === 'application/json' && jsonProblem(bytes, 0, bytes.length) === null;
}
