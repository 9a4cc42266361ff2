// The groups of an aggregate, slowly: all values are kept, and all numbers are BigInt.
import type { ComputeJson } from '../../../src/base/query-json.ts';
import type { AggregateJson } from './request-json.ts';
import { modelCompare, modelCompareText, modelValues } from './filter-model.ts';

/** `units` × 10^`exponent`, with no zero at the end of `units`. */
export interface Exact {
  readonly units: bigint;
  readonly exponent: number;
}

/** `values` are the JSON texts that matched. Returns the text of the member `groups`. */
export function modelGroups(request: Omit<AggregateJson, 'prefix'> | string, values: readonly string[]): string {
  const { groupBy = [], compute = {} } = typeof request === 'string' ? (JSON.parse(request) as AggregateJson) : request;
  const groups = new Map<string, { by: string[]; members: string[] }>();
  if (groupBy.length === 0) groups.set('', { by: [], members: [] });
  for (const value of values) {
    let combinations: string[][] = [[]];
    for (const each of groupBy) {
      const texts = byTexts(value, typeof each === 'string' ? { path: each } : each);
      combinations = combinations.flatMap((by) => texts.map((text) => [...by, text]));
    }
    for (const by of combinations) {
      if (!groups.has(by.join())) groups.set(by.join(), { by, members: [] });
      groups.get(by.join())!.members.push(value);
    }
  }
  const texts = [...groups.values()]
    .sort(
      (a, b) =>
        a.by.map((text, i) => modelCompare(text, b.by[i]!)).find((order) => order !== 0) ??
        Buffer.compare(Buffer.from(a.by.join('\n')), Buffer.from(b.by.join('\n'))),
    )
    .map(({ by, members }) => {
      const results = Object.entries(compute).map(([name, each]) => `${JSON.stringify(name)}:${result(each, members)}`);
      return `{"by":[${by.join()}],"count":${members.length},"values":{${results.join()}}}`;
    });
  return `[${texts.join()}]`;
}

