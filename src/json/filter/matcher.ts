import { CairnError } from '../../base/errors.js';
import { shortened } from '../pointer.js';
import { operandText, type Comparison, type Condition, type FilterNode, type Operand } from './filter.js';
import { NumberParts } from './number-parts.js';
import { PathReader } from './path-reader.js';
import type { PathValues } from './path-values.js';
import { parsePath } from './path.js';
import { compileRegex } from './regex.js';
import { compareStrings } from './strings.js';
import { compareValues, kindAt, Rank, rankAt } from './values.js';

/** The limit for all patterns of a filter in one value. */
export const MAX_REGEX_STEPS = 200_000;

const WHOLE_VALUE = parsePath('', '');
const NULL_TEXT = Buffer.from('null');
const EMPTY_OBJECT = Buffer.from('{}');

/** Tests the value that a reader has read last. */
type Test = () => boolean;
/** Tests the value at a span. */
type SpanTest = (bytes: Uint8Array, start: number, end: number) => boolean;
type ValueCondition = Extract<Condition, { op: Comparison | '$in' | '$regex' }>;

/** A filter, compiled to functions that look at the spans which a `PathReader` finds. */
export class Matcher {
  readonly #reader: PathReader;
  readonly #test: Test;
  #regexSteps = 0;

  /** Give it the reader of the request's other paths, and one pass serves them all. */
  constructor(filter: FilterNode, reader = new PathReader()) {
    this.#reader = reader;
    this.#test = this.#compile(filter, (condition) => this.#condition(condition, reader.add(condition.path)));
  }

  /** Lets the reader read a value, which must be valid JSON. Throws `query_too_slow`. */
  matches(bytes: Uint8Array, start: number, end: number): boolean {
    this.#regexSteps = 0;
    this.#reader.read(bytes, start, end);
    return this.#test();
  }

  #compile(filter: FilterNode, leaf: (condition: Condition) => Test): Test {
    switch (filter.op) {
      case '$and':
      case '$or': {
        const tests = filter.children.map((child) => this.#compile(child, leaf));
        const decisive = filter.op === '$or';
        return () => {
          for (let i = 0; i < tests.length; i++) if (tests[i]!() === decisive) return decisive;
          return !decisive;
        };
      }
      case '$not': {
        const test = this.#compile(filter.child, leaf);
        return () => !test();
      }
      default:
        return leaf(filter);
    }
  }

  #condition(condition: Condition, values: PathValues): Test {
    switch (condition.op) {
      case '$exists':
        return () => values.count > 0 || values.endsInArray;
      case '$size':
        return () => hasArrayOfSize(values, condition.size);
      case '$elemMatch': {
        const fits = condition.of === 'values' ? this.#element(condition.filter) : this.#object(condition.filter);
        return () => hasElement(values, fits);
      }
      default: {
        const fits = this.#valueTest(condition);
        const fitsMissing = fits(NULL_TEXT, 0, NULL_TEXT.length);
        return () => {
          for (let i = 0; i < values.count; i++) if (fits(values.bytes, values.start(i), values.end(i))) return true;
          return fitsMissing && values.isMissing;
        };
      }
    }
  }

  /** For `{"$elemMatch":{"$gt":1}}`. An element that is an array does not count as its elements. */
  #element(filter: FilterNode): SpanTest {
    const reader = new PathReader();
    const values = reader.add(WHOLE_VALUE);
    const test = this.#compile(filter, (condition) => {
      const holds = this.#condition(condition, values);
      const seesArrays = condition.op === '$exists' || condition.op === '$size' || condition.op === '$elemMatch';
      return seesArrays ? holds : () => !values.endsInArray && holds();
    });
    return (bytes, start, end) => {
      reader.read(bytes, start, end);
      return test();
    };
  }

  /** For `{"$elemMatch":{"a":1}}`. As in MongoDB, an array counts as an object without members. */
  #object(filter: FilterNode): SpanTest {
    const reader = new PathReader();
    const test = this.#compile(filter, (condition) => this.#condition(condition, reader.add(condition.path)));
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== Rank.container) return false;
      if (kindAt(bytes, start) === 'object') reader.read(bytes, start, end);
      else reader.read(EMPTY_OBJECT, 0, EMPTY_OBJECT.length);
      return test();
    };
  }

  #valueTest(condition: ValueCondition): SpanTest {
    if (condition.op === '$in') return isAmong(condition.operands);
    if (condition.op !== '$regex') return comparison(condition.op, condition.operand);
    const regex = compileRegex(condition.pattern, '/filter');
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== Rank.string) return false;
      this.#regexSteps += regex.stepsFor(end - start - 2);
      if (this.#regexSteps > MAX_REGEX_STEPS) throw tooManySteps(condition.pattern);
      return regex.matches(bytes, start, end);
    };
  }
}

function hasArrayOfSize(values: PathValues, size: number): boolean {
  for (let array = 0; array < values.arrayCount; array++) if (values.arraySize(array) === size) return true;
  return false;
}

function hasElement(values: PathValues, fits: SpanTest): boolean {
  for (let array = 0; array < values.arrayCount; array++) {
    const first = values.firstElement(array);
    for (let i = first; i < first + values.arraySize(array); i++)
      if (fits(values.bytes, values.start(i), values.end(i))) return true;
  }
  return false;
}

function comparison(op: Comparison, operand: Operand): SpanTest {
  const text = Buffer.from(operandText(operand));
  const rank = rankAt(text, 0);
  const ifLess = op === '$lt' || op === '$lte';
  const ifGreater = op === '$gt' || op === '$gte';
  const ifEqual = op !== '$lt' && op !== '$gt';
  if (rank === Rank.string) {
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== rank) return false;
      const order = compareStrings(bytes, start, end, text, 0, text.length);
      return order < 0 ? ifLess : order > 0 ? ifGreater : ifEqual;
    };
  }
  if (rank !== Rank.number) return (bytes, start) => rankAt(bytes, start) === rank;
  const number = new NumberParts().read(text, 0, text.length);
  const found = new NumberParts();
  return (bytes, start, end) => {
    if (rankAt(bytes, start) !== rank) return false;
    const order = found.read(bytes, start, end).compare(number);
    return order < 0 ? ifLess : order > 0 ? ifGreater : ifEqual;
  };
}

/** A binary search among the operands. */
function isAmong(operands: readonly Operand[]): SpanTest {
  const texts = operands.map((operand) => Buffer.from(operandText(operand)));
  texts.sort((a, b) => compareValues(a, 0, a.length, b, 0, b.length));
  return (bytes, start, end) => {
    let low = 0;
    let high = texts.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const order = compareValues(bytes, start, end, texts[middle]!, 0, texts[middle]!.length);
      if (order === 0) return true;
      if (order < 0) high = middle;
      else low = middle + 1;
    }
    return false;
  };
}

function tooManySteps(pattern: string): CairnError {
  const expected = `expected at most ${MAX_REGEX_STEPS} steps for one value, found a value that needs more`;
  const remedy = 'Search shorter strings, or use a pattern of plain text, which takes no steps';
  return new CairnError('query_too_slow', `$regex ${shortened(pattern)}: ${expected}. ${remedy}`);
}
