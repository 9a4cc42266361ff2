import assert from 'node:assert/strict';
import test from 'node:test';
import { converse } from '../../../ports/http-client.ts';
import { get } from '../../../ports/http-conformance.ts';
import { SERVERS } from '../../../ports/http-servers.ts';
import { LogLines } from '../log-lines.ts';
import { startFixture } from './http-fixture.ts';

const PUT = 'PUT /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n{"value":1}';
const warningsOf = (logger: LogLines) =>
  logger.all.filter(({ message }) => /pipelines.*--http-server node/.test(message));

for (const server of SERVERS) {
  const { name, http, kind } = server;

  test(`${name}: pipelined writes are answered, or the log names the cause and the remedy once`, async (t) => {
    const logger = new LogLines();
    const { port, service } = await startFixture(t, { http, logger });
    const write = service.write.bind(service);
    service.write = (...args) => void setImmediate(() => write(...args));
    for (let round = 0; round < 2; round++) {
      const text = await converse(await server.connect(port), [PUT.repeat(3)], /(200 OK[^]*){3}/);
      assert.equal(text.split('200 OK').length - 1, kind === 'node' ? 3 : 0);
    }
    assert.equal(warningsOf(logger).length, kind === 'node' ? 0 : 1);
  });

  test(`${name}: a client that leaves before its response is not reported as pipelining`, async (t) => {
    const logger = new LogLines();
    const { port, service, metrics } = await startFixture(t, { http, logger });
    const socket = await server.connect(port);
    service.write = () => void socket.destroy();
    socket.write(PUT);
    while (!(await metrics.text()).includes('cairn_http_aborted_total 1')) await new Promise(setImmediate);
    assert.deepEqual(warningsOf(logger), []);
  });

  test(`${name}: each kind of response announces the idle timeout, if the timeout is short`, async (t) => {
    const { port } = await startFixture(t, { http });
    const reads = ['kv/a', 'kv/missing', 'kv/range?prefix=a', 'watch?prefix=a'].map((path) => get(`/api/v1/${path}`));
    for (const request of [PUT, ...reads, ...['HEAD', 'OPTIONS'].map((method) => reads[0]!.replace('GET', method))]) {
      const text = await converse(await server.connect(port), [request], /\r\n\r\n/);
      assert.deepEqual(text.match(/^Keep-Alive.*/gm), kind === 'node' ? null : ['Keep-Alive: timeout=5'], request);
    }
  });
}
