/**
 * Decides whether a column holds numbers. A table has no types, and a type for each cell would make
 * the postcode 10115 a number and 01067 a string. So a column has one type, and it is number only
 * if no cell loses anything by that.
 */
import { jsonProblem } from '../../../../encoding/codec/json-scan.ts';
import { UsageError } from '../../../exit-code.ts';
import { isMissingMarker, standardSpelling, withoutFormatting } from './number-spellings.ts';

export type Decimal = 'point' | 'comma';
/** `plain`: as JSON writes them. The other two may have thousands separators. */
type Notation = Decimal | 'plain';

/** Makes JSON text of a cell. */
export type ToJson = (cell: string) => string;

export interface TypeOptions {
  /** The cells are part of the keys, in which 1.1 and 1.10 differ. */
  readonly isInKey: boolean;
  /**
   * Semicolons are the delimiter where the comma is the decimal sign, and 1.234 is more than a
   * thousand.
   */
  readonly suspectsComma: boolean;
  readonly warn: (text: string) => void;
}

/**
 * - `member`: a member of a record. A marker such as NA among numbers is null.
 * - `value`: a whole value. Objects and arrays are JSON, if the column has nothing else.
 * - `number`: a column in `--number`. Formatting is removed, and a cell without digits is null.
 */
export type ColumnRole = 'member' | 'value' | 'number';

interface CellAt {
  readonly line: number;
  readonly cell: string;
}

interface Fraction extends CellAt {
  readonly digits: number;
}

