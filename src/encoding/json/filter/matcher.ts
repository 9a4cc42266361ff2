import { CairnError } from '../../../base/errors.ts';
import { arrayIndex, shortened } from '../pointer.ts';
import { ContainerSet } from './container-set.ts';
import {
  conjuncts,
  isContainer,
  operandsOf,
  operandText,
  type Comparison,
  type Condition,
  type FilterNode,
  type Operand,
} from './filter.ts';
import { timeOrderOf } from './foreign-time.ts';
import { NumberParts } from '../../codec/number-parts.ts';
import { PathReader } from './path-reader.ts';
import type { PathValues } from './path-values.ts';
import { hasPosition, parsePath } from './path.ts';
import { MAX_SEARCHES, Prefilter, type Alternatives } from './prefilter.ts';
import { compileRegex, type Regex } from './regex.ts';
import { StringSearch } from './string-search.ts';
import { compareStrings } from './strings.ts';
import { compareAsText, kindAt, Rank, rankAt } from './values.ts';
import { spend } from '../work-budget.ts';

/** The limit for all patterns of a filter in one value. A value above 1 MiB gets this limit for each MiB. */
export const MAX_REGEX_STEPS = 1_500_000;
/**
 * The limit for one value, as nothing interrupts a match: 100 conditions on an array of half a million numbers would
 * block the thread for seconds. A value above 1 MiB gets this limit for each MiB.
 */
export const MAX_COMPARISONS = 5_000_000;
/** A condition is charged one comparison for this many bytes that it may have to read. */
const BYTES_PER_COMPARISON = 32;
/** An equality with a container has to parse the bytes. */
const CONTAINER_BYTES_PER_COMPARISON = 4;

/** These limits keep the tests of `#memberTests` so cheap that they need not count as comparisons. */
const MAX_PRETESTED_MEMBERS = 2;
const MAX_PRETESTED_VALUES = 1000;

