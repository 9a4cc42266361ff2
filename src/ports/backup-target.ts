import type { SseSettings } from '../base/s3-encryption.ts';

/** The folder within a target to which backups and feeds write their files of changes. */
export const CHANGES_FOLDER = 'changes/';

/**
 * A backup target is a folder, or a bucket of an S3-compatible store. Calls reject with
 * `disk_full`, or with `unavailable` for all else that an operator or time can repair, such as a
 * missing mount or wrong credentials.
 */
export interface BackupTarget {
  /** Names the target in messages, without credentials. */
  readonly address: string;
  /** The URL of the store that has the bucket. A folder has none. */
  readonly endpoint?: string;
  /** The files whose names begin with this, in the order of their names. */
  list(prefix: string): Promise<readonly BackupFile[]>;
  /** Null if there is no such file. */
  read(name: string): Promise<Uint8Array | null>;
  /** Others see the whole file or none. It is on disk when this resolves. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  /** Writes a new file, or resolves with false if the name exists. Of two concurrent calls, only one succeeds. */
  create(name: string, bytes: Uint8Array): Promise<boolean>;
  /** Has no effect without the file. */
  remove(name: string): Promise<void>;
  /** A store that can keep deleted files has this view. It lists those files too, and `remove` erases only those. */
  withDeleted?(): Prunable;
}

export type Prunable = Pick<BackupTarget, 'list' | 'remove'>;

/** How to reach an S3-compatible store. What is missing comes from the environment. */
export interface TargetSettings extends SseSettings {
  /** Such as `https://minio.example:9000`. Without it the bucket is Amazon's. */
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /** `path` or `virtual`: whether the path or the host name of a request names the bucket. */
  readonly addressing?: string | undefined;
  readonly accessKeyId?: string | undefined;
  readonly secretAccessKey?: string | undefined;
  readonly sessionToken?: string | undefined;
  /**
   * Only the profile's keys, `region` and the `endpoint_url` in `~/.aws/config` are used. This is not stored: it
   * follows from the `version` of the backup plan.
   */
  readonly hasBasicProfile?: boolean | undefined;
}

export interface BackupFile {
  /** The name has slashes, such as `base/0255019799048213/000001.ndjson.gz`. */
  readonly name: string;
  readonly bytes: number;
}

/** Compresses beside the main thread. */
export interface Compressor {
  gzip(bytes: Uint8Array): Promise<Uint8Array>;
  /** Rejects with `corruption` if the bytes are damaged or cut off. */
  gunzip(bytes: Uint8Array): Promise<Uint8Array>;
}
