import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { ConnectionOptions } from 'node:tls';
import { fetchNode } from '../../../../src/cli/connect/fetch-node.ts';
import { afterwards } from '../../../integration/data-directory.ts';
import { EtcdClient } from '../../../../bench/runner/etcd-client.ts';

/** `origin` is that of a management port. */
export async function enableKeyspace(origin: string, token = '', tlsCa?: string): Promise<void> {
  const request = { method: 'POST', headers: { authorization: `Bearer ${token}` } };
  const answer = await fetchNode(new URL('/api/v1/etcd/enable', origin), request, tlsCa === undefined ? {} : { tlsCa });
  assert.equal(answer.status, 200, await answer.text());
}

/** The client is closed when the test ends. */
export async function connect(t: TestContext, url: string, tls?: ConnectionOptions): Promise<EtcdClient> {
  const client = await EtcdClient.connect(url, tls);
  afterwards(t, () => client.close());
  return client;
}