const FOUND = new NumberParts();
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
  /** The total size of all compiled patterns. */
  instructions = 0;
  readonly #reader: PathReader;
  /** Each `$elemMatch` has its own reader. */
  readonly #elementReaders: PathReader[] = [];
  readonly #test: Test;
  /** Most values of a scan lack a string that the filter requires, and are skipped without a walk. */
  readonly #prefilter: Prefilter;
  readonly #regexes = new Map<Condition, Regex>();
  readonly #ordersTimes: boolean;
  #regexStepsLeft = 0;
  #comparisonsLeft = 0;

  /**
   * Pass the reader of the request's other paths, so that one pass over a value serves all paths. `ordersTimes` is that
   * of a query's request.
   */
  constructor(filter: FilterNode, reader = new PathReader(), ordersTimes = true) {
    this.#ordersTimes = ordersTimes;
    this.#reader = reader;
    this.#test = this.#compile(filter, (condition) => this.#condition(condition, reader.add(condition.path), reader));
    this.#prefilter = new Prefilter(this.#requiredStrings(filter));
  }

  /** The value must be valid JSON. If it matches, the reader has read it. Throws `query_too_slow`. */
  matches(bytes: Uint8Array, start: number, end: number): boolean {
    this.resetLimits(end - start);
    return this.matchesPart(bytes, start, end);
  }

  /** Grants the limits of one value of this size. */
  resetLimits(valueBytes: number): void {
    const scale = valueBytes <= 1 << 20 ? 1 : valueBytes / (1 << 20);
    this.#regexStepsLeft = scale * MAX_REGEX_STEPS;
    this.#comparisonsLeft = scale * MAX_COMPARISONS;
  }

  /** Works like `matches`, within what is left of the limits. */
  matchesPart(bytes: Uint8Array, start: number, end: number): boolean {
    spend(1 + (end - start) / 64);
    if (this.#prefilter.rulesOutIfWorthwhile(bytes, start, end)) return false;
    this.#reader.read(bytes, start, end);
    try {
      return this.#test();
    } catch (error) {
      // Whether a value exceeds a limit must not depend on the values before it.
      if ((error as CairnError).code === 'query_too_slow' && this.#prefilter.rulesOut(bytes, start, end)) return false;
      throw error;
    }
  }

  /** Drops the reference to the last value. Call this before the matcher becomes idle. */
  release(): void {
    this.#reader.release();
    for (const reader of this.#elementReaders) reader.release();
  }

  #requiredStrings(filter: FilterNode): Alternatives[] {
    return conjuncts(filter).flatMap((part) => {
      if (part.op === '$elemMatch') return this.#requiredStrings(part.filter);
      if (part.op === '$regex') return this.#regexes.get(part)!.required;
      const operands = part.op === '$eq' || part.op === '$in' ? operandsOf(part) : [];
      if (operands.length === 0 || operands.length > MAX_SEARCHES) return [];
      const areStrings = operands.every((operand) => typeof operand === 'string');
      return areStrings ? [operands.map((operand) => new StringSearch(operand, 'whole'))] : [];
    });
  }

  /** Charges the worst-case cost of a condition before it is evaluated. */
  #charge(values: PathValues, comparisonsEach: number): void {
    const { count } = values;
    const bytes = count === 0 ? 0 : values.end(count - 1) - values.start(0);
    this.#comparisonsLeft -= 1 + comparisonsEach * count + ((bytes / BYTES_PER_COMPARISON) | 0);
    spend(1 + comparisonsEach * (count + bytes / 16));
    if (this.#comparisonsLeft < 0) throw tooManyComparisons();
  }

  #compile(filter: FilterNode, leaf: (condition: Condition) => Test): Test {
    spend(96);
    switch (filter.op) {
      case '$and':
      case '$or': {
        const tests = filter.children.map((child) => this.#compile(child, leaf));
        const decisive = filter.op === '$or';
        return () => {
          spend(tests.length / 4);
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

  #condition(condition: Condition, values: PathValues, reader: PathReader | null = null): Test {
    switch (condition.op) {
      case '$exists':
        return () => values.count > 0 || values.endsInArray;
      case '$size':
        return () => hasArrayOfSize(values, condition.size);
      case '$elemMatch': {
        const fits = condition.of === 'values' ? this.#element(condition.filter) : this.#object(condition.filter);
        const mayMatch = reader === null ? [] : this.#memberTests(condition, reader);
        return () => {
          this.#charge(values, 1);
          for (let i = 0; i < mayMatch.length; i++) if (!mayMatch[i]!()) return false;
          return hasElement(values, fits);
        };
      }
      default: {
        const fits = this.#valueTest(condition);
        const fitsMissing = fits(NULL_TEXT, 0, NULL_TEXT.length);
        const fitsArrays = operandsOf(condition).some((operand) => isContainer(operand) && operand.json[0] === '[');
        const comparisonsEach = comparisonsOf(condition);
        return () => {
          this.#charge(values, comparisonsEach);
          return hasValue(values, fits) || (fitsMissing && values.isMissing) || (fitsArrays && hasArray(values, fits));
        };
      }
    }
  }

  /**
   * `{"items":{"$elemMatch":{"a":1,"b":2}}}` matches only if `{"items.a":1,"items.b":2}` does. The pass over the whole
   * value finds these members, so most values need no second pass over each element.
   */
  #memberTests({ path, of, filter }: Extract<Condition, { op: '$elemMatch' }>, reader: PathReader): Test[] {
    const comparisons = conjuncts(filter)
      .filter((part) => 'operand' in part)
      .filter((part) => part.operand !== null && !isContainer(part.operand))
      .filter((part) => of === 'objects' && part.path.steps.length > 0 && !hasPosition(part.path));
    return comparisons.slice(0, MAX_PRETESTED_MEMBERS).map((part) => {
      const values = reader.add({ steps: [...path.steps, ...part.path.steps] });
      const fits = this.#valueTest(part);
      return () => values.count > MAX_PRETESTED_VALUES || hasValue(values, fits);
    });
  }

  /** For `{"$elemMatch":{"$gt":1}}`. An element that is an array does not count as its elements. */
  #element(filter: FilterNode): SpanTest {
    const reader = new PathReader();
    this.#elementReaders.push(reader);
    const values = reader.add(WHOLE_VALUE);
    const test = this.#compile(filter, (condition) => {
      if (condition.op === '$exists' || condition.op === '$size' || condition.op === '$elemMatch')
        return this.#condition(condition, values);
      const fits = this.#valueTest(condition);
      return () => {
        this.#charge(values, comparisonsOf(condition));
        return values.endsInArray ? hasArray(values, fits) : fits(values.bytes, values.start(0), values.end(0));
      };
    });
    return (bytes, start, end) => {
      reader.read(bytes, start, end);
      return test();
    };
  }

  /** For `{"$elemMatch":{"a":1}}`. As in MongoDB, an array counts as an object that has only positions. */
  #object(filter: FilterNode): SpanTest {
    const reader = new PathReader();
    const positionReader = new PathReader();
    this.#elementReaders.push(reader, positionReader);
    const test = this.#compile(filter, (condition) => {
      const { path } = condition;
      const mayBePosition = arrayIndex(String(path.steps[0])) !== null;
      return this.#condition(condition, (mayBePosition ? positionReader : reader).add(path));
    });
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== Rank.container) return false;
      if (kindAt(bytes, start) === 'object') reader.read(bytes, start, end);
      else reader.read(EMPTY_OBJECT, 0, EMPTY_OBJECT.length);
      positionReader.read(bytes, start, end);
      return test();
    };
  }

  #valueTest(condition: ValueCondition): SpanTest {
    if (operandsOf(condition).some(isContainer)) return this.#isAmongContainers(operandsOf(condition));
    if (condition.op === '$in') return isAmong(condition.operands);
    if (condition.op !== '$regex') return comparison(condition.op, condition.operand, this.#ordersTimes);
    const regex = compileRegex(condition.pattern, '/filter');
    this.instructions += regex.instructions;
    this.#regexes.set(condition, regex);
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== Rank.string) return false;
      const { isMatch, steps } = regex.search(bytes, start, end, this.#regexStepsLeft);
      spend(steps);
      if (isMatch === null) throw tooManySteps(condition.pattern);
      this.#regexStepsLeft -= steps;
      return isMatch;
    };
  }

  #isAmongContainers(operands: readonly Operand[]): SpanTest {
    const containers = new ContainerSet(operands.filter(isContainer).map(operandText));
    const isAmongOthers = isAmong(operands.filter((operand) => !isContainer(operand)));
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== Rank.container) return isAmongOthers(bytes, start, end);
      this.#comparisonsLeft -= Math.ceil((end - start) / CONTAINER_BYTES_PER_COMPARISON);
      if (this.#comparisonsLeft < 0) throw tooManyComparisons();
      return containers.has(bytes, start, end);
    };
  }
}

