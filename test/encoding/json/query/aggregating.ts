import type { AggregateJson } from '../../../../sim/checkers/queries/request-json.ts';
import { PathReader } from '../../../../src/encoding/json/filter/path-reader.ts';
import { Accumulator } from '../../../../src/encoding/json/query/accumulator.ts';
import { parseAggregate } from '../../../../src/encoding/json/query/parse-request.ts';

export type Grouping = Omit<AggregateJson, 'prefix'>;

/** An accumulator that has taken these JSON texts. */
export function accumulated(grouping: Grouping, values: Iterable<string>): Accumulator {
  const reader = new PathReader();
  const request = parseAggregate(Buffer.from(JSON.stringify({ prefix: '', ...grouping })));
  const accumulator = new Accumulator(structuredClone(request), reader);
  for (const value of values) {
    // A stored value lies between other bytes.
    const bytes = Buffer.from(`1${value}1`);
    reader.read(bytes, 1, bytes.length - 1);
    accumulator.add();
  }
  return accumulator;
}

/** An accumulator that has merged one partial result for each piece. */
export function merged(grouping: Grouping, pieces: readonly (readonly string[])[]): Accumulator {
  const whole = accumulated(grouping, []);
  for (const piece of pieces) whole.merge(accumulated(grouping, piece).takePartial());
  return whole;
}

/** The member `groups` of the answer. */
export function groupsJson(accumulator: Accumulator): string {
  return `[${[...accumulator.groupTexts()].filter((text) => text !== null).join()}]`;
}
