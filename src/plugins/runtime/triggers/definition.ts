// Checks what the author of a plugin has given to `plugin.trigger`, and names the keys of a trigger.

import { createHash } from 'node:crypto';
import { CairnError } from '../../../base/errors.ts';
import { JSON_TYPE } from '../../../client/fields.ts';
import { filterText } from '../../../client/filter-text.ts';
import { found } from '../../../client/found.ts';
import type { RawEntry } from '../../../client/results.ts';
import { Matcher } from '../../../encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../../encoding/json/filter/parse-filter.ts';
import { OptionsError } from '../options-error.ts';
import type { TriggerOptions } from '../types.ts';

const NAME = /^[A-Za-z0-9][\w.:-]{0,127}$/;
const MAX_PREFIX_BYTES = 4096;
const DEFAULT_LIST_CHANGES = 100;
const MAX_LIST_CHANGES = 1000;
/** The checkpoints of all triggers, and the keys of their locks. */
const BOOKKEEPING = /^(?:triggers\/[^/]+\/[^/]+$|lock(?:-queue)?:\{triggers\/[^/]+\/[^/]+\})/;
const FIRST_BYTES = new Set(Buffer.from('tl'));

export class Definition {
  /** The key of the checkpoint, and the name of the lock. */
  readonly key: string;
  readonly prefix: string;
  /** As JSON text. The author's object may change later. */
  readonly filter: Uint8Array | undefined;
  readonly maxChanges: number;
  /** A hash of the prefix and the filter. The filter itself can be too long to save every second. */
  readonly selection: string;
  /** The rights that the user of the plugin must have, as a sentence. */
  readonly neededRights: string;
  readonly #matcher: Matcher | null;

  /** Throws a TypeError that names the mistake. */
  constructor(plugin: string, name: string, options: TriggerOptions) {
    if (typeof name !== 'string' || !NAME.test(name)) {
      const expected = '1 to 128 letters, digits and "._:-" that begin with a letter or a digit';
      throw new TypeError(`the name of a trigger: expected ${expected}, found ${found(name)}`);
    }
    const where = `trigger ${name}: options`;
    checkOptions(options, where);
    const filter = options.filter === undefined ? null : compiled(options.filter, `${where}.filter`);
    this.key = `triggers/${plugin}/${name}`;
    this.prefix = options.prefix;
    this.filter = filter === null ? undefined : Buffer.from(filter.text);
    this.maxChanges = options.maxChanges ?? DEFAULT_LIST_CHANGES;
    this.#matcher = filter?.matcher ?? null;
    const selected = JSON.stringify([this.prefix, filter?.text ?? null]);
    this.selection = createHash('sha256').update(selected).digest('hex').slice(0, 16);
    const own = `triggers/${plugin}/`;
    this.neededRights =
      `The user in the plugin's token-file needs read on the prefix ${JSON.stringify(this.prefix)}, ` +
      `and read and write on the prefixes "${own}", "lock:{${own}" and "lock-queue:{${own}"`;
  }

  /** Whether the filter selects a value. As in a watch, raw bytes never match. Throws `query_too_slow`. */
  matches({ bytes, contentType }: RawEntry): boolean {
    return this.#matcher === null || (contentType === JSON_TYPE && this.#matcher.matches(bytes, 0, bytes.length));
  }
}

/**
 * Whether triggers write this key for themselves. No handler gets such a key, also not that of
 * another trigger: two triggers on all keys would otherwise answer each other's checkpoints for ever.
 */
export function isBookkeeping(key: Uint8Array): boolean {
  if (!FIRST_BYTES.has(key[0]!)) return false;
  return BOOKKEEPING.test(Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1'));
}

function checkOptions(options: TriggerOptions, where: string): void {
  if (typeof options !== 'object' || options === null) {
    throw new TypeError(`${where}: expected { prefix, filter }, found ${found(options)}`);
  }
  const unknown = Object.keys(options).find((member) => !['prefix', 'filter', 'maxChanges'].includes(member));
  if (unknown !== undefined) {
    throw new OptionsError(`${where}: expected prefix, filter or maxChanges, found ${found(unknown)}`);
  }
  const { prefix, maxChanges = DEFAULT_LIST_CHANGES } = options;
  if (!Number.isInteger(maxChanges) || maxChanges < 1 || maxChanges > MAX_LIST_CHANGES) {
    const expected = `an integer from 1 to ${MAX_LIST_CHANGES}`;
    throw new OptionsError(`${where}.maxChanges: expected ${expected}, found ${found(maxChanges)}`);
  }
  if (typeof prefix !== 'string' || !prefix.isWellFormed() || Buffer.byteLength(prefix) > MAX_PREFIX_BYTES) {
    const expected = `a text of at most ${MAX_PREFIX_BYTES} bytes, or '' for all keys`;
    throw new TypeError(`${where}.prefix: expected ${expected}, found ${found(prefix)}`);
  }
}

function compiled(filter: unknown, where: string): { text: string; matcher: Matcher } {
  try {
    const text = filterText(filter, where);
    return { text, matcher: new Matcher(parseFilterText(text)) };
  } catch (error) {
    if (error instanceof TypeError) throw error;
    const { message } = error as Error;
    throw new TypeError(error instanceof CairnError ? `${where}: ${message}` : message, { cause: error });
  }
}
