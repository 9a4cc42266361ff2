import { JsonSplitter, MAX_JSON_PIECE_BYTES, type Piece } from '../../encoding/import/json-splitter.ts';
import { concat } from '../../encoding/import/text-decoder.ts';
import { syntaxProblem, type SyntaxProblem } from '../json/syntax.ts';
import { FileError } from './file-text.ts';

const UTF_8 = new TextDecoder('utf-8', { ignoreBOM: true });

/** Splits JSON as `cairn import` does, and reports syntax errors in the words of the console's editor. */
export class JsonReader extends JsonSplitter<Uint8Array> {
  /** Returns the next value as valid JSON text. */
  async value(): Promise<string> {
    return checked(await this.piece());
  }

  protected concat(parts: readonly Uint8Array[]): Uint8Array {
    return concat(parts);
  }

  protected parseName(piece: Piece): string {
    return JSON.parse(checked(piece)) as string;
  }

  protected error(line: number, reason: string): FileError {
    return new FileError(line, reason);
  }

  protected tooLong(piece: Piece): FileError {
    const text = UTF_8.decode(piece.text);
    const problem = text.includes('\n') ? syntaxProblem(text) : null;
    // The splitter has cut the last line short, so an error in that line is not an error of the file.
    if (problem !== null && text.includes('\n', problem.at)) return syntaxError(piece, text, problem);
    const expected = `expected an item of at most ${MAX_JSON_PIECE_BYTES >> 20} MiB`;
    return new FileError(piece.number, `${expected}, found a longer one`);
  }
}

function checked(piece: Piece): string {
  const text = UTF_8.decode(piece.text);
  const problem = syntaxProblem(text);
  if (problem !== null) throw syntaxError(piece, text, problem);
  return text;
}

function syntaxError({ number, isCut }: Piece, text: string, { at, message }: SyntaxProblem): FileError {
  const lineEnds = text.slice(0, at).match(/\r\n?|\n/g)?.length ?? 0;
  const begin = lineEnds === 0 ? '' : ` (the value begins in line ${number})`;
  const isLast = isCut && !text.slice(at).trimEnd().includes('\n');
  return new FileError(number + lineEnds, `${message}${begin}${isLast ? '. The file may have been cut off.' : ''}`);
}
