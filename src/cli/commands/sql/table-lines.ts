// Prepares the lines of an export for DuckDB. Most pass as they are. What DuckDB would refuse is
// replaced, and what it would misread is noted, so that no answer is silently wrong.
import { sameNumber } from '../../../encoding/json/decimal.ts';
import { JsonText } from '../../../encoding/json/json-text.ts';

// Within a key or a content type quotes are escaped, so these occur only between members.
const BEFORE_VALUE = '","value":';
const BEFORE_RAW_VALUE = '","valueBase64":';
const AFTER_VALUE = ',"revision":';
const BINARY_KEY = '{"keyBase64":"';

/** Finds all values that need a closer look, and some more. A double keeps any 15 digits. */
const MAY_BE_MISREAD = /[\d.]{16}|\de-\d{3}/i;
const ESCAPE = /\\ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|(\\ud[89a-f][\da-f]{2})|\\./gi;
/** More names than this are data, which DuckDB keeps in a map. Then one example is enough. */
const MAX_NOTED_NAMES = 10_000;

export class TableLines {
  count = 0;
  rawValues = 0;
  binaryKeys = 0;
  /** Values with half of a surrogate pair, which DuckDB has no way to keep. */
  halfCharacters = 0;
  longestBytes = 0;
  /** A number with a fraction or an exponent that a double can't represent. DuckDB rounds it in every type. */
  roundedFraction: string | null = null;
  /** For each name of a member, one of its integers that a double can't represent. */
  readonly largeIntegers = new Map<string, string>();

  /** Takes whole lines, and returns what to write instead. */
  prepare(page: Uint8Array): Uint8Array {
    // Latin-1 keeps each byte as one character, whatever it is a part of.
    const text = Buffer.from(page.buffer, page.byteOffset, page.length).toString('latin1');
    const lines = text.split('\n').slice(0, -1);
    const prepared = lines.map((line) => this.#prepareLine(line));
    this.count += lines.length;
    return prepared.every((line, i) => line === lines[i]) ? page : Buffer.from(`${prepared.join('\n')}\n`, 'latin1');
  }

  #prepareLine(given: string): string {
    let line = given;
    if (line.startsWith(BINARY_KEY)) {
      this.binaryKeys++;
      line = `{"key":"${line.slice(BINARY_KEY.length).replace('"', ' (base64)"')}`;
    }
    const end = line.lastIndexOf(AFTER_VALUE);
    const keyEnd = line.indexOf('","value');
    if (line.startsWith(BEFORE_RAW_VALUE, keyEnd)) {
      this.rawValues++;
      return `${line.slice(0, keyEnd)}${BEFORE_VALUE}null${line.slice(end)}`;
    }
    this.longestBytes = Math.max(this.longestBytes, line.length + 1);
    const value = line.slice(keyEnd + BEFORE_VALUE.length, end);
    if (MAY_BE_MISREAD.test(value)) this.#note(new JsonText(Buffer.from(value, 'latin1')), 0, '');
    if (!value.includes('\\u')) return line;
    const whole = line.replaceAll(ESCAPE, (escape, half?: string) => (half === undefined ? escape : '\\ufffd'));
    if (whole !== line) this.halfCharacters++;
    return whole;
  }

  #note(text: JsonText, value: number, member: string): void {
    if (text.isArray(value)) {
      for (const element of text.children(value)) this.#note(text, element, member);
    } else if (text.isObject(value)) {
      for (const name of text.children(value)) this.#note(text, name + 1, text.string(name));
    } else if (text.isNumber(value)) {
      this.#noteNumber(text.source(value), member);
    }
  }

  #noteNumber(number: string, member: string): void {
    if (sameNumber(number, String(Number(number)))) return;
    if (!/^-?\d+$/.test(number)) this.roundedFraction ??= number;
    else if (this.largeIntegers.size < MAX_NOTED_NAMES) this.largeIntegers.set(member, number);
  }
}
