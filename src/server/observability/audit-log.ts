// An audit log has to name each request, and no request may wait for a disk to write that. So lines
// are buffered in memory and appended in batches. When the disk is full or slow, the buffer takes
// up to 16 MiB. Further lines are dropped and counted, and the node goes on serving.

import type { Logger } from '../../base/logger.ts';
import { ThrottledWarnings } from '../../replication/peers/throttled-warnings.ts';
import type { AppendFile } from '../../ports/append-file.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';

/** A line has names of keys, but never values, passwords or tokens. */
export type AuditedFields = Readonly<Record<string, unknown>> & {
  /** Null for an anonymous request. */
  readonly user: string | null;
  readonly address: string;
  readonly requestId: string;
  readonly what: string;
};

export interface AuditLogOptions {
  readonly nodeId: string;
  readonly file: AppendFile;
  readonly clock: Clock;
  readonly logger: Logger;
}

const WRITE_AFTER_MS = 100;
const WRITE_AT_LENGTH = 64 << 10;
/** The limit for buffered lines. Lines beyond the limit are dropped. */
const MAX_LENGTH = 16 << 20;
const RETRY_MS = 1000;
const CLOSE_MS = 2000;
const LINE_END = 0x0a;

export class AuditLog {
  /** Lines that were not written, as the disk was full or too slow. */
  lostLines = 0;
  readonly #options: AuditLogOptions;
  readonly #warnings: ThrottledWarnings;
  #waiting = '';
  #isTimed = false;
  #writing: Promise<void> | null = null;
  #wantsReopen = false;
  #isClosing = false;
  #endPause: () => void = () => undefined;

  constructor(options: AuditLogOptions) {
    this.#options = options;
    this.#warnings = new ThrottledWarnings(options.logger, options.clock);
  }

  /** False if the line is lost. */
  record(fields: AuditedFields): boolean {
    const { nodeId, clock } = this.#options;
    if (this.#waiting.length >= MAX_LENGTH) {
      this.#lost(1);
      return false;
    }
    const time = new Date(clock.wallMs()).toISOString();
    this.#waiting += `${JSON.stringify({ time, node: nodeId, ...fields })}\n`;
    if (this.#waiting.length >= WRITE_AT_LENGTH) this.#write();
    else if (!this.#isTimed) {
      this.#isTimed = true;
      clock.setTimer(WRITE_AFTER_MS, () => {
        this.#isTimed = false;
        this.#write();
      });
    }
    return true;
  }

  /** Continues in a new file, after log rotation has renamed the old one. */
  reopen(): void {
    this.#wantsReopen = true;
    this.#endPause();
    this.#write();
  }

  /** Flushes the buffered lines, waiting at most CLOSE_MS for the disk. */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.#endPause();
    this.#write();
    const { file, clock } = this.#options;
    const isWritten = await succeedsWithin(clock, this.#writing ?? Promise.resolve(), CLOSE_MS);
    // If a write hangs, closing the file would hang too.
    if (isWritten) await file.close();
  }

  #write(): void {
    if (this.#waiting !== '' || this.#wantsReopen) this.#writing ??= this.#writeAll();
  }

  async #writeAll(): Promise<void> {
    while (this.#waiting !== '' || this.#wantsReopen) {
      const batch = Buffer.from(this.#waiting);
      this.#waiting = '';
      await this.#writeBatch(batch);
    }
    this.#writing = null;
  }

  async #writeBatch(batch: Buffer): Promise<void> {
    const { file } = this.#options;
    let written = 0;
    while (written < batch.length || this.#wantsReopen) {
      try {
        if (this.#wantsReopen) {
          this.#wantsReopen = false;
          // A line that was cut begins again in the new file.
          if (await this.#isReopened()) written = batch.subarray(0, written).lastIndexOf(LINE_END) + 1;
        }
        if (written < batch.length) written += await file.write(batch.subarray(written));
      } catch (error) {
        this.#warnings.warn('write', { err: error }, 'the audit log can not be written; trying again');
        if (this.#isClosing) {
          this.#lost(batch.subarray(written).reduce((lines, byte) => lines + Number(byte === LINE_END), 0));
          return;
        }
        await this.#pause();
      }
    }
  }

  async #isReopened(): Promise<boolean> {
    try {
      await this.#options.file.reopen();
      return true;
    } catch (error) {
      this.#options.logger.error({ err: error }, 'the audit log cannot be reopened; writing continues in the old file');
      return false;
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.setTimer(RETRY_MS, resolve);
      this.#endPause = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  #lost(lines: number): void {
    this.lostLines += lines;
    const text = 'lines of the audit log are lost: the disk is full or too slow';
    this.#warnings.warn('lost', { lostLines: this.lostLines }, text);
  }
}
