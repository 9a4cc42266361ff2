import type { Clock } from '../../src/ports/clock.ts';
import type { SyncDisk } from '../../src/ports/disk.ts';
import type { PageMessage, PageThreads } from '../../src/storage/engine/pages/page-protocol.ts';
import { PageReader } from '../../src/storage/engine/pages/page-reader.ts';

const MESSAGE_MS = 0.1;

/** The threads of page readers, simulated by timers. Each runs the real reader, one message for each timer. */
export function simPageThreads(disk: SyncDisk, clock: Clock, readDelayMs: () => number = () => 0): PageThreads {
  const start: PageThreads['start'] = (listener) => {
    const queue: PageMessage[] = [];
    const reader = new PageReader(
      disk,
      () => 0,
      (page) => listener.onReply(page),
    );
    const schedule = (): void => {
      clock.setTimer(MESSAGE_MS + (queue[0]!.kind === 'read' ? readDelayMs() : 0), () => {
        const message = queue.shift();
        if (queue.length > 0) schedule();
        if (message !== undefined) reader.handle(message);
      });
    };
    return {
      send: (message) => {
        if (queue.push(message) === 1) schedule();
      },
      stop: async () => {
        for (const message of queue.splice(0)) reader.handle(message);
        reader.close();
        listener.onEnd(null);
      },
    };
  };
  return { start, maxThreads: 2 };
}
