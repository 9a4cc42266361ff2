// `cairn get` with several keys. All keys are read from one snapshot, and printed in the order of the arguments.

import { withClient } from '../../connect/connection.ts';
import { NotFoundError, UsageError } from '../../exit-code.ts';
import { keyArgument, type PrintedKeyOptions } from '../../input/key-argument.ts';
import { resolveMoment, type Moment } from '../../input/moment-option.ts';
import { entryLine, write, type Terminal } from '../../terminal/output.ts';
import { rawValue } from '../../terminal/raw-lines.ts';
import { printValueTable } from './value-table.ts';

export type GetOptions = PrintedKeyOptions & {
  readonly at?: Moment;
  readonly ttl?: true;
  readonly fields?: readonly string[];
};

const MAX_NAMED_KEYS = 10;

export async function runGetMany(terminal: Terminal, texts: readonly string[], options: GetOptions): Promise<void> {
  if (options.ttl === true) {
    throw new UsageError(`--ttl takes one key, not ${texts.length}. Without --ttl, the output has each expiry`);
  }
  const keys = texts.map((text) => keyArgument(text, options));
  const projection = options.fields && { fields: options.fields };
  const entries = await withClient(options, async (client) => {
    const moment = await resolveMoment(terminal, options.at, (at) => client.getManyRaw(keys, { at, ...projection }));
    return client.getManyRaw(keys, { ...moment, ...projection });
  });
  const items = entries.flatMap((entry, i) => (entry === null ? [] : { ...entry, keyBytes: keys[i]! }));
  if (options.output === 'table') await printValueTable(terminal, items, { showsExpiry: true });
  else if (options.output === 'json') for (const item of items) await write(terminal, entryLine(item.keyBytes, item));
  else {
    // A raw line does not name its key, so a missing key gets an empty line.
    for (const entry of entries) {
      if (entry !== null) await write(terminal, rawValue(terminal, entry));
      await write(terminal, '\n');
    }
  }
  const missing = texts.filter((_, i) => entries[i] === null).map((text) => JSON.stringify(text));
  if (missing.length === 0) return;
  const more = missing.length > MAX_NAMED_KEYS ? ` and ${missing.length - MAX_NAMED_KEYS} more` : '';
  throw new NotFoundError(
    `key_not_found: there is nothing under ${missing.slice(0, MAX_NAMED_KEYS).join(', ')}${more}`,
  );
}
