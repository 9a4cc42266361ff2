// A plugin may block its thread for 10 seconds, but the lock of a trigger expires after 5, so that
// another node soon takes over from a dead one. So a second thread acquires and renews the locks
// (rule busy-triggers-keep-their-lock). An endless loop still loses its locks, because the node
// kills the whole process. Each call of `lock` has its own message channel between the threads.

import { on } from 'node:events';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { AuthError } from '../src/client/errors.ts';
import type { LockOptions } from '../src/client/options.ts';
import type { HeldLock } from '../src/client/results.ts';
import type { TriggerLocks } from '../src/plugins/runtime/triggers/trigger.ts';

export interface LockJob {
  readonly name: string;
  readonly options: Omit<LockOptions, 'signal' | 'onWait'>;
  /** The lock thread sends events here. Any message to that thread ends the wait, or releases the lock. */
  readonly port: MessagePort;
}

type LockEvent =
  | { readonly type: 'waiting'; readonly holder: string | null }
  | { readonly type: 'granted'; readonly key: string; readonly token: number }
  | { readonly type: 'lost'; readonly message: string }
  | { readonly type: 'failed'; readonly message: string; readonly authCode: AuthError['code'] | null }
  | { readonly type: 'released' };

/** The side of the plugin's main thread. */
export class ThreadLocks implements TriggerLocks {
  readonly #submit: (job: LockJob) => void;

  /** `submit` passes a job to `holdLock` in the lock thread. */
  constructor(submit: (job: LockJob) => void) {
    this.#submit = submit;
  }

  async lock(name: string, given: LockOptions, work: (lock: HeldLock) => Promise<void>): Promise<void> {
    const { signal, onWait, ...options } = given;
    signal?.throwIfAborted();
    const { port1: port, port2 } = new MessageChannel();
    const held = new AbortController();
    let working: Promise<void> | undefined;
    const release = (): void => port.postMessage('release');
    const onAbort = (): void => {
      held.abort(signal!.reason);
      // Work that has begun keeps the lock until it ends.
      if (working === undefined) release();
    };
    signal?.addEventListener('abort', onAbort);
    try {
      this.#submit({ name, options, port: port2 });
      for await (const [event] of on(port, 'message') as AsyncIterable<[LockEvent]>) {
        switch (event.type) {
          case 'waiting':
            onWait?.(event.holder);
            break;
          case 'granted':
            working = work({ key: event.key, token: event.token, signal: held.signal });
            working.then(release, release);
            break;
          case 'lost':
            held.abort(new Error(event.message));
            break;
          case 'failed':
            if (event.authCode !== null) throw new AuthError(event.authCode, event.message, 'refused');
            throw new Error(event.message);
          case 'released':
            return await working;
        }
      }
    } finally {
      signal?.removeEventListener('abort', onAbort);
      port.close();
    }
  }
}

/** The side of the lock thread. Never rejects. */
export async function holdLock(cairn: TriggerLocks, { name, options, port }: LockJob): Promise<void> {
  const send = (event: LockEvent): void => port.postMessage(event);
  const wanted = new AbortController();
  const released = new Promise((resolve) => port.once('message', resolve)).then(() => wanted.abort());
  const onWait = (holder: string | null): void => send({ type: 'waiting', holder });
  try {
    await cairn.lock(name, { ...options, onWait, signal: wanted.signal }, ({ key, token, signal }) => {
      send({ type: 'granted', key, token });
      signal.addEventListener('abort', () => send({ type: 'lost', message: (signal.reason as Error).message }));
      return released;
    });
    send({ type: 'released' });
  } catch (error) {
    const authCode = error instanceof AuthError ? error.code : null;
    send({ type: 'failed', message: (error as Error).message, authCode });
  }
}