function comparisonsOf(condition: ValueCondition): number {
  return condition.op === '$in' ? 32 - Math.clz32(condition.operands.length) : 1;
}

function hasArrayOfSize(values: PathValues, size: number): boolean {
  spend(values.arrayCount / 16);
  for (let array = 0; array < values.arrayCount; array++) if (values.arraySize(array) === size) return true;
  return false;
}

function hasValue(values: PathValues, fits: SpanTest): boolean {
  for (let i = 0; i < values.count; i++) if (fits(values.bytes, values.start(i), values.end(i))) return true;
  return false;
}

function hasArray(values: PathValues, fits: SpanTest): boolean {
  spend(values.arrayCount);
  for (let array = 0; array < values.arrayCount; array++)
    if (fits(values.bytes, values.arrayStart(array), values.arrayEnd(array))) return true;
  return false;
}

function hasElement(values: PathValues, fits: SpanTest): boolean {
  spend(values.arrayCount / 8);
  for (let array = 0; array < values.arrayCount; array++) {
    const first = values.firstElement(array);
    for (let i = first; i < first + values.arraySize(array); i++)
      if (fits(values.bytes, values.start(i), values.end(i))) return true;
  }
  return false;
}

function comparison(op: Comparison, operand: Operand, ordersTimes: boolean): SpanTest {
  const text = Buffer.from(operandText(operand));
  const rank = rankAt(text, 0);
  const ifLess = op === '$lt' || op === '$lte';
  const ifGreater = op === '$gt' || op === '$gte';
  const ifEqual = op !== '$lt' && op !== '$gt';
  const timeOrder = ordersTimes && op !== '$eq' && typeof operand === 'string' ? timeOrderOf(operand) : null;
  if (timeOrder !== null) {
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== rank) return false;
      spend(2);
      const order = timeOrder(bytes, start, end);
      return order < 0 ? ifLess : order > 0 ? ifGreater : ifEqual;
    };
  }
  if (rank === Rank.string) {
    return (bytes, start, end) => {
      if (rankAt(bytes, start) !== rank) return false;
      const order = compareStrings(bytes, start, end, text, 0, text.length);
      return order < 0 ? ifLess : order > 0 ? ifGreater : ifEqual;
    };
  }
  if (rank !== Rank.number) return (bytes, start) => rankAt(bytes, start) === rank;
  const number = new NumberParts().read(text, 0, text.length);
  return (bytes, start, end) => {
    if (rankAt(bytes, start) !== rank) return false;
    const order = FOUND.read(bytes, start, end).compare(number);
    return order < 0 ? ifLess : order > 0 ? ifGreater : ifEqual;
  };
}

