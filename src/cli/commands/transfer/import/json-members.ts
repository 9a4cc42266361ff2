import { JsonScanner } from '../../../../encoding/codec/json-scan.js';

export const MAX_NAMED_MEMBERS = 20;

const scanner = new JsonScanner();

/** The members of an object as JSON text. Throws a CairnError if `json` is no valid object. */
export function membersOf(json: Buffer, onRepeated?: (name: string) => void): Map<string, Buffer> {
  const members = new Map<string, Buffer>();
  scanner.reset(json, 0, json.length);
  scanner.enterObject();
  while (scanner.nextMember()) {
    const name = scanner.name();
    if (members.has(name)) onRepeated?.(name);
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
