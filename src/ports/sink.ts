// A sink is where a feed delivers: a webhook, a subject of NATS JetStream, or files. Users of the
// API name sinks, so a node treats them with more suspicion than a backup target. It reaches only
// those that `--feed-allow` names, follows no redirect, and repeats no text of their answers.
import { CairnError } from '../base/errors.ts';
import type { BackupTarget, Compressor, TargetSettings } from './backup-target.ts';

/** An attempt that the receiver has not confirmed within this time has failed. */
export const SINK_TIMEOUT_MS = 15_000;
export const LARGE_BATCH_REMEDY =
  'or lower maxBytes of the feed. One revision is never split: `cairn feed skip` discards such a batch';

export interface WebhookSpec {
  readonly type: 'webhook';
  /** The URL may have credentials and a query. Both are secrets. */
  readonly url: string;
  /** `whsec_` and the key in base64. */
  readonly secret: string;
  /** The previous secret. Requests are also signed with it until `untilMs`, by the wall clock. */
  readonly previous?: { readonly secret: string; readonly untilMs: number };
  /** Further headers of each request. The names are in lower case, and the values are secrets. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface NatsSpec {
  readonly type: 'nats';
  readonly url: string;
  readonly subject: string;
  readonly token?: string;
}

export interface FilesSpec extends Omit<TargetSettings, 'hasBasicProfile'> {
  readonly type: 'files';
  /** `s3://bucket/prefix`, `/folder` or `file:///folder`. */
  readonly address: string;
}

/** A sink as a feed stores it. It has secrets, so it belongs in no answer, log or backup. */
export type SinkSpec = WebhookSpec | NatsSpec | FilesSpec;

export interface Sinks {
  /** The entries of this node's `--feed-allow`. */
  readonly allowed: readonly string[];
  readonly compressor: Pick<Compressor, 'gzip'>;
  /**
   * Rejects with `feed_refused` if this node may not deliver there. It connects to nothing. For a new
   * feed it may make the folder of `--feed-allow`.
   */
  check(spec: SinkSpec, isNew?: boolean): Promise<void>;
  /** Never throws: a sink that is not allowed fails each attempt. The first attempt connects. */
  open(spec: WebhookSpec | NatsSpec): MessageSink;
  /** Like `open`, for a folder or a prefix in a bucket. */
  openFolder(spec: FilesSpec): FileSink;
}

export interface MessageSink {
  /**
   * Makes one attempt of at most `SINK_TIMEOUT_MS`, and resolves when the receiver has confirmed.
   * Rejects with a `SinkError`. The next call must wait for that, and may reuse the memory of
   * `body`. The id of the message is a hash of `body`, so a retry must have the same bytes.
   */
  send(body: Uint8Array): Promise<void>;
  /**
   * Announces a body that will be sent soon, and does not change until then. So the sink can work on
   * it while another attempt is under way.
   */
  prepare?(body: Uint8Array): void;
  /** The attempt under way rejects, and so do later ones. */
  close(): void;
}

/** Each call has a time limit, and rejects with a `SinkError`. Only `create` makes a missing folder. */
export interface FileSink extends Pick<BackupTarget, 'address' | 'read' | 'write' | 'create'> {
  /** The calls under way reject, and so do later ones. */
  close(): void;
}

/** An attempt has failed. The message has no secret, and no text of the sink's answer. */
export class SinkError extends CairnError {
  override readonly name: string = 'SinkError';
  /** The receiver has asked for this pause before the next attempt. */
  readonly retryAfterMs: number | null;
  /** No retry can help, so the feed pauses. A webhook says this with the status 410. */
  readonly isGone: boolean;

  constructor(message: string, { retryAfterMs = null, isGone = false }: SinkAdvice = {}) {
    super('unavailable', message);
    this.retryAfterMs = retryAfterMs;
    this.isGone = isGone;
  }
}

type SinkAdvice = Partial<Pick<SinkError, 'retryAfterMs' | 'isGone'>>;
