// Decrypts the files of a real node as somebody would who has only the key, node:crypto and the pages
// src/{codec,lsm,log,engine/manifest}/FORMAT.md. So it imports nothing of src/, and its numbers are those of the pages.
import assert from 'node:assert/strict';
import { createDecipheriv, createHmac, hkdfSync, randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { uncompressSync } from 'lz4-napi';
import { startServer } from '../../integration/server-process.ts';

const KEY = randomBytes(32);
const KEY_ID = createHmac('sha256', KEY).update('cairn key id').digest().subarray(0, 4);
const USER_KEY = 'patient:4711';
const VALUE = '"has a diagnosis"';
const DOCUMENT = JSON.stringify(Array.from({ length: 400 }, (_, visit) => ({ visit, finding: 'none' })));

interface StoredFile {
  readonly number: number;
  readonly bytes: Buffer;
  /** The text of an envelope of this file. */
  readonly decrypt: (envelope: Buffer, associated: Buffer) => Buffer;
}

function filesOf(dataDir: string, kind: string, folder: string, pattern: RegExp): StoredFile[] {
  const [identity = ''] = readFileSync(join(dataDir, 'identity.json'), 'utf8').split('\n');
  const { incarnation } = JSON.parse(identity) as { incarnation: string };
  const names = readdirSync(join(dataDir, folder)).filter((name) => pattern.test(name));
  return names.map((name) => {
    const number = Number(/\d+/.exec(name)![0]);
    const fileKey = Buffer.from(hkdfSync('sha256', KEY, incarnation, `cairn ${kind} ${number}`, 32));
    const decrypt = (envelope: Buffer, associated: Buffer): Buffer => {
      assert.deepEqual(envelope.subarray(0, 4), KEY_ID);
      const decipher = createDecipheriv('aes-256-gcm', fileKey, envelope.subarray(4, 16));
      decipher.setAAD(associated).setAuthTag(envelope.subarray(-16));
      return Buffer.concat([decipher.update(envelope.subarray(16, -16)), decipher.final()]);
    };
    return { number, bytes: readFileSync(join(dataDir, folder, name)), decrypt };
  });
}

function uint64(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt(value));
  return bytes;
}

function blockOf({ bytes, decrypt }: StoredFile, offset: number, size: number): Buffer {
  const compression = bytes[offset + size - 5]!;
  assert.ok([0x80, 0x81, 0x82].includes(compression));
  const payload = decrypt(bytes.subarray(offset, offset + size - 5), Buffer.of(...uint64(offset), compression));
  return compression === 0x81 ? uncompressSync(payload) : payload;
}

class Reader {
  readonly bytes: Buffer;
  at = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  varint(): number {
    const byte = this.bytes[this.at++]!;
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * this.varint();
  }

  take(length: number): Buffer {
    return this.bytes.subarray(this.at, (this.at += length));
  }
}

/** The expanded payloads of the compressed records of a data block, for JSON without an expiry. */
function compressedValuesOf(block: Buffer): string[] {
  const entries = new Reader(block);
  const values: string[] = [];
  while (entries.at < block.length - 4 - 4 * block.readUInt32LE(block.length - 4)) {
    const [, unshared, length] = [entries.varint(), entries.varint(), entries.varint()];
    entries.take(7 + unshared);
    const record = entries.take(length);
    if (record[0] === 16) values.push(uncompressSync(record.subarray(1)).toString());
  }
  return values;
}

/** The contents of all data blocks, which the index lists. */
function dataBlocksOf(table: StoredFile): Buffer[] {
  const footer = table.bytes.subarray(-64);
  assert.deepEqual([footer.subarray(44, 48), footer.readUInt32LE(48)], [KEY_ID, 2]);
  const index = new Reader(blockOf(table, Number(footer.readBigUInt64LE(12)), footer.readUInt32LE(20)));
  const blocks: Buffer[] = [];
  for (let offset = 0; index.at < index.bytes.length;) {
    const [, unshared] = [index.varint(), index.varint()];
    index.take(unshared);
    const [, size] = [index.varint(), index.varint()];
    blocks.push(blockOf(table, offset, size));
    offset += size;
  }
  return blocks;
}

/** The items of each record. */
function recordsOf({ bytes, decrypt }: StoredFile): Buffer[] {
  assert.deepEqual([bytes.readUInt32LE(48), bytes.subarray(52, 56)], [3, KEY_ID]);
  const records: Buffer[] = [];
  for (let at = 512; bytes.toString('ascii', at + 4, at + 8) === 'CLOG';) {
    const end = at + 48 + bytes.readUInt32LE(at + 8);
    records.push(decrypt(bytes.subarray(at + 48, end), bytes.subarray(at + 4, at + 48)));
    at = 512 * Math.ceil(end / 512);
  }
  return records;
}

function editsOf({ number, bytes, decrypt }: StoredFile): Buffer[] {
  const edits: Buffer[] = [];
  for (let at = 8192; at < bytes.length;) {
    const end = at + 8 + bytes.readUInt32LE(at);
    const associated = Buffer.concat([uint64(number), uint64(at), bytes.subarray(at, at + 4)]);
    edits.push(decrypt(bytes.subarray(at + 8, end), associated));
    at = 4096 * Math.ceil(end / 4096);
  }
  return edits;
}

test('the format pages are enough to decrypt a data directory', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'cairn-format-'));
  const [dataDir, keyFile] = [join(folder, 'data'), join(folder, 'keys')];
  writeFileSync(keyFile, `cairn-key-${KEY.toString('base64url')}\n`, { mode: 0o600 });
  const node = await startServer(dataDir, ['--encryption-key-file', keyFile, '--partitions', '1']);
  t.after(async () => {
    await node.stop('SIGKILL');
    rmSync(folder, { recursive: true });
  });
  const send = async (method: string, url: string, body: string | null): Promise<void> => {
    const answer = await fetch(url, { method, body, headers: { 'content-type': 'application/json' } });
    assert.equal(answer.status, 200, await answer.text());
  };
  await send('PUT', `${node.url}/api/v1/kv/${USER_KEY}`, `{"value":${VALUE}}`);
  await send('PUT', `${node.url}/api/v1/kv/document`, `{"value":${DOCUMENT}}`);
  await send('POST', `http://${node.host}:${node.managementPort}/api/v1/compact`, null);
  await send('PUT', `${node.url}/api/v1/kv/only-in-the-log`, `{"value":${VALUE}}`);
  assert.equal(await node.stop('SIGTERM'), 0);

  const has = (texts: readonly Buffer[], ...parts: string[]): boolean =>
    texts.some((text) => parts.every((part) => text.includes(part)));
  await t.test('the blocks of tables', () => {
    assert.ok(has(filesOf(dataDir, 'table', 'tables', /\.sst$/).flatMap(dataBlocksOf), USER_KEY, VALUE));
  });
  await t.test('the compressed values of tables', () => {
    const blocks = filesOf(dataDir, 'table', 'tables', /\.sst$/).flatMap(dataBlocksOf);
    assert.deepEqual(blocks.flatMap(compressedValuesOf), [DOCUMENT]);
  });
  await t.test('the records of the log', () => {
    assert.ok(has(filesOf(dataDir, 'log', 'log', /\.log$/).flatMap(recordsOf), 'only-in-the-log', VALUE));
  });
  await t.test('the edits of the manifest', () => {
    assert.ok(has(filesOf(dataDir, 'manifest', '.', /^MANIFEST-/).flatMap(editsOf), USER_KEY));
  });
});
