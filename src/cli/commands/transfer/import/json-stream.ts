// Splits and validates JSON for `cairn import`, and gives each error its position in the file.

import { CairnError } from '../../../../base/errors.ts';
import { jsonProblem } from '../../../../encoding/codec/json-scan.ts';
import {
  BACKSLASH,
  CUT_OFF,
  JsonSplitter,
  MAX_JSON_PIECE_BYTES,
  QUOTE,
  SPACE,
  type Piece as PieceOf,
} from '../../../../encoding/import/json-splitter.ts';
import { UsageError } from '../../../exit-code.ts';
import { positionText } from './format.ts';

export type Piece = PieceOf<Buffer>;

export class JsonStream extends JsonSplitter<Buffer> {
  protected concat(parts: readonly Buffer[]): Buffer {
    return Buffer.concat(parts);
  }

  protected parseName(piece: Piece): string {
    return JSON.parse(checked(piece).toString()) as string;
  }

  protected error(line: number, reason: string): UsageError {
    return new UsageError(`line ${line}: ${reason}`);
  }

  protected tooLong(piece: Piece): unknown {
    const problem = jsonProblem(piece.text, 0, piece.text.length);
    if (problem !== null && offsetOf(problem) < MAX_JSON_PIECE_BYTES) return mistakeIn(piece, problem);
    return new UsageError(
      `${positionText(piece)}: expected an item of at most ${MAX_JSON_PIECE_BYTES} bytes, found a longer one`,
    );
  }
}

/** The text of a piece. Throws a UsageError unless it is JSON. */
export function checked(piece: Piece): Buffer {
  const problem = jsonProblem(piece.text, 0, piece.text.length);
  if (problem !== null) throw mistakeIn(piece, problem);
  return piece.text;
}

/** Runs `read`, and gives its error the position of the piece in the file. */
export function inPiece<T>(piece: Piece, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw mistakeIn(piece, error);
  }
}

/** Adds the position in the file to an input error. Other errors are returned unchanged. */
export function mistakeIn(piece: Piece, error: unknown, remedy = ''): unknown {
  if (!(error instanceof CairnError) && !(error instanceof UsageError)) return error;
  const offset = offsetOf(error);
  const lineEnds = piece.text.toString('latin1', 0, offset).match(/\r\n?|\n/g)?.length ?? 0;
  const isAtEnd = piece.isCut && offset >= piece.text.length;
  const where = lineEnds === 0 || isAtEnd ? '' : ` in line ${piece.number + lineEnds}`;
  const reason = lineEnds === 0 ? error.message : error.message.replace(/offset \d+: /, '');
  const hint = isAtEnd ? ` (the input ends within this item: ${CUT_OFF})` : remedy;
  return new UsageError(`${positionText(piece)}: ${reason}${where}${hint}`, { cause: error });
}

/** Where the scanner has found a mistake. 0 for other errors. */
function offsetOf(error: unknown): number {
  if (!(error instanceof CairnError)) return 0;
  return Number(error.extra?.['offset'] ?? offsetOf(error.cause));
}

/** Removes the white space from valid JSON if its piece spans several lines, as in a pretty-printed file. */
export function withoutLayout(json: Uint8Array, { hasLineEnds }: Piece): Uint8Array {
  if (!hasLineEnds) return json;
  const compact = Buffer.allocUnsafe(json.length);
  let length = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]!;
    if (isInString || byte > SPACE) compact[length++] = byte;
    if (byte === BACKSLASH) compact[length++] = json[++at]!;
    else if (byte === QUOTE) isInString = !isInString;
  }
  return compact.subarray(0, length);
}
