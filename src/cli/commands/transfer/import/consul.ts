/**
 * `consul kv export` prints [{"key","flags","value"}], with each key as text and each value in
 * base64.
 */
import { END } from '../../../../encoding/import/json-splitter.ts';
import { UsageError } from '../../../exit-code.ts';
import { base64Member, foreignItems, type ReadEntry } from './foreign-value.ts';
import type { Item, Source } from './format.ts';
import { excerpt, stringOf } from './json-members.ts';
import { JsonStream } from './json-stream.ts';

/** Consul Enterprise adds these. */
const SCOPES = ['namespace', 'partition'];
export const CONSUL_MEMBERS: ReadonlySet<string> = new Set(['key', 'flags', 'value', ...SCOPES]);

export async function* readConsul(source: Source): AsyncGenerator<Item> {
  const json = new JsonStream(source.chunks);
  do yield* foreignItems(json, source, readEntry);
  while ((await json.peek()) !== END);
}

const readEntry: ReadEntry = (members, warn) => {
  const warnOnce: typeof warn = (kind, text) => warn(kind, `${text}. Further items like it get no warning`);

  const key = stringOf(members.get('key'));
  if (key?.isWellFormed() !== true) {
    throw new UsageError(`expected a string of Unicode characters in "key", found ${excerpt(members.get('key'))}`);
  }
  const value = base64Member(members, 'value');
  if (key.endsWith('/') && value.length === 0) {
    warnOnce('folder', `the Consul folder ${JSON.stringify(key)} is left out, as Cairn needs no entries for folders`);
    return null;
  }
  if ((members.get('flags')?.toString() ?? '0') !== '0') {
    warnOnce('flags', `the Consul flags of ${JSON.stringify(key)} are dropped, as Cairn does not store flags`);
  }
  for (const scope of SCOPES) {
    if ((stringOf(members.get(scope)) ?? 'default') === 'default') continue;
    warnOnce(
      scope,
      `the Consul ${scope} ${excerpt(members.get(scope))} is ignored, and does not become a part of the key`,
    );
  }
  return [key, value];
};