/** An exponent needs a sign or a fraction: 12E3 is more often the code of a part. */
const NOTATIONS: Readonly<Record<Notation, RegExp>> = {
  plain: /^(-?(?:0|[1-9]\d*))(?:\.(\d+))?([eE](?:[+-]|(?<=\.\d+.))\d+)?$/,
  point:
    /^(-?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[,'’\p{Zs}]\d{3})+|[1-9]\d?(?:,\d\d)+,\d{3}))(?:\.(\d+))?([eE](?:[+-]|(?<=\.\d+.))\d+)?$/u,
  comma: /^(-?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[.'’\p{Zs}]\d{3})+))(?:,(\d+))?([eE](?:[+-]|(?<=,\d+.))\d+)?$/u,
};
const SMALL_INTEGER = /^(?:0|-?[1-9]\d{0,14})$/;
/** Only signs come before the first digit. */
const NUMBER_START = /^[^\p{L}\d]*\d/u;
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
  readonly #role: ColumnRole;
  readonly #decimal: Decimal | undefined;
  #cells = 0;
  /** The cells that look like numbers, with or without formatting. */
  #numbers = 0;
  #missing = 0;
  #firstMissing: CellAt | undefined;
  /** The first cell that `--number` makes null although it has letters and is no marker, so it may be real data. */
  #firstWord: CellAt | undefined;
  #isRespelled = false;
  #isAllJson = true;
  #isAllBoolean = true;
  /** For each notation, the first cell that is no number in it. */
  readonly #misfits: Partial<Record<Notation, CellAt>> = {};
  /** The first cell that is a number with either decimal sign, but has a different value with each. */
  #ambiguous: CellAt | undefined;
  #shortestFraction: Fraction | undefined;
  /** The longest fraction that ends with a zero. */
  #paddedFraction: Fraction | undefined;

  constructor(name: string, role: ColumnRole, decimal: Decimal | undefined) {
    this.#role = role;
    this.#decimal = decimal;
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
    if (this.#isMissing(cell)) {
      this.#firstMissing ??= { line, cell };
      if (!isMissingMarker(cell) && /\p{L}/u.test(cell)) this.#firstWord ??= { line, cell };
      this.#missing++;
      return;
    }
    const mayBeNumber = cell.length <= MAX_NUMBER_LENGTH && NUMBER_START.test(cell);
    const spelled = mayBeNumber ? this.#spelling(cell) : cell;
    this.#isRespelled ||= spelled !== cell;
    const read = (notation: Notation): string | null => {
      const number = mayBeNumber ? numberOf(spelled, notation) : null;
      if (number === null) this.#misfits[notation] ??= { line, cell };
      return number;
    };
    const [, point, comma] = [read('plain'), read('point'), read('comma')];
    if (point !== null || comma !== null || (mayBeNumber && isFormattedNumber(cell))) this.#numbers++;
    if (point !== null && comma !== null && point !== comma) this.#ambiguous ??= { line, cell };
    this.#seeFraction(this.#decimal === 'comma' ? comma : point, line, cell);
  }

  /** Call this after the last cell. Throws a UsageError if the notation of the numbers is ambiguous. */
  decide({ isInKey, suspectsComma, warn }: TypeOptions): ToJson {
    const decimal = this.#decimal;
    if (this.#missing === this.#cells && this.#role !== 'number') return asText;
    if (this.#role === 'value' && this.#isAllJson) return (cell) => cell.trim() || 'null';
    if (this.#role !== 'number' && (this.#isAllJson || this.#isAllBoolean)) {
      const kind = this.#isAllJson ? 'JSON' : 'booleans';
      warn(`the column ${this.#name} is stored as text. --json ${this.#name} stores it as ${kind}`);
    }
    const { plain, point, comma } = this.#misfits;
    if (decimal === undefined && plain !== undefined && (point === undefined || comma === undefined)) {
      return this.#inDoubt(plain, warn);
    }
    if (decimal === undefined && comma === undefined && this.#ambiguous !== undefined) {
      if (suspectsComma) return this.#inDoubt(this.#ambiguous, warn);
      warn(
        `${this.#positionOf(this.#ambiguous)} is read with a decimal point. If it marks thousands, use --decimal comma`,
      );
    }
    const notation = decimal ?? 'plain';
    const misfit = this.#misfits[notation];
    if (misfit !== undefined) return this.#withMisfit(misfit, warn);
    const numbering = this.#signOfNumbering();
    if (numbering !== null && isInKey) {
      warn(`${numbering}, so this part of the key stays text. --number ${this.#name} stores it as a number`);
      return asText;
    }
    if (numbering !== null) warn(`${numbering}. It is stored as a number. --text ${this.#name} keeps its final zero`);
    if (this.#firstWord !== undefined) {
      warn(
        `${this.#positionOf(this.#firstWord)} has no digits. Such cells (${this.#missing} in this column) are stored ` +
          'as null. To keep their text, leave the column out of --number',
      );
    } else if (this.#firstMissing !== undefined) {
      const remedy = this.#role === 'number' ? '' : `. --text ${this.#name} keeps the column as text`;
      const count = `${this.#missing} in this column`;
      warn(`${this.#positionOf(this.#firstMissing)} is a missing number (${count}), and is stored as null${remedy}`);
    }
    return (cell) => this.#number(cell.trim(), notation);
  }

  #seeFraction(number: string | null, line: number, cell: string): void {
    if (number === null || !number.includes('.') || /e/i.test(number)) return;
    const digits = number.length - number.indexOf('.') - 1;
    if (digits < (this.#shortestFraction?.digits ?? Infinity)) this.#shortestFraction = { line, cell, digits };
    if (number.endsWith('0') && digits > (this.#paddedFraction?.digits ?? 0))
      this.#paddedFraction = { line, cell, digits };
  }

  /**
   * Programs write amounts either with a fixed number of decimals, or without padding. A column that has both 1.9 and
   * 1.10 may number sections or versions instead, where 1.10 is not 1.1. Returns null for other columns.
   */
  #signOfNumbering(): string | null {
    const [shortest, padded] = [this.#shortestFraction, this.#paddedFraction];
    if (this.#role === 'number' || padded === undefined || padded.digits === shortest!.digits) return null;
    return `${this.#positionOf(padded)} may be an id or a version, as line ${shortest!.line} has "${shortest!.cell}"`;
  }

  #isMissing(cell: string): boolean {
    return this.#role === 'number' ? !/\p{N}/u.test(cell) : this.#role === 'member' && isMissingMarker(cell);
  }

  #spelling(cell: string): string {
    return this.#role === 'number' ? withoutFormatting(cell).replace(/(?<=^-?)0+(?=\d)/, '') : standardSpelling(cell);
  }

  #withMisfit(misfit: CellAt, warn: TypeOptions['warn']): ToJson {
    const problem = `${this.#positionOf(misfit)} can't be stored as a number`;
    if (this.#role === 'number') throw new UsageError(`${problem}. Correct the cell, or leave out --number`);
    if (this.#numbers * 2 < this.#cells - this.#missing) return asText;
    let remedy = '';
    if (!/\p{N}/u.test(misfit.cell)) remedy = `. --number ${this.#name} imports numbers, and stores such cells as null`;
    else if (isFormattedNumber(misfit.cell)) {
      remedy = `. --number ${this.#name} reads it as ${withoutFormatting(misfit.cell)}`;
    }
    warn(`${problem}, so the column stays text${remedy}`);
    return asText;
  }

  /** A column with markers or other spellings may well be text, so a doubt about its numbers gives only a warning. */
  #inDoubt(found: CellAt, warn: TypeOptions['warn']): ToJson {
    const mayStayText = this.#role !== 'number' && (this.#missing > 0 || this.#isRespelled);
    if (!mayStayText) throw new UsageError(this.#doubt(found));
    warn(`${this.#doubt(found)}. The column stays text`);
    return asText;
  }

  #number(cell: string, notation: Notation): string {
    if (SMALL_INTEGER.test(cell)) return cell;
    if (cell === '' || this.#isMissing(cell)) return 'null';
    const number = numberOf(this.#spelling(cell), notation);
    if (number !== null) return number;
    throw new UsageError(`the file changed during the import: the column ${this.#name} no longer has only numbers`);
  }

  #doubt(found: CellAt): string {
    const readings = (['comma', 'point'] as const)
      .filter((decimal) => this.#misfits[decimal] === undefined)
      .map((decimal) => `--decimal ${decimal} reads it as ${numberOf(this.#spelling(found.cell), decimal)}`);
    return `${this.#positionOf(found)} is ambiguous: ${readings.join(', ')}, and --text ${this.#name} keeps it as text`;
  }

  #positionOf({ line, cell }: CellAt): string {
    return `line ${line}: ${JSON.stringify(cell.slice(0, 60))} in the column ${this.#name}`;
  }
}

function isFormattedNumber(cell: string): boolean {
  const bare = withoutFormatting(cell);
  return bare !== cell && (numberOf(bare, 'point') ?? numberOf(bare, 'comma')) !== null;
}

function isJsonContainer(cell: string): boolean {
  return /^[[{]/.test(cell) && isJson(cell);
}

export function isJson(text: string): boolean {
  const bytes = Buffer.from(text);
  return jsonProblem(bytes, 0, bytes.length) === null;
}
