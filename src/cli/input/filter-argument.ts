import { jsonProblem } from '../../encoding/codec/json-scan.ts';
import { fromRelaxedJson } from '../../encoding/text/relaxed-json.ts';
import { UsageError } from '../exit-code.ts';
import type { Terminal } from '../terminal/output.ts';
import { readText, sayIfTyped, sourceName, syntaxErrorText } from './input.ts';

/** Frequent causes of a syntax error. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/[{,]\s*:/, 'A shell removes words such as $gt from text in double quotes, so put the filter in single quotes'],
  [/\b(?:ISODate|Date|ObjectId)\(/, 'Write a date or an id as a string, such as "2026-01-31T12:00:00.000Z"'],
  [/:\s*\/[^/]/, 'Write a regular expression as {$regex: "^a"}'],
  [
    /:\s*(?!true\b|false\b|null\b)\p{L}/u,
    `A string needs quotes. A shell keeps them only inside single quotes, as in '{status: "paid"}'`,
  ],
];

const FILTER_FORM = `A filter is a JSON object, such as '{"age":{"$gt":30}}' for age > 30; see \`cairn query --help\``;

/** Converts a filter in relaxed JSON to JSON text, with every digit. Throws a UsageError that locates a mistake. */
export function filterArgument(text: string, name = 'the filter'): Buffer {
  return toJson(text, name, text.trimStart().startsWith('{') ? undefined : FILTER_FORM);
}

/** Works like `filterArgument`, for the patch or the update that is applied to the matching values. */
export function changeArgument(text: string, kind: 'patch' | 'update'): Buffer {
  return toJson(text, `the ${kind}`);
}

function toJson(text: string, name: string, knownAdvice?: string): Buffer {
  const { json, sourceOffset } = fromRelaxedJson(text);
  const bytes = Buffer.from(json, 'utf8');
  const problem = jsonProblem(bytes, 0, bytes.length);
  if (problem === null) return bytes;
  const textBefore = (offset: number): string => text.slice(0, sourceOffset(bytes.toString('utf8', 0, offset).length));
  const message = syntaxErrorText(problem, name, textBefore);
  const withoutStrings = json.replaceAll(/"[^"\\]*(?:\\[^][^"\\]*)*"?/g, '""');
  const advice = knownAdvice ?? ADVICE.find(([pattern]) => pattern.test(withoutStrings))?.[1];
  throw new UsageError(advice === undefined ? message : `${message}. ${advice}`);
}

/** Works like `filterArgument`, but reads standard input for `-`. */
export async function readFilter(argument: string, terminal: Terminal): Promise<Buffer> {
  if (argument !== '-') return filterArgument(argument);
  sayIfTyped(terminal, '-', 'JSON');
  return filterArgument((await readText('-', terminal)).toString(), sourceName('-'));
}
