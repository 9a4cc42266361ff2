// Patterns have the syntax of JavaScript, whose lenient grammar reads some syntax of other dialects as plain
// characters: \Av2\z matches "Av2z". New patterns with such syntax are refused. Stored patterns keep their meaning, so
// this check is no part of compiling. Needless escapes such as \_ or \: are common, and mean the same everywhere.

import type { Violation } from '../../../base/errors.ts';
import { JsonText } from '../json-text.ts';
import { pointerTo, shortened } from '../pointer.ts';

/** An escape, with the characters after it that change its meaning in some dialect. */
const ESCAPE = String.raw`\\(?:[pP][A-Z]|[box]\{|x[\da-fA-F]{1,2}|u\{[\da-fA-F ]+\}|M-|0\d|[^])`;
const POSIX_CLASS = String.raw`\[:\^?[a-z]+:\]`;
const CLASS = String.raw`\[\^?((?:\\[^]|${POSIX_CLASS}|[^\]\\])*)\]`;
/** An escape, a class with its content, a count, a group with flags, or any other character. */
const TOKEN = new RegExp(String.raw`${ESCAPE}|${CLASS}|\{[\d, ]+\}|\(\?[ims]+[-:]|[^]`, 'g');
const TOKEN_IN_CLASS = new RegExp(String.raw`${ESCAPE}|${POSIX_CLASS}|&&|\[(?!\\\]|$)`, 'g');
/** Within a class these escapes mean nothing in other dialects either, so they are the letters. */
const ONLY_OUTSIDE_CLASS = /^\\(?:[ACGKNRXZgz]|b\{)$/;
/** A literal such as /^a/i, whose slash is outside an anchor and so matches nowhere. /api/v1/ may be a path. */
const ANCHORED_LITERAL = /^\/(?:\^.*|.*[^\\]\$)\/[a-z]*$/;

const REMEDIES: readonly (readonly [syntax: RegExp, remedy: string])[] = [
  [/^\\A$/, 'Write ^'],
  [/^\\[zZ]$/, 'Write $'],
  [/^\\[QE]$/, 'Put a backslash before each special character instead'],
  [/^\\[pP][A-Z]$/, 'Put the name in braces, as in \\p{L}'],
  [/^\\(?:[aeU]|[ox]\{|x.|u\{.* .*|M-|0\d)$/, 'Write the code point, as in \\u{1b}'],
  [/^\[:/, 'Write the characters, as in [A-Za-z], or a property such as \\p{L}'],
  [/^\\(?:[CGHKNRVXgh]|b\{)$/, 'Write the characters that it stands for'],
  [/^&&$/, 'List the characters that both classes have, or write & once'],
  [/^\{(?:,\d*\}|(?=.*\d).* |(?:\d+,)?0\d)/, 'Write a count as in {0,5}, or \\{ for a brace'],
  [/^\(\?\w*s/, 'Write [^] for any character, including a line break'],
];

/** The members of these keywords have the names of the user's data, so they are not keywords. */
const MAPS = new Set(['properties', 'patternProperties', 'dependentSchemas', '$defs', 'definitions']);
/** The values of these keywords are data, not schemas. Ajv's `errorMessage` has a text for each keyword. */
const DATA = new Set(['const', 'enum', 'default', 'examples', 'example', 'errorMessage']);

/** Returns the problem and its remedy if the pattern has syntax of another dialect. */
export function foreignSyntaxOf(source: string): string | null {
  const problem = (syntax: string, remedy: string): string =>
    `pattern ${shortened(source)}: ${shortened(syntax)} has no special meaning in Cairn's subset of the syntax of JavaScript. ${remedy}`;
  if (ANCHORED_LITERAL.test(source)) {
    return problem('/', 'Omit the slashes and the flags. In a filter, a leading (?i) ignores case');
  }
  let [hasEmptyClass, hasInnerBracket] = [false, false];
  for (const [token, content] of source.matchAll(TOKEN)) {
    // Other dialects read []a] and [^]a] as classes with a bracket.
    if (token === ']' && hasEmptyClass) return problem('a class that begins with ]', 'Write \\] within a class');
    // Java and Ruby read [a-d[m-p]] as one class.
    if (token === ']' && hasInnerBracket) return problem('a class within a class', 'Write one class, as in [a-dm-p]');
    hasEmptyClass ||= content === '';
    const inClass = content?.match(TOKEN_IN_CLASS)?.filter((each) => !ONLY_OUTSIDE_CLASS.test(each));
    hasInnerBracket ||= inClass?.includes('[') === true;
    for (const syntax of content === undefined ? [token] : (inClass ?? [])) {
      const remedy = REMEDIES.find(([pattern]) => pattern.test(syntax))?.[1];
      if (remedy !== undefined) return problem(syntax, remedy);
    }
  }
  return null;
}

/** Returns the first such problem in the patterns of a schema. This costs far less than compiling the schema. */
export function foreignSyntaxOfSchema(schema: string): Violation | null {
  // Each listing of the schemas passes here, and most schemas have no patterns.
  if (!schema.includes('pattern')) return null;
  return findIn(new JsonText(Buffer.from(schema)), 0, [], false);
}

/** A reference can lead anywhere, so this also searches the values of unknown keywords. */
function findIn(text: JsonText, value: number, steps: readonly string[], isMap: boolean): Violation | null {
  if (!text.isObject(value) && !text.isArray(value)) return null;
  for (const [i, child] of [...text.children(value)].entries()) {
    const [name, inner] = text.isObject(value) ? [text.string(child), child + 1] : [String(i), child];
    if (!isMap && DATA.has(name)) continue;
    let message: string | null = null;
    if (isMap && steps.at(-1) === 'patternProperties') message = foreignSyntaxOf(name);
    else if (name === 'pattern' && text.isString(inner)) message = foreignSyntaxOf(text.string(inner));
    if (message !== null) return { path: shortened(pointerTo([...steps, name])), message };
    const found = findIn(text, inner, [...steps, name], !isMap && MAPS.has(name));
    if (found !== null) return found;
  }
  return null;
}