function byTexts(value: string, { path, chars, step }: { path: string; chars?: number; step?: number }): string[] {
  const { values, isMissing } = modelValues(value, path);
  const texts = values.map((text) => {
    if (text.startsWith('"')) {
      return JSON.stringify(
        Array.from(JSON.parse(text) as string)
          .slice(0, chars)
          .join(''),
      );
    }
    if (!isNumber(text)) return /^[[{]/.test(text) ? 'null' : text;
    return spelled(step === undefined ? exact(text) : roundedDown(exact(text), exact(String(step))));
  });
  return [...new Set(isMissing || texts.length === 0 ? [...texts, 'null'] : texts)];
}

function result(compute: ComputeJson, members: readonly string[]): string {
  const path = Object.values(compute).find((operand) => typeof operand === 'string')!;
  const found = members.flatMap((value) => modelValues(value, path).values);
  const numbers = found.filter(isNumber);
  if ('$min' in compute || '$max' in compute) {
    const best = [...numbers, ...found.filter((text) => text.startsWith('"'))]
      .sort(compare)
      .at('$min' in compute ? 0 : -1);
    if (best === undefined) return 'null';
    return isNumber(best) ? spelled(exact(best)) : JSON.stringify(JSON.parse(best));
  }
  if (numbers.length === 0) return 'null';
  if ('$quantile' in compute) return spelled(quantile(numbers, compute.q));
  const sum = numbers.map(exact).reduce((a, b) => {
    const [x, y, exponent] = aligned(a, b);
    return normal(x + y, exponent);
  });
  return spelled('$sum' in compute ? sum : average(sum, BigInt(numbers.length)));
}

function average({ units, exponent }: Exact, count: bigint): Exact {
  if (units === 0n) return { units, exponent };
  const wanted = digitsOf(units).length + 20;
  let shift = 0;
  while (digitsOf((units * ten(shift)) / count).length < wanted) shift++;
  const dividend = absolute(units) * ten(shift);
  const [below, twiceRest] = [dividend / count, 2n * (dividend % count)];
  const rounded = twiceRest === count ? below + (below % 2n) : twiceRest < count ? below : below + 1n;
  return normal(units < 0n ? -rounded : rounded, exponent - shift);
}

/** The numbers in their order, and the position of the true quantile among them. */
export function ranked(numbers: readonly string[], q: number): [sorted: Exact[], position: number] {
  const { units, exponent } = exact(String(q));
  const sorted = numbers.toSorted(compare).map(exact);
  return [sorted, sorted.findIndex((_, i) => BigInt(i + 1) * ten(-exponent) >= units * BigInt(sorted.length))];
}

function quantile(numbers: readonly string[], q: number): Exact {
  const [sorted, position] = ranked(numbers, q);
  const number = sorted[position]!;
  if (number.units === 0n) return number;
  const isNear = (other: Exact | undefined): boolean => other !== undefined && bucketOf(other) === bucketOf(number);
  const leads = sorted.filter(isNear).map(leadOf);
  const [first, last] = [leads[0]!, leads.at(-1)!];
  const middle = ((first + last + ten(11)) / (2n * ten(11))) * ten(11);
  const estimate = [first, middle, last].sort((a, b) => Number(a - b))[1]!;
  const lead = isNear(sorted[position - 1]) && isNear(sorted[position + 1]) ? estimate : leadOf(number);
  return normal(number.units < 0n ? -lead : lead, magnitudeOf(number) - 15);
}

function bucketOf(number: Exact): string {
  if (number.units === 0n) return '0';
  const fourDigits = Number(leadOf(number) / ten(11));
  let next = 1000;
  while (next <= fourDigits) next += Math.floor((next * 17) / 1000) + 1;
  return `${number.units < 0n} ${magnitudeOf(number)} ${next}`;
}

function roundedDown(number: Exact, step: Exact): Exact {
  const [x, y, exponent] = aligned(number, step);
  return normal(x - (((x % y) + y) % y), exponent);
}

function spelled(number: Exact): string {
  const { units, exponent } = number;
  if (units < 0n) return `-${spelled({ units: -units, exponent })}`;
  const [digits, magnitude] = [String(units), magnitudeOf(number)];
  if (exponent > 20 || magnitude < -20) return `${digits.replace(/^\d(?=\d)/, '$&.')}e${magnitude - 1}`;
  if (exponent >= 0) return String(units * ten(exponent));
  const padded = digits.padStart(1 - exponent, '0');
  return `${padded.slice(0, exponent)}.${padded.slice(exponent)}`;
}

export function exact(text: string): Exact {
  const [, whole, fraction = '', exponent = '0'] = /^(-?\d+)(?:\.(\d+))?(?:[eE](.+))?$/.exec(text)!;
  return normal(BigInt(whole! + fraction), Number(exponent) - fraction.length);
}

/** The units of both numbers at their common exponent. */
export function aligned(a: Exact, b: Exact): [bigint, bigint, number] {
  const exponent = Math.min(a.exponent, b.exponent);
  return [a.units * ten(a.exponent - exponent), b.units * ten(b.exponent - exponent), exponent];
}

function normal(units: bigint, exponent: number): Exact {
  if (units === 0n) return { units, exponent: 0 };
  return units % 10n === 0n ? normal(units / 10n, exponent + 1) : { units, exponent };
}

const compare = (a: string, b: string): number => modelCompare(a, b) || modelCompareText(a, b);
const isNumber = (text: string): boolean => /^[-\d]/.test(text);
const ten = (power: number): bigint => 10n ** BigInt(power);
export const absolute = (units: bigint): bigint => (units < 0n ? -units : units);
const digitsOf = (units: bigint): string => String(absolute(units));
const magnitudeOf = ({ units, exponent }: Exact): number => digitsOf(units).length + exponent;
const leadOf = ({ units }: Exact): bigint => BigInt(digitsOf(units).padEnd(15, '0').slice(0, 15));
