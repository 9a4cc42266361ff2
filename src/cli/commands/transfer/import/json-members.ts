import { CairnError } from '../../../../base/errors.ts';
import { JsonScanner } from '../../../../encoding/codec/json-scan.ts';

export const MAX_NAMED_MEMBERS = 20;

const scanner = new JsonScanner();

/** The members of an object as JSON text. Throws a CairnError if `json` is no valid object. */
export function membersOf(json: Buffer): Map<string, Buffer> {
  const members = new Map<string, Buffer>();
  scanner.reset(json, 0, json.length);
  scanner.enterObject();
  while (scanner.nextMember()) {
    const name = scanner.name();
    scanner.value();
    members.set(name, json.subarray(scanner.valueStart, scanner.valueEnd));
  }
  scanner.finish();
  return members;
}

/** The text of a JSON string. Null for another value, and for none. */
export function stringOf(json: Buffer | undefined): string | null {
  return json?.[0] === 0x22 ? (JSON.parse(json.toString()) as string) : null;
}

/** The beginning of a value, for a message. */
export function excerpt(json: Buffer | undefined): string {
  if (json === undefined) return 'none';
  const text = json.toString('utf8', 0, 240).replaceAll(/\s+/g, ' ');
  return text.length > 60 ? `${text.slice(0, 60)}...` : text;
}

/** Says which members an object has, for a message about a missing member. */
export function onlyFields(names: readonly string[]): string {
  if (names.length === 0) return 'no fields';
  const shown = names.slice(0, MAX_NAMED_MEMBERS).map((name) => JSON.stringify(name.slice(0, 40)));
  return `only ${shown.join(', ')}${names.length > shown.length ? ', ...' : ''}`;
}

/**
 * The names of its members as far as they can be read. `rest` follows it, and is null if it has no
 * proper end.
 */
export function firstObject(json: Buffer): { names: string[]; rest: Buffer | null } {
  const names: string[] = [];
  try {
    scanner.reset(json, 0, json.length);
    scanner.enterObject();
    while (scanner.nextMember()) {
      names.push(scanner.name());
      scanner.value();
    }
    return { names, rest: json.subarray(json.indexOf('}', scanner.valueEnd) + 1) };
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    return { names, rest: null };
  }
}

/** The message for JSON that follows other text, such as a comment or a Markdown fence. Null for other files. */
export function textBeforeJson(head: Buffer): string | null {
  const text = head.toString();
  const start = text.search(/^[ \t]*(?:\[\s*)?\{\s*"[^"\r\n]+"\s*:/m);
  if (start <= 0) return null;
  // A row of a table may begin with a cell of JSON, which other cells follow.
  const { rest } = firstObject(Buffer.from(text.slice(text.indexOf('{', start))));
  if (rest !== null && !/^\s*(?:[\r\n\]]|,\s*\{|$)/.test(rest.toString())) return null;
  const line = text.slice(0, start).split(/\r\n?|\n/).length;
  const first = JSON.stringify(/\S.{0,39}/.exec(text)![0]);
  return `the JSON in line ${line} follows other text, ${first}. Remove all comments, titles and Markdown fences`;
}
