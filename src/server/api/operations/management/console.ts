import { CairnError } from '../../../../base/errors.ts';
import type { ConsoleFile, HttpRequest } from '../../../../ports/http.ts';
import { qualityOf } from '../../http/request/accept.ts';
import { writeAnswer, type AnswerTarget } from '../../http/response/answer.ts';
import { inPath, problem } from '../openapi-parts.ts';
import { managementOperation } from './json-route.ts';

/** The page at `/`. The others have a hash of their content in their names. */
const PAGE = 'index.html';
const FOLDER = '/console/';

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
  png: 'image/png',
  woff2: 'font/woff2',
  txt: 'text/plain; charset=utf-8',
};

/**
 * A value that somebody has stored can't run as a script, and no request leaves for another host.
 */
const SECURITY_HEADERS = [
  "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
    "connect-src 'self'; font-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'X-Content-Type-Options: nosniff',
  'Referrer-Policy: no-referrer',
]
  .map((header) => `\r\n${header}`)
  .join('');

/** The page of the console at `/`, and its other files below `/console/`. All come from memory. */
export const CONSOLE = managementOperation(
  {
    method: 'get',
    path: '/',
    right: 'anybody',
    operationId: 'console',
    summary: 'Open the web console',
    description:
      'The HTML page of the web console. On the data port, ' +
      'this path directs the browser to the console on the management port.',
    responses: { 200: { description: 'the HTML page of the web console', content: { 'text/html': {} } } },
    handle: (target, request, _query, { consoleFiles }) => answerFile(target, request, PAGE, consoleFiles),
  },
  {
    method: 'get',
    path: `${FOLDER}{file}`,
    right: 'anybody',
    operationId: 'consoleFile',
    summary: 'Get a file of the web console',
    parameters: [inPath('file')],
    responses: {
      200: { description: 'a script or a style sheet of the web console', content: { '*/*': {} } },
      404: problem('route_not_found'),
    },
    handle(target, request, _query, { consoleFiles }) {
      const name = request.getUrl().slice(FOLDER.length);
      answerFile(target, request, name === PAGE ? '' : name, consoleFiles);
    },
  },
);

function answerFile(
  target: AnswerTarget,
  request: HttpRequest,
  name: string,
  files: readonly ConsoleFile[] = [],
): void {
  const file = files.find((each) => each.name === name);
  if (file === undefined) throw notFound(name, files.length > 0);
  write(target, file, request.getHeader('accept-encoding'));
}

function write(target: AnswerTarget, { name, bytes, gzip, brotli }: ConsoleFile, accepted: string): void {
  const brotliQuality = brotli === null ? 0 : (qualityOf(accepted, 'br') ?? 0);
  const gzipQuality = gzip === null ? 0 : (qualityOf(accepted, 'gzip') ?? 0);
  const [encoding, body] =
    gzipQuality > brotliQuality ? ['gzip', gzip!] : brotliQuality > 0 ? ['br', brotli!] : ['', bytes];
  const type = CONTENT_TYPES[name.slice(name.lastIndexOf('.') + 1)] ?? 'application/octet-stream';
  const caching = name === PAGE ? 'revalidated' : 'immutable';
  const headers = `${type}\r\nVary: Accept-Encoding${SECURITY_HEADERS}`;
  writeAnswer(target, 200, encoding === '' ? headers : `${headers}\r\nContent-Encoding: ${encoding}`, body, caching);
}

function notFound(name: string, hasConsole: boolean): CairnError {
  const problem = hasConsole
    ? `the console has no file "${name.slice(0, 100)}"; its page is at /`
    : 'this node was built without its console; `npm run build` builds it, then start the node again';
  return new CairnError('route_not_found', problem);
}
