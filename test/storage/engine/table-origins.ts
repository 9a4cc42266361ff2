import type { TestContext } from 'node:test';
import type { Revision } from '../../../src/base/times.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { BlockEncoder } from '../../../src/storage/lsm/table/block-codec.ts';
import { IndexPrefixes } from '../../../src/storage/lsm/table/index-prefixes.ts';
import { KeyPrefixes, MAX_PREFIX_DEPTH } from '../../../src/storage/lsm/table/key-prefixes.ts';
import { addChunks, readChunks, stateOf } from './snapshot/transfer-harness.ts';

/** Writes a table as release 0.2.0 does: without prefixes in its filter, and without the properties 13 and 14. */
export async function flushOldTable({ mock }: TestContext, engine: Engine): Promise<void> {
  type Encode = BlockEncoder['encode'];
  const encode: Encode = Reflect.get(BlockEncoder.prototype, 'encode');
  mock.method(IndexPrefixes.prototype, 'add', () => undefined);
  mock.method(KeyPrefixes.prototype, 'add', () => undefined);
  mock.method(BlockEncoder.prototype, 'encode', function (this: BlockEncoder, ...args: Parameters<Encode>) {
    const contents = Buffer.from(args[1]);
    const at = contents.indexOf(Uint8Array.of(13, 1, 1, 14, 1, MAX_PREFIX_DEPTH, 20));
    if (at >= 0) args[1] = Buffer.concat([contents.subarray(0, at), contents.subarray(at + 6)]);
    return encode.apply(this, args);
  });
  await engine.flush();
  mock.reset();
}

/** Replaces a replica by its own snapshot, and returns the new id. */
export async function receiveSnapshot(
  engine: Engine,
  group: number,
  replicaId: number,
  revision: Revision,
): Promise<number> {
  const chunks = await readChunks(engine.replicas.openSnapshot({ replicaId, floor: 0, revision }));
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  await importer.finish(stateOf(group, importer, revision), { floor: 0 });
  return importer.replicaId;
}
