/**
 * The operator's keys for encryption at rest, and their text (FORMAT.md). These keys encrypt
 * nothing themselves: each file has a key that is derived from one of them (cipher.ts).
 */
import { createHmac } from 'node:crypto';
import { CairnError } from '../../base/errors.ts';
import { keyIdText, PLAIN, type KeyId } from '../../base/key-id.ts';

export const KEY_BYTES = 32;
/** The maximum number of keys in one key list. */
export const MAX_KEYS = 64;

const KEY_PREFIX = 'cairn-key-';
/** 32 bytes take 43 characters. The last one has two unused bits, which are 0. */
const KEY_LINE = /^cairn-key-([\w-]{42}[AEIMQUYcgkosw048])$/;
const ID_TEXT = 'cairn key id';

export interface MasterKey {
  readonly id: KeyId;
  readonly secret: Uint8Array;
}

/** Plain data, so that it can be sent to a thread. */
export interface KeyList {
  /** The key of new files, or PLAIN. */
  readonly writingId: KeyId;
  /** The keys that are available for decryption. Plain files need no key. */
  readonly keys: readonly MasterKey[];
}

export const NO_KEYS: KeyList = { writingId: PLAIN, keys: [] };

export function masterKey(secret: Uint8Array): MasterKey {
  // A copy: a Buffer may be a view of a pool, and a thread would get the whole pool.
  return { id: createHmac('sha256', secret).update(ID_TEXT).digest().readUInt32BE(0), secret: new Uint8Array(secret) };
}

export function keyLine({ secret }: MasterKey): string {
  return KEY_PREFIX + Buffer.from(secret).toString('base64url');
}

/**
 * Reads one key or the word `plain` from each line, and skips empty lines and comments. `source` names the text in
 * errors. Errors never quote a line, because it may be a key with a small mistake.
 */
export function parseKeys(text: string, source: string): KeyList {
  const refuse = (problem: string): CairnError => new CairnError('configuration', `${source}: ${problem}`);
  const keys = new Map<KeyId, MasterKey>();
  let writingId: KeyId | undefined;
  for (const [index, whole] of text.split('\n').entries()) {
    const line = whole.replace(/(^|\s)#.*/s, '').trim();
    if (line === '') continue;
    const key = line === keyIdText(PLAIN) ? null : keyOfLine(line);
    if (key === undefined) {
      throw refuse(
        `line ${index + 1}: expected a key from \`cairn key new\` or the word "plain", found ${shapeOf(line)}`,
      );
    }
    writingId ??= key?.id ?? PLAIN;
    if (key === null) continue;
    const same = keys.get(key.id);
    if (key.id === PLAIN || (same !== undefined && Buffer.compare(same.secret, key.secret) !== 0)) {
      throw refuse(
        `line ${index + 1}: this key's id is reserved or belongs to another key; ` +
          'create another one with `cairn key new`',
      );
    }
    keys.set(key.id, key);
    if (keys.size > MAX_KEYS)
      throw refuse(`there are more than ${MAX_KEYS} encryption keys; remove the keys that are no longer needed`);
  }
  if (writingId === undefined)
    throw refuse('there is no encryption key; add a key from `cairn key new`, or the word "plain" for no encryption');
  return { writingId, keys: [...keys.values()] };
}

function keyOfLine(line: string): MasterKey | undefined {
  const encoded = KEY_LINE.exec(line)?.[1];
  return encoded === undefined ? undefined : masterKey(Buffer.from(encoded, 'base64url'));
}

function shapeOf(line: string): string {
  if (!line.startsWith(KEY_PREFIX)) return `text that does not begin with ${KEY_PREFIX}`;
  const length = line.length - KEY_PREFIX.length;
  return length === 43 ? 'a key with a wrong character' : `${length} characters after ${KEY_PREFIX}, not 43`;
}
