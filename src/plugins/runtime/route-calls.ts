import type { Logger } from '../../base/logger.ts';
import type { AnswerMessage, CallMessage, PluginProblem } from '../../base/plugin-messages.ts';
import { AuthError, ClientError, LockHeldError, LockLostError } from '../../client/errors.ts';
import { hasMoreContainers, MAX_CONTAINERS_PER_HEAP_MB } from '../../encoding/json/container-limit.ts';
import { answerJson } from './answer-json.ts';
import { Call, CallRequest } from './call.ts';
import type { CallerClients } from './caller-clients.ts';
import { RouteError } from './route-error.ts';
import { PluginRouter } from './router.ts';

const MAX_ANSWER_BYTES = 16 << 20;

const FAILED: PluginProblem = {
  status: 500,
  code: 'plugin_failed',
  message: 'the plugin has failed; the log of the node has the details',
};
const CANCELLED: PluginProblem = { status: 504, code: 'deadline_exceeded', message: 'the call was cancelled' };

/** Runs the handler of each call once, and sends exactly one answer, whatever the handler does. */
export class RouteCalls {
  readonly router = new PluginRouter();
  readonly #clients: CallerClients;
  readonly #log: Logger;
  readonly #send: (answer: AnswerMessage) => void;
  readonly #memoryMb: number;
  readonly #underWay = new Map<number, Call>();
  #onIdle: (() => void) | null = null;

  constructor(clients: CallerClients, log: Logger, send: (answer: AnswerMessage) => void, memoryMb: number) {
    this.#clients = clients;
    this.#log = log;
    this.#send = send;
    this.#memoryMb = memoryMb;
  }

  /** Never rejects. */
  async run(message: CallMessage): Promise<void> {
    const { id } = message;
    const call = new Call(message.token, this.#clients);
    this.#underWay.set(id, call);
    let routeName = '';
    let answer: AnswerMessage;
    try {
      const { route, params } = this.router.find(message.method, message.path);
      const { name, handler } = route;
      routeName = name;
      if (typeof message.body === 'string') checkContainers(message.body, this.#memoryMb);
      const json = answerJson(await handler(new CallRequest(call, message, params)), 'the result');
      answer = isTooLarge(json) ? { type: 'answer', id, problem: tooLarge(json) } : { type: 'answer', id, json };
    } catch (error) {
      answer = { type: 'answer', id, problem: this.#problemOf(error, call, routeName) };
    }
    call.end();
    this.#underWay.delete(id);
    this.#send(answer);
    if (this.#underWay.size === 0) this.#onIdle?.();
  }

  cancel(id: number): void {
    this.#underWay.get(id)?.cancel();
  }

  /** Resolves when no call is under way. */
  async idle(): Promise<void> {
    if (this.#underWay.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  #problemOf(error: unknown, call: Call, route: string): PluginProblem {
    if (call.isCancellation(error)) return CANCELLED;
    try {
      const problem = expectedProblem(error, call);
      if (problem !== null && isWellFormed(problem)) {
        const json = JSON.stringify(problem);
        return isTooLarge(json) ? tooLarge(json) : problem;
      }
      this.#log.error({ route, error }, "a plugin's route handler has thrown an error");
    } catch (second) {
      // A plugin can throw anything, also an object whose getters throw.
      this.#log.error(
        { route, error: second },
        "a plugin's route handler has thrown an error that can't be encoded for the response",
      );
    }
    return FAILED;
  }
}

function checkContainers(body: string, memoryMb: number): void {
  const limit = memoryMb * MAX_CONTAINERS_PER_HEAP_MB;
  if (!hasMoreContainers(body, limit)) return;
  const problem = `the body has more than ${limit} objects and arrays`;
  throw new RouteError(413, 'too_large', `${problem}; send less at once, or raise memory-mb of the plugin`);
}

/** Returns null for an error whose text is not meant for the caller. */
function expectedProblem(error: unknown, call: Call): PluginProblem | null {
  if (error instanceof RouteError) {
    return { status: error.status, code: error.code, message: error.message, extra: error.extra };
  }
  if (!(error instanceof ClientError) || isAboutPluginToken(error, call)) return null;
  const { code, message, outcome } = error;
  const extra = outcome === 'unknown' ? { ...error.extra, outcome } : error.extra;
  // Locks are made by the client, so the node has no status for their codes.
  const isAboutLock = error instanceof LockHeldError || error instanceof LockLostError;
  return { ...(isAboutLock && { status: 409 }), code, message, extra };
}

/** A plugin can make or change an error as it likes, and the node builds an HTTP answer of these members. */
function isWellFormed({ status = 400, code, message }: { [Name in keyof PluginProblem]: unknown }): boolean {
  const isStatus = typeof status === 'number' && Number.isInteger(status) && status >= 400 && status <= 499;
  return isStatus && typeof code === 'string' && typeof message === 'string';
}

/**
 * A 401 tells callers to get a new token, which does not help when that of `plugin.cairn` is wrong.
 * An error with a cause is about the token's file.
 */
function isAboutPluginToken(error: ClientError, call: Call): boolean {
  const isUnauthenticated = error instanceof AuthError && error.code === 'unauthenticated';
  return isUnauthenticated && (!call.hasClient || error.cause !== undefined);
}

/** A UTF-16 code unit takes at most 3 bytes, so short text needs no count. */
function isTooLarge(json: string): boolean {
  return json.length * 3 > MAX_ANSWER_BYTES && Buffer.byteLength(json) > MAX_ANSWER_BYTES;
}

function tooLarge(json: string): PluginProblem {
  const sizes =
    `the plugin's response is too large: expected at most ${MAX_ANSWER_BYTES} bytes, ` +
    `found ${Buffer.byteLength(json)}`;
  return { status: 413, code: 'too_large', message: `${sizes}; the route has run, and its writes are not undone` };
}
