/**
 * What a write demands of the state that it replaces: If-Match with a revision, If-None-Match: *,
 * If-Match: *.
 */
export type Condition =
  | { readonly kind: 'revision'; readonly revision: number }
  | { readonly kind: 'absent' }
  | { readonly kind: 'present' };

export type Call =
  | {
      readonly kind: 'put';
      readonly value: string;
      readonly condition: Condition | null;
      /** The value expires so long after its revision. Without this it never does. */
      readonly ttlMs?: number;
    }
  | { readonly kind: 'delete'; readonly condition: Condition | null }
  | { readonly kind: 'get' };

/** What the client was told. */
export type Outcome =
  /** Of a put. */
  | { readonly kind: 'written'; readonly revision: number }
  /** Of a delete that found a value; the revision is the tombstone's. */
  | { readonly kind: 'deleted'; readonly revision: number }
  /** Of a delete that found nothing: `deleted: false`. */
  | { readonly kind: 'nothing' }
  /** Of a condition that did not hold: the revision that the key has, 0 when it is absent. */
  | { readonly kind: 'conflict'; readonly revision: number }
  | { readonly kind: 'found'; readonly value: string; readonly revision: number }
  | { readonly kind: 'absent' }
  /**
   * It certainly did not take place, and tells nothing of the state. `violates`: the value does not fit
   * the schema.
   */
  | { readonly kind: 'failed'; readonly violates?: true }
  /** It takes place once, at any time after it was invoked, or never. */
  | { readonly kind: 'unknown' };

/**
 * One operation on one key. Every put of a history has a value of its own. `invoked` and `returned`
 * are points of one clock that all clients share; an unknown operation returns at Infinity.
 */
export interface Operation {
  readonly id: number;
  readonly client: number;
  /** It was a part of such a call on several keys, and has the id of that. */
  readonly within?: 'scan' | 'transaction';
  readonly key: string;
  readonly call: Call;
  readonly outcome: Outcome;
  readonly invoked: number;
  readonly returned: number;
}

const SHOWN_CHARACTERS = 24;

export function describeOperation({ id, client, within, call, outcome, invoked, returned }: Operation): string {
  const end = returned === Infinity ? 'open' : String(returned);
  return `${within === undefined ? '' : `${within} `}#${id} client ${client} ${describeCall(call)} -> ${describeOutcome(outcome)} [${invoked}, ${end}]`;
}

/** A JSON value as the checkers know it: a string as itself, and anything else as JSON text. */
export function valueText(json: unknown): string {
  return typeof json === 'string' ? json : JSON.stringify(json);
}

/** A client begins each value that is not JSON with this text. */
export const RAW_PREFIX = 'raw ';

/** The key of a lock has an empty value, which is not JSON either. */
export function isRaw(text: string): boolean {
  return text === '' || text.startsWith(RAW_PREFIX);
}

/** As `valueText`, for a stored value. */
export function storedText(bytes: Uint8Array): string {
  const text = Buffer.from(bytes).toString();
  return isRaw(text) ? text : valueText(JSON.parse(text));
}

/** The value in a line of an export or a feed. */
export interface ValueJson {
  readonly value?: unknown;
  readonly valueBase64?: string | undefined;
}

/** As `valueText`, for a line. Null if the line has no value. */
export function lineText({ value, valueBase64 }: ValueJson): string | null {
  if (valueBase64 !== undefined) return Buffer.from(valueBase64, 'base64').toString();
  return value === undefined || value === null ? null : valueText(value);
}

/** Shows only the begin of a long value. It is different for each value. */
export function shorten(value: string): string {
  return value.length <= SHOWN_CHARACTERS ? value : `${value.slice(0, SHOWN_CHARACTERS)}... (${value.length})`;
}

function describeCall(call: Call): string {
  if (call.kind === 'get') return 'get';
  const ttl = call.kind === 'put' && call.ttlMs !== undefined ? ` for ${call.ttlMs} ms` : '';
  const what = call.kind === 'put' ? `put ${shorten(call.value)}${ttl}` : 'delete';
  if (call.condition === null) return what;
  return call.condition.kind === 'revision'
    ? `${what} if @${call.condition.revision}`
    : `${what} if ${call.condition.kind}`;
}

function describeOutcome(outcome: Outcome): string {
  switch (outcome.kind) {
    case 'written':
      return `@${outcome.revision}`;
    case 'deleted':
      return `deleted @${outcome.revision}`;
    case 'conflict':
      return outcome.revision === 0 ? 'conflict, absent' : `conflict, @${outcome.revision}`;
    case 'found':
      return `${shorten(outcome.value)} @${outcome.revision}`;
    default:
      return outcome.kind;
  }
}
