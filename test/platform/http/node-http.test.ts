import assert from 'node:assert/strict';
import test from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { NodeHttp } from '../../../src/platform/http/node-http.ts';
import type { HttpResponse } from '../../../src/ports/http.ts';

const READ_BYTES = 64 << 10;

test('a paused body stops its socket at once, and arrives whole after it is resumed', async (t) => {
  const chunks: Buffer[] = [];
  let paused: HttpResponse | undefined;
  function handler(response: HttpResponse): void {
    response.onAborted(() => undefined);
    response.onData((chunk, isLast) => {
      if (chunks.push(Buffer.from(new Uint8Array(chunk))) === 1) (paused = response).pause();
      if (isLast) response.end('done');
    });
  }
  const listener = await new NodeHttp().listen('127.0.0.1', 0, [{ method: 'put', pattern: '/*', handler }]);
  t.after(() => listener.close());

  const body = Buffer.alloc(4 << 20, 'a pattern of 23 letters');
  const answered = fetch(`http://127.0.0.1:${listener.port}/`, { method: 'PUT', body });
  while (chunks.length === 0) await setImmediate();
  for (let turn = 0; turn < 100; turn++) await setImmediate();
  const passedBytes = Buffer.concat(chunks).length;
  paused!.resume();
  assert.equal(await (await answered).text(), 'done');
  assert.ok(passedBytes <= READ_BYTES, `${passedBytes} bytes have left the socket's buffer`);
  assert.ok(Buffer.concat(chunks).equals(body));
});
