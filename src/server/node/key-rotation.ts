/**
 * Turning encryption on, changing the key and turning it off are one operation: the node starts with
 * another first key, and writes all new files under it. Old files would stay for ever where nobody
 * writes. So the engine rewrites its old tables (engine/tree/key-rewrite.ts), and the log releases its
 * old segments after a flush (groups/log-release.ts).
 *
 * This file watches both, and takes the old keys off the list in identity.json when their last file is
 * gone for good (rule no-plain-byte-stays). It stores no progress. Each file names its key, so a start
 * finds what is left, also after a crash or with yet another first key.
 */
import { keyIdText, PLAIN, type KeyId } from '../../base/key-id.ts';
import type { Logger } from '../../base/logger.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { every } from '../../replication/cluster/jobs.ts';
import type { NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import type { DirectoryKeys } from '../../encoding/codec/keyring.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { isTransient } from '../../storage/engine/retry.ts';
import type { LogRelease } from '../../replication/groups/log-release.ts';
import type { Log } from '../../storage/log/log.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { isOutOfSpace, type Disk } from '../../ports/disk.ts';
import type { EncryptionStatus } from '../../base/encryption-status.ts';
import { STORAGE_DIRECTORIES } from './claim-identity.ts';
import { keepOnlyKey, keysInUse } from './keys-in-use.ts';

export const ROTATION_INTERVAL_MS = 1000;

export interface KeyRotationOptions {
  readonly identity: NodeIdentity;
  readonly keys?: DirectoryKeys | undefined;
  readonly engine: Pick<Engine, 'keyRewrite'>;
  readonly log: Pick<Log, 'oldKeyBytes'>;
  readonly logRelease: Pick<LogRelease, 'retireOldKeys'>;
  readonly dataDir: string;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The time between two attempts to go on, after the work had to wait. */
  readonly intervalMs: number;
  readonly onFatal: (error: Error) => void;
}

export class KeyRotation {
  readonly #options: KeyRotationOptions;
  readonly #writingId: KeyId;
  /** The other keys that identity.json lists. */
  #oldIds: readonly KeyId[];
  /** Null when there is nothing to do, and after `close`. */
  #timer: Timer | null = null;
  #running: Promise<void> | null = null;

  constructor(options: KeyRotationOptions) {
    const { dataDir, identity, keys, clock, intervalMs, logRelease, logger, onFatal } = options;
    this.#options = options;
    this.#writingId = keys?.writingId ?? PLAIN;
    this.#oldIds = keysInUse(dataDir, identity).filter((id) => id !== this.#writingId);
    if (this.status().bytesLeft === 0) return;
    logger.info(
      { ...this.status() },
      'the encryption key has changed, or encryption was turned on or off: rewriting the data files in the background',
    );
    this.#timer = every(clock, intervalMs, () => {
      // This runs independently of the round, which may rewrite tables for hours.
      logRelease.retireOldKeys().catch(onFatal);
      this.#running ??= this.#round()
        .catch(onFatal)
        .finally(() => (this.#running = null));
    });
  }

  status(): EncryptionStatus {
    return {
      key: keyIdText(this.#writingId),
      neededKeys: namesOfKeys([this.#writingId, ...this.#oldIds]),
      // Until `#finish` has synced the directories, a crash can bring back files under old keys.
      bytesLeft: Math.max(this.#oldKeyBytes, this.#oldIds.length > 0 ? 1 : 0),
    };
  }

  /** Begins no more work. The work that has begun ends when the engine closes, and then this resolves. */
  async close(): Promise<void> {
    this.#stop();
    await this.#running;
  }

  get #oldKeyBytes(): number {
    const { engine, log } = this.#options;
    return engine.keyRewrite.bytesLeft + (bugPlanted('rotation-ignores-log') ? 0 : log.oldKeyBytes);
  }

  async #round(): Promise<void> {
    try {
      await this.#options.engine.keyRewrite.run();
      if (this.#timer !== null && this.#oldKeyBytes === 0) await this.#finish();
    } catch (error) {
      if (!isOutOfSpace(error) && !isTransient(error)) throw error;
    }
  }

  async #finish(): Promise<void> {
    const { disk, dataDir, logger } = this.#options;
    // The syncs also cover files that an earlier process removed before it was killed.
    const directories = [dataDir, ...STORAGE_DIRECTORIES.map((name) => `${dataDir}/${name}`)];
    if (!bugPlanted('rotation-removals-unsynced')) for (const path of directories) await disk.syncDirectory(path);
    keepOnlyKey(disk.blocking, dataDir, this.#writingId);
    const fields = { key: keyIdText(this.#writingId), formerKeys: namesOfKeys(this.#oldIds) };
    this.#oldIds = [];
    this.#stop();
    logger.info(fields, 'the change of encryption has finished: all data files are rewritten');
  }

  #stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }
}

function namesOfKeys(ids: readonly KeyId[]): string[] {
  return ids.filter((id) => id !== PLAIN).map(keyIdText);
}
