import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { writeEtcd } from '../../../../src/cli/commands/etcd/keyspace-calls.ts';
import { CairnClient } from '../../../../src/client/index.ts';
import type { EtcdWrite, KeyValue, TxnResponse } from '../../../../src/encoding/codec/etcd-messages.ts';
import { decodeEtcd, encodeEtcd, type Fields } from '../../../../src/encoding/codec/etcd-protocol.ts';
import { afterwards, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { runCli, type Ran } from '../../run-cli.ts';

/** An id that no JSON number can hold. */
export const LEASE = 0xf234_5678_9abc_def1n;
export const LIST = complete({
  txn: { success: [{ requestRange: { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) } }] },
});

export function complete(write: Fields<EtcdWrite>): EtcdWrite {
  return decodeEtcd('EtcdWrite', encodeEtcd('EtcdWrite', write));
}

/** One Txn. Each character is one byte, and the value null deletes its key. */
export function changes(values: Readonly<Record<string, string | null>>, lease = 0n): EtcdWrite {
  const success = Object.entries(values).map(([name, value]) => {
    const key = Buffer.from(name, 'latin1');
    if (value === null) return { requestDeleteRange: { key } };
    return { requestPut: { key, value: Buffer.from(value, 'latin1'), lease } };
  });
  return complete({ txn: { success } });
}

export type Listed = Record<string, Pick<KeyValue, 'createRevision' | 'version' | 'lease'> & { value: string }>;

/** Takes the result of LIST. */
export function listed({ txn }: { readonly txn?: TxnResponse | null }): Listed {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');
  return Object.fromEntries(
    txn!.responses[0]!.responseRange!.kvs.map(({ key, value, createRevision, modRevision, version, lease }) => {
      assert.ok(createRevision <= modRevision);
      return [text(key), { value: text(value), createRevision, version, lease }];
    }),
  );
}

/** A real node in this process. */
export async function keyspaceNode(t: TestContext, flags: readonly string[] = []) {
  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '2', ...flags]);
  const endpoint = `127.0.0.1:${node.clientPort}`;
  const client = new CairnClient({ endpoints: [endpoint] });
  afterwards(t, () => client.close().then(() => node.stop()));
  await until('the node is ready', () => node.isReady);
  const [http, management] = [`127.0.0.1:${node.httpPort}`, `127.0.0.1:${node.managementPort}`];
  const ports = ['--url', `http://${http}`];
  const run = (words: readonly string[], input = ''): Promise<Ran> => runCli([...words, ...ports], input);
  return {
    client,
    url: `http://${http}`,
    clientPort: node.clientPort,
    api: `http://${management}/api/v1`,
    run,
    cairn: async (...words: string[]): Promise<Ran> => {
      const ran = await run(words);
      assert.equal(ran.code, 0, ran.err);
      return ran;
    },
    list: async (): Promise<Listed> => listed(await writeEtcd(client, LIST)),
  };
}
