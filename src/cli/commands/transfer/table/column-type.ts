/**
 * Decides whether a column holds numbers. A table has no types, and a type for each cell would make
 * the postcode 10115 a number and 01067 a string. So a column has one type, and it is number only
 * if no cell loses anything by that.
 */
import { jsonProblem } from '../../../../encoding/codec/json-scan.js';
import { UsageError } from '../../../exit-code.js';

export type Decimal = 'point' | 'comma';
/** `plain`: as JSON writes them. The other two may have thousands separators. */
type Notation = Decimal | 'plain';

/** Makes JSON text of a cell. */
export type ToJson = (cell: string) => string;

export interface TypeOptions {
  readonly decimal?: Decimal | undefined;
  /**
   * Semicolons are the delimiter where the comma is the decimal sign, and 1.234 is more than a
   * thousand.
   */
  readonly suspectsComma: boolean;
  /** Objects and arrays are JSON, if the column has nothing else. */
  readonly takesJson: boolean;
  readonly warn: (text: string) => void;
}

interface CellAt {
  readonly line: number;
  readonly cell: string;
}

/** An exponent needs a sign or a fraction: 12E3 is more often the code of a part. */
const NOTATIONS: Readonly<Record<Notation, RegExp>> = {
  plain: /^(-?(?:0|[1-9]\d*))(?:\.(\d+))?([eE](?:[+-]|(?<=\.\d+.))\d+)?$/,
  point:
    /^(-?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[,'’\p{Zs}]\d{3})+|[1-9]\d?(?:,\d\d)+,\d{3}))(?:\.(\d+))?([eE](?:[+-]|(?<=\.\d+.))\d+)?$/u,
  comma: /^(-?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[.'’\p{Zs}]\d{3})+))(?:,(\d+))?([eE](?:[+-]|(?<=,\d+.))\d+)?$/u,
};
const SMALL_INTEGER = /^(?:0|-?[1-9]\d{0,14})$/;
/** Spreadsheets write TRUE, and Python writes True. */
const BOOLEAN = /^(?:true|false)$/i;
const MAX_NUMBER_LENGTH = 400;
const MAX_SAFE_DIGITS = 15;

export const asText: ToJson = (cell) => JSON.stringify(cell);

/** The type of a column in `--json`. An empty cell is null. The function throws a UsageError for invalid JSON. */
export function asJson(column: string): ToJson {
  return (padded) => {
    const cell = padded.trim() || 'null';
    if (BOOLEAN.test(cell)) return cell.toLowerCase();
    if (isJson(cell)) return cell;
    const found = JSON.stringify(cell.slice(0, 60));
    throw new UsageError(`expected true, false or other JSON in the column ${JSON.stringify(column)}, found ${found}`);
  };
}

/**
 * JSON text with all digits of the cell. Null if it is no number, or one that programs would read
 * rounded.
 */
export function numberOf(cell: string, notation: Notation): string | null {
  if (SMALL_INTEGER.test(cell)) return cell;
  const match = cell.length > MAX_NUMBER_LENGTH ? null : NOTATIONS[notation].exec(cell);
  if (match === null) return null;
  const [, whole, fraction, exponent = ''] = match;
  const text = `${whole!.replaceAll(/[^\d-]/g, '')}${fraction === undefined ? '' : `.${fraction}`}${exponent}`;
  if (text.length <= MAX_SAFE_DIGITS && exponent === '') return text;
  const number = Number(text);
  const isExact = fraction !== undefined || exponent !== '' || Number.isSafeInteger(number);
  return isExact && Number.isFinite(number) && digitsOf(String(number)) === digitsOf(text) ? text : null;
}

/** Returns the significant digits. */
function digitsOf(number: string): string {
  return number.replaceAll(/e.*|\D/gi, '').replaceAll(/^0+|0+$/g, '');
}

export class ColumnType {
  readonly #name: string;
  #cells = 0;
  #numbers = 0;
  #isAllJson = true;
  #isAllBoolean = true;
  /** For each notation, the first cell that is no number in it. */
  readonly #misfits: Partial<Record<Notation, CellAt>> = {};
  /** The first cell that is a number with either decimal sign, but has a different value with each. */
  #ambiguous: CellAt | undefined;

  constructor(name: string) {
    this.#name = JSON.stringify(name);
  }

  get isEmpty(): boolean {
    return this.#cells === 0;
  }

  see(padded: string, line: number): void {
    const cell = padded.trim();
    if (cell === '') return;
    this.#cells++;
    this.#isAllJson &&= isJsonContainer(cell);
    this.#isAllBoolean &&= BOOLEAN.test(cell);
    if (SMALL_INTEGER.test(cell)) return void this.#numbers++;
    const mayBeNumber = /^-?\d/.test(cell);
    const read = (notation: Notation): string | null => {
      const number = mayBeNumber ? numberOf(cell, notation) : null;
      if (number === null) this.#misfits[notation] ??= { line, cell };
      return number;
    };
    const [, point, comma] = [read('plain'), read('point'), read('comma')];
    if (point !== null || comma !== null) this.#numbers++;
    if (point !== null && comma !== null && point !== comma) this.#ambiguous ??= { line, cell };
  }

  /** Call this after the last cell. Throws a UsageError if the notation of the numbers is ambiguous. */
  decide({ decimal, suspectsComma, takesJson, warn }: TypeOptions): ToJson {
    if (this.isEmpty) return asText;
    if (takesJson && this.#isAllJson) return (cell) => cell.trim() || 'null';
    if (this.#isAllJson || this.#isAllBoolean) {
      const kind = this.#isAllJson ? 'JSON' : 'booleans';
      warn(`the column ${this.#name} is stored as text. --json ${this.#name} stores it as ${kind}`);
    }
    const { plain, point, comma } = this.#misfits;
    if (decimal === undefined && plain !== undefined && (point === undefined || comma === undefined)) {
      throw new UsageError(this.#doubt(plain));
    }
    if (decimal === undefined && comma === undefined && this.#ambiguous !== undefined) {
      if (suspectsComma) throw new UsageError(this.#doubt(this.#ambiguous));
      warn(
        `${this.#positionOf(this.#ambiguous)} is read with a decimal point. If it marks thousands, use --decimal comma`,
      );
    }
    const notation = decimal ?? 'plain';
    const misfit = this.#misfits[notation];
    if (misfit === undefined) return (cell) => (cell.trim() === '' ? 'null' : this.#number(cell.trim(), notation));
    if (this.#numbers * 2 >= this.#cells)
      warn(`${this.#positionOf(misfit)} can't be stored as a number, so the column stays text`);
    return asText;
  }

  #number(cell: string, notation: Notation): string {
    const number = numberOf(cell, notation);
    if (number !== null) return number;
    throw new UsageError(`expected a number in the column ${this.#name}: the file has changed while it was read`);
  }

  #doubt(found: CellAt): string {
    const readings = (['comma', 'point'] as const)
      .filter((decimal) => this.#misfits[decimal] === undefined)
      .map((decimal) => `--decimal ${decimal} reads it as ${numberOf(found.cell, decimal)}`);
    return `${this.#positionOf(found)} is ambiguous: ${readings.join(', ')}, and --text ${this.#name} keeps it as text`;
  }

  #positionOf({ line, cell }: CellAt): string {
    return `line ${line}: ${JSON.stringify(cell.slice(0, 60))} in the column ${this.#name}`;
  }
}

function isJsonContainer(cell: string): boolean {
  return /^[[{]/.test(cell) && isJson(cell);
}

export function isJson(text: string): boolean {
  const bytes = Buffer.from(text);
  return jsonProblem(bytes, 0, bytes.length) === null;
}
