/**
 * Where a backup is kept: a folder, or a bucket of an S3-compatible store. Calls reject with `disk_full`, or with
 * `unavailable` for all else that an operator or time can mend, such as a missing mount or wrong credentials.
 */
export interface BackupTarget {
  /** For people: without credentials. */
  readonly address: string;
  /** The URL of the store that has the bucket. A folder has none. */
  readonly endpoint?: string;
  /** The files whose names begin with this, in the order of their names. */
  list(prefix: string): Promise<readonly BackupFile[]>;
  /** Null if there is no such file. */
  read(name: string): Promise<Uint8Array | null>;
  /** Others see the whole file or none. It is on disk when this resolves. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  /** As `write`, but false if there is a file with this name. Of two that try at once, one gets true. */
  create(name: string, bytes: Uint8Array): Promise<boolean>;
  /** Has no effect without the file. */
  remove(name: string): Promise<void>;
}

export interface BackupFile {
  /** With slashes, such as `base/0255019799048213/000001.ndjson.gz`. */
  readonly name: string;
  readonly bytes: number;
}

/** Compresses beside the main thread. */
export interface Compressor {
  gzip(bytes: Uint8Array): Promise<Uint8Array>;
  /** Rejects with `corruption` if the bytes are damaged or cut off. */
  gunzip(bytes: Uint8Array): Promise<Uint8Array>;
}
