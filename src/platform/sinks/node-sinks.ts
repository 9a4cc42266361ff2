import { errorOrThrow } from '../../base/errors.js';
import type { Clock } from '../../ports/clock.js';
import {
  SinkError,
  type FileSink,
  type FilesSpec,
  type MessageSink,
  type NatsSpec,
  type Sinks,
  type SinkSpec,
  type WebhookSpec,
} from '../../ports/sink.js';
import type { Environment } from '../backup/aws-profile.js';
import { GzipCompressor } from '../backup/compressor.js';
import { AllowList } from './allow-list.js';
import { FileSinks } from './file-sinks.js';
import { NatsSink } from './nats-sink.js';
import { WebhookSink } from './webhook-sink.js';

export interface NodeSinksOptions {
  /** The entries of `--feed-allow`. */
  readonly allow: readonly string[];
  readonly dataDir: string;
  readonly clock: Clock;
  /** Supplies the S3 settings that a sink omits. The default is `process.env`. */
  readonly environment?: Environment;
}

/** The real sinks, as far as this node's `--feed-allow` names them. */
export class NodeSinks implements Sinks {
  readonly allowed: readonly string[];
  readonly compressor = new GzipCompressor();
  readonly #allowList: AllowList;
  readonly #clock: Clock;
  readonly #files: FileSinks;

  constructor({ allow, dataDir, clock, environment = process.env }: NodeSinksOptions) {
    this.allowed = allow;
    this.#allowList = new AllowList(allow);
    this.#clock = clock;
    this.#files = new FileSinks({ allowList: this.#allowList, dataDir, clock, environment });
  }

  async check(spec: SinkSpec, isNew = false): Promise<void> {
    if (spec.type === 'files') await this.#files.check(spec, isNew);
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
    return spec.type === 'webhook' ? new WebhookSink(spec, this.#clock) : new NatsSink(spec, this.#clock);
  }

  openFolder(spec: FilesSpec): FileSink {
    return this.#files.open(spec);
  }

  #require({ type, url }: WebhookSpec | NatsSpec): void {
    this.#allowList.require(url, type === 'webhook' ? 'http' : 'nats');
  }
}
