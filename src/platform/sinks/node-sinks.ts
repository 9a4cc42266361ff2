// The files of feeds are written by the backup's targets. This file adds what a sink needs beyond
// a target: the allow list at each call, errors without the store's text, and an end at `close`.
import { errorOrThrow, CairnError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import {
  SinkError,
  type FileSink,
  type FilesSpec,
  type MessageSink,
  type NatsSpec,
  type Sinks,
  type SinkSpec,
  type WebhookSpec,
  SINK_TIMEOUT_MS,
} from '../../ports/sink.ts';
import { type Environment, AwsProfile } from '../backup/aws-profile.ts';
import { GzipCompressor } from '../backup/compressor.ts';
import { AllowList, notAllowed, type AllowedAddress } from './allow-list.ts';
import { NatsSink } from './nats-sink.ts';
import { WebhookSink } from './webhook-sink.ts';
import { FolderCalls, folderError } from '../backup/folder-calls.ts';
import { FolderTarget } from '../backup/folder-target.ts';
import { bucketUrl, locate } from '../backup/s3-address.ts';
import { AwsCredentials } from '../backup/s3-credentials.ts';
import { S3Target, type S3TargetOptions } from '../backup/s3-target.ts';
import { NodeRandom } from '../node-random.ts';
import { AllowedFolder } from './allowed-folder.ts';

export interface NodeSinksOptions {
  /** The entries of `--feed-allow`. */
  readonly allow: readonly string[];
  readonly dataDir: string;
  readonly clock: Clock;
  /** Supplies the S3 settings that a sink omits. The default is `process.env`. */
  readonly environment?: Environment;
}

/** The feed has its own retries. The second attempt is for renewed credentials and stale connections. */
const S3_LIMITS = { attempts: 2, answerMs: SINK_TIMEOUT_MS, maxAnswerBytes: 64 << 10 };

/** The real sinks, as far as this node's `--feed-allow` names them. */
export class NodeSinks implements Sinks {
  readonly allowed: readonly string[];
  readonly compressor = new GzipCompressor();
  readonly #allowList: AllowList;
  readonly #options: Required<NodeSinksOptions>;
  /**
   * A call on a mount that hangs keeps one of libuv's four threads. So all feeds below one entry of
   * `--feed-allow` make one call at a time.
   */
  readonly #calls = new Map<string, FolderCalls>();

  constructor({ allow, dataDir, clock, environment = process.env }: NodeSinksOptions) {
    this.allowed = allow;
    this.#allowList = new AllowList(allow);
    this.#options = { allow, dataDir, clock, environment };
  }

  async check(spec: SinkSpec, isNew = false): Promise<void> {
    if (spec.type === 'files') await this.#checkFiles(spec, isNew);
    else this.#require(spec);
  }

  /** The list is fixed for the process, and a sink has one address. So this check holds for all its connections. */
  open(spec: WebhookSpec | NatsSpec): MessageSink {
    try {
      this.#require(spec);
    } catch (error) {
      const { message } = errorOrThrow(error);
      return { send: () => Promise.reject(new SinkError(message)), close() {} };
    }
    const { clock } = this.#options;
    return spec.type === 'webhook' ? new WebhookSink(spec, clock) : new NatsSink(spec, clock);
  }

  openFolder(spec: FilesSpec): FileSink {
    return new TargetSink(spec.address, (signal) => this.#openTarget(spec, signal));
  }

  #require({ type, url }: WebhookSpec | NatsSpec): void {
    this.#allowList.require(url, type === 'webhook' ? 'http' : 'nats');
  }

  /** Rejects with `feed_refused`. */
  async #checkFiles(spec: FilesSpec, isNew: boolean): Promise<void> {
    try {
      const allowed = this.#allowList.require(spec.address, 's3', 'folder');
      if (allowed.address.kind === 's3') return void this.#locate(spec, allowed);
      const folder = new AllowedFolder(allowed, this.#options.dataDir);
      if (isNew) await this.#callsIn(folder.top).run(() => folder.makeTop());
      await this.#callsIn(folder.top).run(() => folder.realPath());
    } catch (error) {
      throw new CairnError('feed_refused', problemOf(folderError(spec.address, error)));
    }
  }

  #openTarget(spec: FilesSpec, signal: AbortSignal): Target {
    const { dataDir, clock, environment } = this.#options;
    const allowed = this.#allowList.require(spec.address, 's3', 'folder');
    if (allowed.address.kind === 's3') {
      return new S3Target({
        ...this.#locate(spec, allowed),
        encryption: spec,
        credentials: new AwsCredentials(spec, environment, clock),
        clock,
        random: new NodeRandom(),
        untrusted: { ...S3_LIMITS, signal },
      });
    }
    const folder = new AllowedFolder(allowed, dataDir);
    const calls = this.#callsIn(folder.top);
    const realPath = (): Promise<string> =>
      signal.aborted ? Promise.reject(stopped(spec.address)) : folder.realPath();
    const target = new FolderTarget(folder.address, clock, { calls, realPath });
    return {
      read: (name) => target.read(name),
      write: (name, bytes) => target.write(name, bytes),
      async create(name, bytes) {
        await calls
          .run(() => folder.make())
          .catch((error: unknown) => Promise.reject(folderError(folder.address, error)));
        return await target.create(name, bytes);
      },
    };
  }

  /** The store that the node's own environment names is the operator's choice, and needs no entry. */
  #locate(
    spec: FilesSpec,
    { address }: AllowedAddress,
  ): Pick<S3TargetOptions, 'bucket' | 'prefix' | 'endpoint' | 'region' | 'addressing'> {
    const { environment } = this.#options;
    if (address.segments.includes(''))
      throw notAllowed(spec.address, 'its prefix has an empty part between two slashes');
    const bucket = address.origin.slice('s3://'.length);
    const location = locate(spec, new AwsProfile(environment));
    // With virtual addressing, the bucket is part of the host that the node connects to.
    const url = [bucketUrl(bucket, location), ...address.segments.map((part) => encodeURIComponent(part))].join('/');
    if (spec.endpoint !== undefined) this.#allowList.require(url, 'http');
    return { bucket, prefix: address.segments.join('/'), ...location };
  }

  #callsIn(top: string): FolderCalls {
    return this.#calls.getOrInsertComputed(top, () => new FolderCalls(top, this.#options.clock, 1));
  }
}

