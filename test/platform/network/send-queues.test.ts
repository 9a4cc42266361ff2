import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import net from 'node:net';
import { test } from 'node:test';
import { sendQueueBytes } from '../../../src/platform/network/send-queues.ts';
import { until } from '../../integration/data-directory.ts';

const skip = !existsSync('/proc/self/net/tcp') && 'this system does not list its sockets';

test('the send queue of a socket has bytes until the other end reads them', { skip }, async (t) => {
  const server = net.createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const sender = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
  const [[reader]] = (await Promise.all([once(server, 'connection'), once(sender, 'connect')])) as [[net.Socket], []];
  t.after(() => [sender.destroy(), reader.destroy(), server.close()]);
  sender.write(Buffer.alloc(32 << 20));
  assert.equal(sendQueueBytes(sender), null, 'the caller does not wait for the first sample');
  await until('the queue has bytes', () => (sendQueueBytes(sender) ?? 0) > 0);
  assert.equal(sendQueueBytes(reader), 0);
  reader.resume();
  await once(sender, 'drain');
  await until('the queue is empty', () => sendQueueBytes(sender) === 0);
});
