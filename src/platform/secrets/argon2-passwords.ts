import { argon2, randomBytes, timingSafeEqual, type Argon2Parameters } from 'node:crypto';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { Semaphore } from '../../base/semaphore.ts';
import type { Passwords } from '../../ports/passwords.ts';

/** OWASP recommends 19 MiB and two passes. */
const SETTINGS = { memory: 19 << 10, passes: 2, parallelism: 1, tagLength: 32 };
const SALT_BYTES = 16;
/** The PHC string format: the settings, the salt and the tag. */
const STORED_HASH = /^\$argon2id\$v=19\$m=(\d+),t=(\d+),p=(\d+)\$([^$]+)\$([^$]+)$/;

/** Hashes with argon2id, beside the main thread. */
export class Argon2Passwords implements Passwords {
  /** One hash at a time: each takes a thread of those that read from the disk, and much memory. */
  readonly #hashing = new Semaphore(1);

  async hash(password: string): Promise<string> {
    const salt = randomBytes(SALT_BYTES);
    const tag = await this.#tagOf(password, salt, SETTINGS);
    const { memory, passes, parallelism } = SETTINGS;
    return `$argon2id$v=19$m=${memory},t=${passes},p=${parallelism}$${unpaddedBase64(salt)}$${unpaddedBase64(tag)}`;
  }

  async verify(hash: string, password: string): Promise<boolean> {
    const parts = STORED_HASH.exec(hash);
    if (parts === null) {
      // A user that does not exist costs a hash too, so that the time of a response does not tell who exists.
      await this.hash(password);
      return false;
    }
    const [, memory, passes, parallelism, salt, tag] = parts;
    const expected = Buffer.from(tag!, 'base64');
    const found = await this.#tagOf(password, Buffer.from(salt!, 'base64'), {
      memory: Number(memory),
      passes: Number(passes),
      parallelism: Number(parallelism),
      tagLength: expected.length,
    });
    return timingSafeEqual(found, expected);
  }

  #tagOf(message: string, nonce: Buffer, settings: typeof SETTINGS): Promise<Uint8Array> {
    // In Node.js 26.0, `argon2` computes each hash on the calling thread before it uses the thread pool.
    const compute = process.versions.node.startsWith('26.0.') ? argon2InWorker : promisify(argon2);
    return this.#hashing.run<Uint8Array>(() => compute('argon2id', { message, nonce, ...settings }));
  }
}

async function argon2InWorker(...workerData: ['argon2id', Argon2Parameters]): Promise<Uint8Array> {
  const code = `const { parentPort, workerData } = require('node:worker_threads');
    parentPort.postMessage(require('node:crypto').argon2Sync(...workerData));`;
  const [tag] = await once(new Worker(code, { eval: true, workerData, execArgv: [] }), 'message');
  return tag as Uint8Array;
}

function unpaddedBase64(bytes: Uint8Array): string {
  return bytes.toBase64({ omitPadding: true });
}
