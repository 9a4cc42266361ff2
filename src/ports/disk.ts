/**
 * The files of a node. `Disk` never blocks and serves the main thread. `SyncDisk` does the same but
 * blocks; it serves start-up, the log's thread and the pool's workers.
 *
 * A crash keeps the bytes that were written before a completed `sync` of the file (or written to a
 * `dsync` file), and the names that were made before a completed `syncDirectory` of their
 * directory. It may lose everything else. `read` and `write` may be short, as pread and pwrite may;
 * `ports/file-io.ts` has the loops. Paths are absolute or relative to the process, with `/` between
 * parts.
 */
export type OpenMode =
  /** Existing file, read only. */
  | 'read'
  /** Existing file, read and write. */
  | 'write'
  /** Existing file, read and write; each completed write is durable (O_DSYNC, and a sync on macOS). */
  | 'dsync'
  /** New file, read and write; EEXIST when the name is taken. */
  | 'create';

export interface SyncDisk {
  open(path: string, mode: OpenMode): SyncFile;
  /** Replaces `to` atomically when it exists. */
  rename(from: string, to: string): void;
  remove(path: string): void;
  /** Names in the directory, sorted by bytes, without `.` and `..`. */
  list(directory: string): string[];
  /** Makes the directory. Its parent must exist; no error when the directory is there already. */
  makeDirectory(directory: string): void;
  /** Makes the directory's new, renamed and removed names durable. */
  syncDirectory(directory: string): void;
  exists(path: string): boolean;
  /** Whether the file has another hard link, for example in an operator's copy of the data directory. */
  hasOtherNames(path: string): boolean;
  /** Bytes that an ordinary user may still write to the file system that holds `path`. */
  freeBytes(path: string): number;
}

export interface SyncFile extends Disposable {
  readonly path: string;
  /**
   * Reads at most `target.length` bytes at `offset`; returns the count, 0 only at the end of the
   * file.
   */
  read(target: Uint8Array, offset: number): number;
  /**
   * Writes at most `source.length` bytes at `offset`; returns the count, at least 1 for a non-empty
   * source.
   */
  write(source: Uint8Array, offset: number): number;
  /** Makes the file's written bytes and size durable. */
  sync(): void;
  size(): number;
  truncate(sizeBytes: number): void;
  close(): void;
}

export interface Disk {
  /** The same files, blocking. Only for start-up on the main thread. */
  readonly blocking: SyncDisk;
  open(path: string, mode: OpenMode): Promise<DiskFile>;
  rename(from: string, to: string): Promise<void>;
  /**
   * With `pause`, the disk may free the space of a large file in steps, and awaits `pause` between the steps. Nobody may
   * read such a file any more, not even through a descriptor that is still open.
   */
  remove(path: string, pause?: () => Promise<void>): Promise<void>;
  list(directory: string): Promise<string[]>;
  makeDirectory(directory: string): Promise<void>;
  syncDirectory(directory: string): Promise<void>;
  exists(path: string): Promise<boolean>;
  hasOtherNames(path: string): Promise<boolean>;
  freeBytes(path: string): Promise<number>;
}

export interface DiskFile extends AsyncDisposable {
  readonly path: string;
  read(target: Uint8Array, offset: number): Promise<number>;
  write(source: Uint8Array, offset: number): Promise<number>;
  sync(): Promise<void>;
  size(): Promise<number>;
  /** False if `path` leads to another file or to none, because somebody has deleted, replaced or moved this file. */
  isInPlace(): Promise<boolean>;
  truncate(sizeBytes: number): Promise<void>;
  close(): Promise<void>;
}

/**
 * Closes a file at the end of `using`, which is only for files that are read. A failure loses nothing then, and is
 * ignored: `using` would wrap it and an earlier error in a `SuppressedError`, which no caller knows as a `DiskError`.
 */
export function disposeSyncFile(this: SyncFile): void {
  try {
    this.close();
  } catch {}
}

/** Does the same as `disposeSyncFile` for `await using`. */
export function disposeDiskFile(this: DiskFile): Promise<void> {
  return this.close().catch(() => undefined);
}

/** The codes that callers tell apart. Any other system code is passed on unchanged. */
export type DiskErrorCode = 'ENOENT' | 'EEXIST' | 'EIO' | 'ENOSPC' | 'EMFILE' | 'EACCES' | (string & {});

const EXPLANATIONS: Readonly<Record<string, string>> = {
  EMFILE: ' (this process has reached its limit of open files and connections; raise it with ulimit -n)',
  ENFILE: ' (the system has reached its limit of open files; raise fs.file-max)',
};

/** A failed file call. `code` is the system's; EIO and EMFILE never mean "not found". */
export class DiskError extends Error {
  override readonly name = 'DiskError';
  readonly code: DiskErrorCode;
  readonly path: string;

  constructor(code: DiskErrorCode, operation: string, path: string, cause?: unknown) {
    super(`${operation} ${path}: ${code}${EXPLANATIONS[code] ?? ''}`, cause === undefined ? undefined : { cause });
    this.code = code;
    this.path = path;
  }
}

export function isOutOfSpace(error: unknown): error is DiskError & { readonly code: 'ENOSPC' } {
  return error instanceof DiskError && error.code === 'ENOSPC';
}
