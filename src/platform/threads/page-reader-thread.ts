import type { MessageThread, ThreadListener } from '../../ports/message-thread.ts';
import type { Page, PageMessage } from '../../storage/engine/pages/page-protocol.ts';
import { readThreadCode } from './thread-code.ts';

const createThread = readThreadCode('page-reader');

/** Starts workers/page-reader.ts. The thread keeps the process alive until it is stopped. */
export function startPageReaderThread(listener: ThreadListener<Page | null>): MessageThread<PageMessage> {
  const worker = createThread();
  worker.on('message', (page: Page | null) => listener.onReply(page));
  let failure: Error | null = null;
  worker.on('error', (error: Error) => (failure = error));
  const exited = new Promise<void>((resolve) => {
    worker.on('exit', () => {
      listener.onEnd(failure);
      resolve();
    });
  });
  return {
    send: (message) => worker.postMessage(message),
    stop: () => {
      // `terminate` can crash the process while the thread is loading its modules.
      worker.postMessage(null);
      return exited;
    },
  };
}
