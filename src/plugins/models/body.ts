import { parseWithBigints } from '../../base/bigint-json.ts';
import { hasMoreContainers, MAX_CONTAINERS_PER_HEAP_MB } from '../../encoding/json/container-limit.ts';
import { foundText, isObject, Refusal, badRequest } from './refusal.ts';

/** The limit that a body with the content type of JSON has at the default `memory-mb`. */
const MAX_CONTAINERS = 256 * MAX_CONTAINERS_PER_HEAP_MB;
const UTF8 = new TextDecoder('utf-8', { fatal: true });

/** The body of a request as an object with no other members than these. `curl -d` sends JSON under another type. */
export function objectOf(body: unknown, members: readonly string[]): Readonly<Record<string, unknown>> {
  const json = body instanceof Uint8Array ? parseJsonBytes(body) : body;
  const expected = `expected a JSON object with ${members.map(foundText).join(' or ')}`;
  if (!isObject(json)) throw badRequest(`${expected}, found ${foundText(json)}`);
  const unknown = Object.keys(json).find((member) => !members.includes(member));
  if (unknown !== undefined) throw badRequest(`${expected}, found the member ${foundText(unknown)}`);
  return json;
}

/** Some clients send their JSON with another content type. `hint` explains bytes that are not JSON. */
export function parseJsonBytes(bytes: Uint8Array, hint?: string): unknown {
  try {
    const text = UTF8.decode(bytes);
    if (!hasMoreContainers(text, MAX_CONTAINERS)) return parseWithBigints(text);
  } catch (error) {
    const cause = hint ?? (error as Error).message;
    throw badRequest(`the body is not valid JSON in UTF-8: ${cause}`);
  }
  const problem = `the body has more than ${MAX_CONTAINERS} objects and arrays`;
  throw new Refusal('too_large', `${problem}; send less at once, or send application/json and raise memory-mb`);
}
