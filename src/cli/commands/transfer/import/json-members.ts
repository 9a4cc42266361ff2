import { JsonScanner } from '../../../../encoding/codec/json-scan.js';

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
