/**
 * `etcdctl get -w json` prints {"header":{...},"kvs":[{"key","value","lease",...}],"more":true,"count":2}, with keys
 * and values in base64. It leaves out each member that is empty, 0 or false.
 */
import { UsageError } from '../../../exit-code.js';
import { base64Member, foreignPut } from './foreign-value.js';
import { placeOf, type Item, type ReadOptions, type Source } from './format.js';
import { membersOf } from './json-members.js';
import { checked, END, JsonStream, mistakeIn, type Piece } from './json-stream.js';

export const ETCD_MEMBERS: ReadonlySet<string> = new Set(['header', 'kvs', 'more', 'count']);
const NO_BYTES = Buffer.alloc(0);

/** The answers of several calls may follow each other. Only the last one must have reached the end of its range. */
export async function* readEtcd(source: Source, options: ReadOptions): AsyncGenerator<Item> {
  const json = new JsonStream(source.chunks);
  let hasMore;
  do {
    hasMore = false;
    for await (const { name, number } of json.members()) {
      if (!ETCD_MEMBERS.has(name)) {
        const found = JSON.stringify(name.slice(0, 100));
        throw new UsageError(`line ${number}: expected "header", "kvs", "more" or "count" of etcdctl, found ${found}`);
      }
      if (name !== 'kvs') {
        const value = checked(await json.piece());
        hasMore ||= name === 'more' && value.toString() === 'true';
        continue;
      }
      for await (const ordinal of json.elements()) {
        const item = itemOf(await json.piece(ordinal), source, options);
        if (item !== null) yield item;
      }
    }
  } while ((await json.peek()) !== END);
  if (hasMore && options.partial !== true) {
    throw new UsageError(
      'expected all keys of the range, found "more":true. Run etcdctl without --limit, or accept a part with --partial',
    );
  }
}

function itemOf(piece: Piece, { warn }: Source, { leased }: ReadOptions): Item | null {
  try {
    const members = membersOf(piece.text);
    const key = base64Member(members, 'key');
    if (!/^"?0"?$/.test(members.get('lease')?.toString() ?? '0')) {
      if (leased === 'skip') return null;
      if (leased === undefined) {
        const remedy = '--leased skip leaves such keys out, and --leased keep ends this warning';
        warn(
          'lease',
          `${placeOf(piece)}: a key with a lease never expires here, as the file lacks its time. ${remedy}`,
        );
      }
    }
    if (!members.has('value')) {
      warn(
        'empty',
        `${placeOf(piece)}: a key without a value gets 0 bytes. With --keys-only, etcdctl prints no values`,
      );
    }
    const value = members.has('value') ? base64Member(members, 'value') : NO_BYTES;
    return {
      number: piece.number,
      ordinal: piece.ordinal!,
      bytes: piece.text.length,
      operation: foreignPut(key, value),
    };
  } catch (error) {
    throw mistakeIn(piece, error);
  }
}
