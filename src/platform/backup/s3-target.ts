import { randomUUID } from 'node:crypto';
import { CairnError } from '../../base/errors.ts';
import type { SseSettings } from '../../base/s3-encryption.ts';
import type { BackupFile, BackupTarget } from '../../ports/backup-target.ts';
import { checkFileName, checkPrefix, isFileName } from './file-name.ts';
import { endpointOf } from './s3-address.ts';
import { parseListing, type S3Answer, encryptionAdvice, errorCode, NOT_IMPLEMENTED } from './s3-answer.ts';
import { S3Client, type S3ClientOptions } from './s3-client.ts';
import { S3Versions } from './s3-versions.ts';

/** Tells a writer whether an object is its own. */
const WRITER = 'x-amz-meta-cairn-writer';
const SSE = 'x-amz-server-side-encryption';

export interface S3TargetOptions extends Omit<S3ClientOptions, 'address'> {
  /** The prefix of the keys in the bucket, without a slash at either end. It may be empty. */
  readonly prefix: string;
  readonly encryption?: SseSettings;
}

/**
 * A prefix in a bucket of any S3-compatible store. Needs no multipart uploads, as files are small.
 */
export class S3Target implements BackupTarget {
  readonly address: string;
  readonly endpoint: string;
  readonly #client: S3Client;
  /** All keys begin with this. It is empty or ends with a slash. */
  readonly #folder: string;
  readonly #encryption: SseSettings;

  constructor(options: S3TargetOptions) {
    const { bucket, prefix } = options;
    this.address = prefix === '' ? `s3://${bucket}` : `s3://${bucket}/${prefix}`;
    this.endpoint = endpointOf(options);
    this.#client = new S3Client({ ...options, address: this.address });
    this.#folder = prefix === '' ? '' : `${prefix}/`;
    this.#encryption = options.encryption ?? {};
  }

  withDeleted(): S3Versions {
    return new S3Versions(this.#client, this.#folder);
  }

  async list(prefix: string): Promise<readonly BackupFile[]> {
    checkPrefix(prefix);
    const files: BackupFile[] = [];
    let token: string | null = null;
    do {
      const more: Record<string, string> = token === null ? {} : { 'continuation-token': token };
      const query = { 'list-type': '2', prefix: this.#folder + prefix, ...more };
      const answer = await this.#client.send({ method: 'GET', key: '', query });
      if (answer.status !== 200) throw this.#client.error(answer);
      const listing = parseListing(Buffer.from(answer.body).toString());
      if (listing === null) {
        const type = answer.headers['content-type'] ?? 'no type';
        const text =
          `${this.address}: the server's response (${type}) is not an S3 object listing; ` + 'is the endpoint right?';
        throw new CairnError('unavailable', text);
      }
      for (const { key, bytes } of listing.objects) {
        const name = key.slice(this.#folder.length);
        if (isFileName(name)) files.push({ name, bytes });
      }
      token = listing.continuationToken;
    } while (token !== null);
    return files.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  async read(name: string): Promise<Uint8Array | null> {
    return (await this.#get(name))?.body ?? null;
  }

  async #get(name: string): Promise<S3Answer | null> {
    checkFileName(name);
    const answer = await this.#client.send({ method: 'GET', key: this.#folder + name });
    if (answer.status === 200) return answer;
    // A proxy may answer 404 by itself.
    if (answer.status === 404 && errorCode(answer) === 'NoSuchKey') return null;
    throw this.#client.error(answer);
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    checkFileName(name);
    const answer = await this.#put(name, bytes);
    if (answer.status !== 200) throw this.#writeError(answer);
  }

  /** Only a PUT names the encryption: S3 decrypts by itself, and rejects a GET with these headers. */
  async #put(name: string, body: Uint8Array, given: Readonly<Record<string, string>> = {}): Promise<S3Answer> {
    const { sse, sseKmsKeyId } = this.#encryption;
    const headers = { ...given };
    if (sse !== undefined) headers[SSE] = sse;
    if (sseKmsKeyId !== undefined) headers[`${SSE}-aws-kms-key-id`] = sseKmsKeyId;
    const answer = await this.#client.send({ method: 'PUT', key: this.#folder + name, headers, body });
    if (sse === undefined || answer.status !== 200 || SSE in answer.headers) return answer;
    const problem = 'the S3 store ignores the request for server-side encryption';
    throw new CairnError('unavailable', `${this.address}: ${problem}; use another store, or leave --s3-sse out`);
  }

  #writeError(answer: S3Answer): CairnError {
    const error = this.#client.error(answer);
    error.message += encryptionAdvice(answer, this.#encryption);
    return error;
  }

  async create(name: string, bytes: Uint8Array): Promise<boolean> {
    // Some stores ignore or reject `If-None-Match`. This read at least detects a file that already exists.
    if ((await this.#get(name)) !== null) return false;
    const writer = randomUUID();
    const headers = { 'if-none-match': '*', [WRITER]: writer };
    const answer = await this.#put(name, bytes, headers);
    if (answer.status === 200) return true;
    if (answer.status === NOT_IMPLEMENTED || errorCode(answer) === 'NotImplemented') {
      await this.write(name, bytes);
      return true;
    }
    if (answer.status !== 412) throw this.#writeError(answer);
    // The answer to an earlier attempt may have been lost, so the file may be ours.
    return (await this.#get(name))?.headers[WRITER] === writer;
  }

  async remove(name: string): Promise<void> {
    checkFileName(name);
    const answer = await this.#client.send({ method: 'DELETE', key: this.#folder + name });
    const isAbsent = answer.status === 404 && ['NoSuchKey', ''].includes(errorCode(answer));
    if (answer.status !== 204 && answer.status !== 200 && !isAbsent) throw this.#client.error(answer);
  }
}
