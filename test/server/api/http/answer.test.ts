import assert from 'node:assert/strict';
import test from 'node:test';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { writeAnswer } from '../../../../src/server/api/http/response/answer.ts';
import { HttpContext, type HttpContextOptions } from '../../../../src/server/api/http/context.ts';
import { Exchange } from '../../../../src/server/api/http/exchange.ts';
import type { HttpResponse } from '../../../../src/ports/http.ts';
import { Metrics } from '../../../../src/server/observability/metrics.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';

/** A socket that takes a few bytes of a body at a time. */
class SlowSocket {
  readonly taken: Buffer[] = [];
  #writable: ((offset: number) => boolean) | null = null;

  tryEnd(body: Uint8Array, totalBytes: number): [boolean, boolean] {
    this.taken.push(Buffer.from(body.slice(0, 10)));
    const isWhole = this.getWriteOffset() === totalBytes;
    return [isWhole, isWhole];
  }

  getWriteOffset(): number {
    return this.taken.reduce((sum, { length }) => sum + length, 0);
  }

  writeHeader(): this {
    return this;
  }

  onAborted(): this {
    return this;
  }

  onWritable(handler: (offset: number) => boolean): this {
    this.#writable = handler;
    return this;
  }

  /** True when the answer is complete. */
  drain(): boolean {
    return this.#writable!(this.getWriteOffset());
  }
}

function contextWith(clock: Pick<HttpContextOptions['clock'], 'monotonicMs' | 'defer'>): HttpContext {
  return new HttpContext({
    service: new MemoryService(),
    http: { keepAliveHeader: '', queuesPipelinedRequests: true },
    metrics: new Metrics(),
    clock: { ...clock, wallMs: () => 0, setTimer: () => ({ cancel() {} }) },
    random: { uint32: () => 1 },
    logger: SILENT_LOGGER,
    host: '127.0.0.1',
  });
}

test('what a slow reader gets is its own answer, although the buffer has been used for others since', () => {
  const context = contextWith({ monotonicMs: () => 0, defer: () => {} });
  const socket = new SlowSocket();
  const response = socket as unknown as HttpResponse;
  const { writer } = context;
  const text = 'the answer to the reader that is slow';
  writer.utf8(text);
  const target = {
    context,
    response,
    identity: null,
    right: 'keys' as const,
    isAboutAccess: false,
    service: context.serviceFor(null),
    series: context.metrics.http.series({ label: 'get', traffic: 'read' }),
    startedMs: 0,
    id: '1',
    requestId: '1',
    partition: -1,
    headOnly: false,
    cors: '',
    allowance: null,
    address: '',
    audited: null,
    user: undefined,
    details: context.admission.newDetails(),
    isLast: false,
    bodyState: 'complete' as const,
  };
  writeAnswer(target, 200, 'text/plain', writer.view());
  writer.reset();
  writer.utf8('x'.repeat(text.length));
  while (!socket.drain());
  assert.equal(Buffer.concat(socket.taken).toString(), text);
});

test('a client that leaves just before the last answer of its connection is counted as gone', async () => {
  const deferred: (() => void)[] = [];
  const context = contextWith({ monotonicMs: () => 0, defer: (callback) => void deferred.push(callback) });
  let leave!: () => void;
  // Any other call would end the process: the response must not be touched after an abort.
  const response = { onAborted: (handler: () => void) => (leave = handler) } as unknown as HttpResponse;
  const target = {
    context,
    response,
    series: context.metrics.http.series({ label: 'get', traffic: 'read' }),
    startedMs: 0,
    id: '1',
    requestId: '1',
    partition: -1,
  };
  const exchange = new Exchange({
    ...target,
    identity: null,
    right: 'keys' as const,
    isAboutAccess: false,
    service: context.serviceFor(null),
    headOnly: false,
    cors: '',
    allowance: null,
    address: '',
    audited: null,
    user: undefined,
    details: context.admission.newDetails(),
    isLast: true,
    bodyState: 'complete' as const,
  });
  exchange.answer(200, 'text/plain', 'late');
  leave();
  for (const callback of deferred) callback();
  const text = await context.metrics.text();
  assert.match(text, /\ncairn_http_aborted_total 1\n/);
  assert.doesNotMatch(text, /\ncairn_http_requests_total\{/);
  await context.idle();
});