/** A binary search among the operands. Numbers are read only once, because a number may have thousands of digits. */
function isAmong(operands: readonly Operand[]): SpanTest {
  const texts = operands.map((operand) => Buffer.from(operandText(operand)));
  spend(16 * texts.length);
  const numbers = texts
    .filter((text) => rankAt(text, 0) === Rank.number)
    .map((text) => new NumberParts().read(text, 0, text.length))
    .sort((a, b) => a.compare(b));
  const others = texts
    .filter((text) => rankAt(text, 0) !== Rank.number)
    .sort((a, b) => compareAsText(a, 0, a.length, b, 0, b.length));
  return (bytes, start, end) => {
    const number = rankAt(bytes, start) === Rank.number ? FOUND.read(bytes, start, end) : null;
    let low = 0;
    let high = number === null ? others.length : numbers.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const order =
        number?.compare(numbers[middle]!) ??
        compareAsText(bytes, start, end, others[middle]!, 0, others[middle]!.length);
      if (order === 0) return true;
      if (order < 0) high = middle;
      else low = middle + 1;
    }
    return false;
  };
}

/** Adds the key and revision of the offending value to an error from `matches`. */
export function errorAtKey(error: unknown, key: Uint8Array, revision: number): Error {
  if (!(error instanceof CairnError)) return error as Error;
  const where = `key ${JSON.stringify(Buffer.from(key).toString())} at revision ${revision}`;
  return new CairnError(error.code, `${where}: ${error.message}`);
}

function tooManyComparisons(): CairnError {
  const expected = `the filter needs more than ${MAX_COMPARISONS} comparisons for one value`;
  return new CairnError('query_too_slow', `${expected}. Use fewer conditions on paths that hold long arrays`);
}

function tooManySteps(pattern: string): CairnError {
  const expected = `matching one value needs more than ${MAX_REGEX_STEPS} steps`;
  const remedy = 'Use fewer patterns, or * in place of a count such as {50}. A pattern of plain text takes no steps';
  return new CairnError('query_too_slow', `$regex ${shortened(pattern)}: ${expected}. ${remedy}`);
}
