import { found, isObject, Refusal } from './refusal.js';

/** The body of a request as an object with no other members than these. `curl -d` sends JSON under another type. */
export function objectOf(body: unknown, members: readonly string[]): Readonly<Record<string, unknown>> {
  const json = body instanceof Uint8Array ? parsed(body) : body;
  const expected = `expected a JSON object with ${members.map(found).join(' or ')}`;
  if (!isObject(json)) throw new Refusal('invalid_request', `${expected}, found ${found(json)}`);
  const unknown = Object.keys(json).find((member) => !members.includes(member));
  if (unknown !== undefined) throw new Refusal('invalid_request', `${expected}, found the member ${found(unknown)}`);
  return json;
}

function parsed(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (error) {
    throw new Refusal('invalid_request', `expected a body of JSON, found other bytes: ${(error as Error).message}`);
  }
}