type Target = Pick<FileSink, 'read' | 'write' | 'create'>;

/** Tries to open the target on each call until that succeeds, because the operator may correct `~/.aws` meanwhile. */
class TargetSink implements FileSink {
  readonly address: string;
  readonly #open: (signal: AbortSignal) => Target;
  readonly #controller = new AbortController();
  #target: Target | null = null;

  constructor(address: string, open: (signal: AbortSignal) => Target) {
    this.address = address;
    this.#open = open;
  }

  read(name: string): Promise<Uint8Array | null> {
    return this.#call((target) => target.read(name));
  }

  write(name: string, bytes: Uint8Array): Promise<void> {
    return this.#call((target) => target.write(name, bytes));
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    return this.#call((target) => target.create(name, bytes));
  }

  close(): void {
    this.#controller.abort();
  }

  /** A file system call cannot be aborted, so its result is ignored after `close`. */
  async #call<T>(call: (target: Target) => Promise<T>): Promise<T> {
    const { signal } = this.#controller;
    if (signal.aborted) throw stopped(this.address);
    let onAbort!: () => void;
    try {
      return await new Promise<T>((resolve, reject) => {
        signal.addEventListener('abort', (onAbort = () => reject(stopped(this.address))));
        call((this.#target ??= this.#open(signal))).then(resolve, reject);
      });
    } catch (error) {
      if (error instanceof CairnError) throw new SinkError(problemOf(error));
      // Neither a user's setting nor a store's response may crash the node. The original message could quote either.
      throw new SinkError(
        `${this.address}: a request to the store failed with a ${(error as Error).name}; ` +
          "check the sink's endpoint and credentials",
      );
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }
}

function stopped(address: string): SinkError {
  return new SinkError(`${address}: the feed was stopped`);
}

function problemOf({ message }: CairnError): string {
  return message.replace(/^backup target: /, 'sink: ');
}
