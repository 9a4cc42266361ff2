// From version 11 on, the directory and the backup of a fixture are encrypted. Their key lies beside them.
import fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { EncryptedTarget } from '../../src/streams/backup/encrypted-target.ts';
import { ownerOf } from '../../src/streams/backup/ownership.ts';
import { keyIdText } from '../../src/base/key-id.ts';
import { keyLine } from '../../src/encoding/codec/encryption-keys.ts';
import { Keyring } from '../../src/encoding/codec/keyring.ts';
import { openTarget } from '../../src/platform/backup/open-target.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeRandom } from '../../src/platform/node-random.ts';
import { testKey } from '../encoding/codec/test-keys.ts';

const KEY = testKey(11);
export const FIXTURE_KEY_NAME = keyIdText(KEY.id);
const RECORD_HEADER_BYTES = 48;
const SECTOR_BYTES = 512;

export function writeKeyFile(folder: string): void {
  fs.writeFileSync(join(folder, 'keys'), `${keyLine(KEY)}\n`, { mode: 0o600 });
}

/** The flag with the key file of the folder, or nothing if it has none. */
export function keyFlags(flag: string, folder: string): string[] {
  const file = join(folder, 'keys');
  return fs.existsSync(file) ? [flag, file] : [];
}

/** The text of a file of a backup, which may be encrypted. */
export async function backupText(address: string, name: string): Promise<string> {
  const folder = openTarget(address);
  const owner = await ownerOf(folder);
  const options = { owner, key: KEY, random: new NodeRandom(), clock: new NodeClock() };
  const target = owner.keyId === undefined ? folder : new EncryptedTarget(folder, options);
  return Buffer.from((await target.read(name)) ?? []).toString();
}

/** The bytes of a segment as text, followed by those of its encrypted records. */
export function segmentText(path: string): string {
  const bytes = fs.readFileSync(path);
  const [identity] = fs.readFileSync(join(dirname(path), '../identity.json'), 'utf8').split('\n');
  const { incarnation } = JSON.parse(identity!) as { incarnation: string };
  const segment = Number.parseInt(basename(path), 10);
  const cipher = new Keyring({ writingId: KEY.id, keys: [KEY], incarnation }).forWriting('log', segment)!;
  let text = bytes.toString('latin1');
  for (let at = SECTOR_BYTES; path.endsWith('.log') && at < bytes.length; at += SECTOR_BYTES) {
    const bodyAt = at + RECORD_HEADER_BYTES;
    if (bytes.toString('latin1', at + 4, at + 8) !== 'CLOG' || bytes.readUInt32BE(bodyAt) !== KEY.id) continue;
    if (bytes.readUInt32LE(at + 16) !== segment) continue;
    const envelope = bytes.subarray(bodyAt, bodyAt + bytes.readUInt32LE(at + 8));
    text += Buffer.from(cipher.decrypt(envelope, bytes.subarray(at + 4, bodyAt), path)).toString('latin1');
  }
  return text;
}
