import { checkJson } from './json-input.js';

/** A filter as JSON text, which keeps every digit. Throws a UsageError that says where it is no JSON. */
export function filterArgument(text: string): Buffer {
  const bytes = Buffer.from(text, 'utf8');
  checkJson(bytes, 'the filter');
  return bytes;
}
