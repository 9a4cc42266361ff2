/** Detects the format of a file from its first bytes. An ambiguous file is rejected with advice for both cases. */
import { UsageError } from '../../../exit-code.ts';
import { CONSUL_MEMBERS } from './consul.ts';
import { ETCD_MEMBERS } from './etcd.ts';
import type { ReadOptions } from './format.ts';
import type { FormatName } from './formats.ts';
import { severalObjects } from './json-collections.ts';
import { firstObject } from './json-members.ts';

/** Holds a record of the default maximum size, and the beginning of the next record. */
export const HEAD_BYTES = 2 << 20;

export const KEY_MEMBERS = ['key', 'keyBase64', 'delete', 'deleteBase64'];
const OPERATION_MEMBERS = [...KEY_MEMBERS, 'done'];
/**
 * Matches any case, and one of the two members alone: a misspelt item must not pass as an object of
 * keys.
 */
const ITEM_MEMBER = new RegExp(`^(?:${OPERATION_MEMBERS.join('|')}|value|valueBase64)$`, 'i');
const OPERATION = String.raw`\{\s*"(?:${OPERATION_MEMBERS.join('|')})"\s*:`;
const BEGINS_WITH_OPERATION = new RegExp(String.raw`^\s*${OPERATION}`);
const HAS_OPERATION_LINE = new RegExp(`^${OPERATION}`, 'm');
/** The answer of GET /kv/range. */
const RANGE_ANSWER = /^\s*\{\s*"items"\s*:\s*\[\s*\{\s*"key(?:Base64)?"\s*:/;

/** Whether more bytes can't change the format, so that a slow pipe need not fill the head. */
export function isPlainlyLines(head: Buffer): boolean {
  return BEGINS_WITH_OPERATION.test(head.toString('utf8', 0, 256));
}

/** `head`: the first HEAD_BYTES of the text, or all of it. */
export function recognise(head: Buffer, options: ReadOptions): FormatName {
  if (options.records !== undefined) return 'array';
  const text = head.toString();
  const start = text.search(/\S/);
  if (start === -1 || isPlainlyLines(head)) return 'lines';
  const json = head.subarray(Buffer.byteLength(text.slice(0, start)));
  if (text[start] === '{') return options.key === undefined ? formatOfObject(json, text) : 'lines';
  if (/^\s*\[\s*(?:[{\]]|$)/.test(text)) return options.key === undefined ? formatOfArray(json) : 'array';
  // The first line is damaged, and --from-line may leave it out.
  if (HAS_OPERATION_LINE.test(text)) return 'lines';
  return formatOfOtherText(text);
}

function formatOfOtherText(text: string): FormatName {
  if (/^(?:PK\p{Cc}{2}|\ufffd+\p{Cc}\ufffd+\p{Cc})/u.test(text)) {
    throw new UsageError(
      'the file is a workbook or a ZIP archive, which cannot be imported. Save the sheet as CSV in UTF-8',
    );
  }
  // A title or a column may begin with words in brackets.
  if (!/^\s*\[(?![^\]\r\n"[{]*\p{L}[^\]\r\n]*\])/u.test(text)) return 'csv';
  const found = JSON.stringify(/\S.{0,39}/.exec(text)![0]);
  throw new UsageError(`expected JSON objects, alone or in an array, found ${found}. --format names the format`);
}

function formatOfArray(json: Buffer): FormatName {
  const { names } = firstObject(json.subarray(1));
  return names.includes('flags') && names.every((name) => CONSUL_MEMBERS.has(name)) ? 'consul' : 'array';
}

function formatOfObject(json: Buffer, text: string): FormatName {
  const { names, rest } = firstObject(json);
  if (names.some((name) => ITEM_MEMBER.test(name))) return 'lines';
  if (names.every((name) => ETCD_MEMBERS.has(name)) && /"(?:cluster_id|create_revision)"\s*:/.test(text)) return 'etcd';
  if (RANGE_ANSWER.test(text)) {
    throw new UsageError(
      'the file wraps its keys in a list named "items". To import these keys, pass --records items. ' +
        'To store the whole list under the key "items", use --format object',
    );
  }
  // The object is longer than the head, or it is a damaged first line.
  if (rest === null) return HAS_OPERATION_LINE.test(text) ? 'lines' : 'object';
  const more = rest.toString().trimStart();
  if (more === '') return 'object';
  if (HAS_OPERATION_LINE.test(more)) return 'lines';
  throw severalObjects(text.slice(0, -more.length).split(/\r\n?|\n/).length);
}
