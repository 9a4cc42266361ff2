// The members `groupBy` and `compute` of an aggregate.
import { compareNumbers, decimal } from '../decimal.js';
import { fitsFixedPoint, MAX_PLACES } from './fixed-point.js';
import { COMPUTE_HINTS } from './hints.js';
import type { Member } from './request-object.js';
import { type Compute, type GroupBy, MAX_COMPUTED, MAX_GROUP_PATHS } from './request.js';

const OPERATORS = ['$sum', '$avg', '$min', '$max', '$quantile'] as const;

export function parseGroupBy(member: Member): GroupBy[] {
  return member.list(MAX_GROUP_PATHS, 'paths such as ["status", {"path":"createdAt","chars":7}]').map((element) => {
    if (!element.isObject) return { path: element.path(), chars: null, step: null };
    const members = element.object(['path', 'chars', 'step']);
    const step = members.get('step');
    return {
      path: members.required('path', 'Write {"path":"total","step":10}').path(),
      chars: members.get('chars')?.wholeNumber(1, Number.MAX_SAFE_INTEGER, 'a whole number from 1') ?? null,
      step: step === undefined ? null : parseStep(step),
    };
  });
}

function parseStep(member: Member): string {
  const expected = `a number above 0 with at most ${MAX_PLACES} decimal places`;
  const step = member.number(expected);
  if (compareNumbers(step, '0') <= 0 || !fitsFixedPoint(decimal(step))) throw member.wrong(expected);
  return step;
}

export function parseCompute(member: Member): Compute[] {
  const entries = member.entries('an object of named results, such as {"revenue":{"$sum":"total"}}');
  if (entries.length > MAX_COMPUTED) {
    throw member.refusal(`expected at most ${MAX_COMPUTED} results, found ${entries.length}`);
  }
  return entries.map(([name, result]) => parseResult(name, result));
}

function parseResult(name: string, member: Member): Compute {
  const expected = `an object with one of ${OPERATORS.join(', ')}`;
  if (!member.isObject) throw member.wrong(expected, 'Each result needs a name: {"revenue":{"$sum":"total"}}');
  const members = member.object([...OPERATORS, 'q'], COMPUTE_HINTS);
  const [op, other] = OPERATORS.filter((operator) => members.get(operator) !== undefined);
  if (op === undefined) throw member.wrong(expected);
  if (other !== undefined) throw member.wrong(expected, 'Give each result a name of its own');
  const operand = members.get(op)!;
  if (op === '$sum' && operand.text.isNumber(operand.value)) {
    throw operand.wrong('a path', 'Each group has a "count" without being asked');
  }
  const path = operand.path();
  if (op === '$quantile') return { name, path, op, q: parseQ(members.required('q', 'Add "q":0.5 for the median')) };
  const q = members.get('q');
  if (q !== undefined) throw q.refusal(`expected "q" only beside $quantile, found it beside ${op}`);
  return { name, path, op };
}

function parseQ(member: Member): number {
  const expected = 'a number from 0 to 1, such as 0.99 for the 99th percentile';
  const q = member.number(expected);
  if (compareNumbers(q, '0') < 0 || compareNumbers(q, '1') > 0) throw member.wrong(expected);
  // JSON has no -0.
  return Math.abs(Number(q));
}
