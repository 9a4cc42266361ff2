import type { SyncDisk } from '../../../../src/ports/disk.ts';
import type { PageMessage, PageThreads } from '../../../../src/storage/engine/pages/page-protocol.ts';
import { PageReader } from '../../../../src/storage/engine/pages/page-reader.ts';

/** Page readers in this thread. Each handles clones of its messages in microtasks. */
export class InlinePageThreads implements PageThreads {
  readonly maxThreads = 2;
  readonly start: PageThreads['start'];
  started = 0;
  pages = 0;
  declined = 0;
  /** How long each read of a block seems to take. */
  readMs = 0;
  /** No message is handled before it resolves. A rejection kills the thread. */
  hold: Promise<void> = Promise.resolve();
  readonly openPaths: string[] = [];

  constructor(disk: SyncDisk) {
    let nowMs = 0;
    this.start = (listener) => {
      this.started++;
      const reader = new PageReader(
        this.#tracked(disk),
        () => (nowMs += this.readMs),
        (page) => {
          if (page === null) this.declined++;
          else this.pages++;
          listener.onReply(page);
        },
      );
      let last = Promise.resolve();
      let hasEnded = false;
      const end = (error: Error | null): void => {
        if (hasEnded) return;
        hasEnded = true;
        reader.close();
        listener.onEnd(error);
      };
      const handle = async (message: PageMessage): Promise<void> => {
        await this.hold.catch(end);
        if (!hasEnded) reader.handle(structuredClone(message));
      };
      return {
        send: (message) => void (last = last.then(() => handle(message))),
        stop: () => last.then(() => end(null)),
      };
    };
  }

  #tracked(disk: SyncDisk): Pick<SyncDisk, 'open'> {
    return {
      open: (path, mode) => {
        const file = disk.open(path, mode);
        const close = file.close.bind(file);
        this.openPaths.push(path);
        file.close = () => {
          this.openPaths.splice(this.openPaths.indexOf(path), 1);
          close();
        };
        return file;
      },
    };
  }
}
