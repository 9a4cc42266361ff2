/**
 * The items that JSON lines and arrays share: {"key","value"} as in an export, or plain records
 * with `--key`.
 */
import { parseLine, type ExportEnd, type OperationLine } from '../../../../streams/backup/format/line-reader.js';
import { CairnError } from '../../../../base/errors.js';
import type { BatchOperation } from '../../../../client/index.js';
import { jsonProblem } from '../../../../encoding/codec/json-scan.js';
import { UsageError } from '../../../exit-code.js';
import { parseLooseLine } from '../loose-line.js';
import { positionText, type Item, type ReadOptions, type Source } from './format.js';
import { mistakeIn, withoutLayout, type Piece } from './json-stream.js';
import { recordKeys } from './record-key.js';

export interface RecordPiece extends Piece {
  /** The member `_id` beside the record. Elasticsearch keeps the id of a document outside of its `_source`. */
  readonly outerId?: Buffer | undefined;
}

export type ParseItem = (piece: RecordPiece) => OperationLine | ExportEnd;

const OTHER_MEMBERS =
  ". To store each object whole, name its key: --key 'user:{id}'. For an object of keys, use --format object";
const WATCH_EVENT = /^\{"type":"(?:put|delete|expire)","key(?:Base64)?":/;
const CONVERT_EVENTS =
  '. For the output of `cairn watch`, run: ' +
  `sed '/^{"type":"expire"/d; s/^{"type":"delete","key/{"delete/' FILE | cairn batch`;

/** The parser throws a UsageError that names the line. */
export function itemParser(source: Source, { key, partial }: ReadOptions): ParseItem {
  let parse: ParseItem = ({ text }) => parseLine(text);
  if (key !== undefined) parse = recordParser(key, source);
  else if (partial === true) parse = looseParser(source);
  return (piece) => {
    try {
      return parse(piece);
    } catch (error) {
      const isRecord = error instanceof CairnError && error.extra?.['unknownMember'] !== undefined;
      throw mistakeIn(piece, error, isRecord ? unknownMemberAdvice(piece) : '');
    }
  };
}

/** Advises --partial only if that option makes the item valid. */
function unknownMemberAdvice({ text }: Piece): string {
  if (WATCH_EVENT.test(text.toString())) return CONVERT_EVENTS;
  try {
    parseLooseLine(text, () => undefined);
    return `${OTHER_MEMBERS}. --partial ignores unknown members`;
  } catch {
    return OTHER_MEMBERS;
  }
}

function looseParser({ warn }: Source): ParseItem {
  return (piece) =>
    parseLooseLine(piece.text, (kind, text) =>
      warn(kind, `${positionText(piece)}: ${text}. Further lines like it get no warning`),
    );
}

function recordParser(template: string, source: Source): ParseItem {
  const keyOf = recordKeys(template, source);
  let records = 0;
  return ({ text, outerId }) => {
    const operation = jsonPut(keyOf(text, records + 1, outerId), text);
    // A failed attempt does not count, because the caller may parse the same text again.
    records++;
    return { operation, revision: 0 };
  };
}

export function jsonPut(key: string, bytes: Uint8Array): OperationLine['operation'] {
  if (key.isWellFormed()) return { put: key, bytes, contentType: 'application/json' };
  throw new UsageError(`expected a key of Unicode characters, found ${JSON.stringify(key.slice(0, 100))}`);
}

export function itemOf(piece: Piece, operation: BatchOperation): Item {
  const { number, ordinal, text, hasLineEnds } = piece;
  const isLaidOut = hasLineEnds && 'bytes' in operation && isJson(operation);
  const stored = isLaidOut ? { ...operation, bytes: withoutLayout(operation.bytes, piece) } : operation;
  const bytes = text.length;
  return ordinal === undefined ? { number, operation: stored, bytes } : { number, operation: stored, bytes, ordinal };
}

/** "valueBase64" may claim this content type for invalid JSON. Such bytes stay unchanged, for the node to reject. */
function isJson({ bytes, contentType }: { readonly bytes: Uint8Array; readonly contentType?: string }): boolean {
  return contentType === 'application/json' && jsonProblem(bytes, 0, bytes.length) === null;
}
