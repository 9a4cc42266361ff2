/**
 * Keyv wraps each value in an envelope: `{"value":...,"expires":...}`.
 *
 * Earlier releases stored the keys of Keyv 6, and of `useKeyPrefix: false`, without their
 * namespace. The adapter still finds them there. It must not take the key of another namespace for
 * one of them, so it marks the envelopes that it stores, with a space before the last brace. To
 * readers of JSON the mark makes no difference.
 */
const BEGIN = /^\{"(?:value|expires)":/;
const MARKED_END = ' }';

export function withMark(text: string): string {
  return BEGIN.test(text) && text.endsWith('}') ? `${text.slice(0, -1)}${MARKED_END}` : text;
}

export function withoutMark(text: string): string {
  return BEGIN.test(text) && text.endsWith(MARKED_END) ? `${text.slice(0, -MARKED_END.length)}}` : text;
}

export function isUnmarkedEnvelope(text: string): boolean {
  if (!BEGIN.test(text) || text.endsWith(MARKED_END)) return false;
  try {
    return Object.keys(JSON.parse(text) as object).every((name) => name === 'value' || name === 'expires');
  } catch {
    return false;
  }
}
