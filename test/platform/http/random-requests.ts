// Generates what a connection may receive: a few requests, some of them odd or damaged. Each character is one byte.

import { METHODS } from 'node:http';
import type { Prng } from '../../../sim/prng.ts';

const TARGETS = ['/', '/api/v1/kv/user:1', '/a%20b?x=1&y', '/\xc3\xa9?\xff', '/a#b?c', '//{"a"}|\\^`'];
const ODD_TARGETS = ['*', 'http://host/a', 'host:80', '', '/a b'];
const ODD_VERSIONS = ['HTTP/1.0', 'HTTP/1.0', 'HTTP/1.0', 'HTTP/2.0', 'HTTP/0.9', 'HTTP/1.2', 'http/1.1', 'RTSP/1.0'];
const HEADERS = [
  ['Accept', '*/*'],
  ["X_a.b!#$%&'*+^`|~", 'a \t b:\xa0\x85'],
  ['Empty', ''],
  ['Expect', '100-Continue'],
  ['Upgrade', 'h2c'],
  ['Connection', 'keep-alive'],
  ['Connection', 'Upgrade, HTTP2-Settings'],
  ['Content-Lengths', '3'],
];
const ODD_HEADERS = [
  ...['close', 'a, Close ,b', 'closed', 'a close', 'close, keep-alive', ''].map((value) => ['Connection', value]),
  ...['close', 'keep-alive'].map((value) => ['Proxy-Connection', value]),
  ...['0', '3', '', '+3', '-1', '0x3', '3, 3', '1e1', '9'.repeat(20)].map((value) => ['Content-Length', value]),
  ...['chunked', '', 'identity', 'gzip, chunked', 'chunked, gzip'].map((value) => ['Transfer-Encoding', value]),
  ['Host', 'other'],
];
const EXTENSIONS = [';a', ';a=b;c', ';a="b;\\"c"', ';', ';;a', ';=', ' ', ' ;a', '; a', ';a=b"c"', ';a="\r\n"'];
const BODIES = ['1', '{"value":1}', '\r\n', '0\r\n\r\n', '\0\xff', 'GET /hidden HTTP/1.1\r\nHost: a\r\n\r\n'];
const INSERTIONS = ['\r\n', '\r\n ', '\r\n\r\n', ...'\r\n \t\0\v\f\x7f\x80\xa0:;,="\\01f'.split('')];

export function randomInput(random: Prng): string {
  let text = repeat(random.between(1, 3), () => request(random));
  while (random.chance(0.45)) text = mutated(random, text);
  return text;
}

/** Cuts a text nowhere, at a few bytes, or at every byte. */
export function randomPieces(random: Prng, text: string): Buffer[] {
  const bytes = Buffer.from(text, 'latin1');
  const maxLength = random.chance(0.05) ? 1 : random.pick([30, 200, 1 << 20]);
  const pieces = [];
  for (let at = 0; at < bytes.length; at += pieces.at(-1)!.length) {
    pieces.push(bytes.subarray(at, at + 1 + random.below(maxLength)));
  }
  return pieces;
}

function request(random: Prng): string {
  const mostly = (usual: string, odd: readonly string[]): string => (random.chance(0.05) ? random.pick(odd) : usual);
  const line = ([name = '', value]: string[]): string =>
    `${mostly(name, [name.toUpperCase()])}:${mostly(' ', ['', '\t '])}${value}${mostly('', [' ', '\t'])}\r\n`;
  const anyLine = (): string => line(random.pick(random.chance(0.15) ? ODD_HEADERS : HEADERS));
  const size = (digits: string): string => mostly(digits, ['0'.repeat(20) + digits, digits.toUpperCase()]);
  const chunk = (data: string): string => `${size(data.length.toString(16))}${mostly('', EXTENSIONS)}\r\n${data}`;

  const lines = Array.from({ length: random.below(3) }, anyLine);
  const add = (text: string): void => void lines.splice(random.below(lines.length + 1), 0, text);
  add(mostly(line(['Host', 'a']), ['']));
  let body = '';
  if (random.chance(0.35)) {
    body = repeat(random.below(3), () => random.pick(BODIES));
    add(line(['Content-Length', size(String(body.length))]));
  } else if (random.chance(0.5)) {
    const chunks = repeat(random.below(3), () => `${chunk(random.pick(BODIES))}\r\n`);
    body = `${chunks}${chunk('')}${random.chance(0.2) ? anyLine() : ''}\r\n`;
    add(line(['Transfer-Encoding', mostly('chunked', ['Chunked'])]));
  }
  const method = mostly(random.pick(['GET', 'PUT', 'POST']), [...METHODS, 'get', 'PRI', 'PLAY', 'NONE']);
  const words = [method, mostly(random.pick(TARGETS), ODD_TARGETS), mostly('HTTP/1.1', ODD_VERSIONS)];
  return `${mostly('', ['\r\n', '\n', '\r'])}${words.join(mostly(' ', ['  ', '\t']))}\r\n${lines.join('')}\r\n${body}`;
}

function mutated(random: Prng, text: string): string {
  const at = random.below(text.length + 1);
  const from = random.below(text.length + 1);
  const anyByte = String.fromCharCode(random.below(256));
  const inserted = random.pick(['', anyByte, random.pick(INSERTIONS), text.slice(from, from + random.below(30))]);
  return text.slice(0, at) + inserted + text.slice(at + random.pick([0, 0, 1, 1, 2, 10]));
}

function repeat(count: number, make: () => string): string {
  return Array.from({ length: count }, make).join('');
}
