// A plugin logs with pino, which copes with cycles, BigInts and format strings. Its lines go to the
// node, which has one thread and one log for all its work. So a token bucket limits their rate, and
// a line that is dropped is not even formatted.

import { parseJsonText } from '../../base/parse-json.ts';
import { pino, stdSerializers, type Logger } from 'pino';
import type { LogMessage } from '../../base/plugin-messages.ts';
import type { Clock } from '../../ports/clock.ts';

export const MAX_BURST_LINES = 1000;
export const MAX_LINES_PER_SECOND = 100;
const MAX_LINE_LENGTH = 16 << 10;
const REPORT_DELAY_MS = 1000;
/** The node writes these fields itself. A plugin's field of such a name gets `_` in front. */
const OWN_FIELDS: ReadonlySet<string> = new Set(['level', 'time', 'plugin']);

export interface LogChannel {
  send(message: LogMessage): void;
  /** The node has not read what was sent. */
  isBehind(): boolean;
}

export function pluginLog(level: string, channel: LogChannel, clock: Clock): Logger {
  const limit = new LineLimit(channel, clock);
  return pino(
    {
      level,
      base: null,
      timestamp: false,
      formatters: { log: plainFields },
      // `plainFields` has serialized every error, also the one that pino calls `err`.
      serializers: { err: (error: unknown) => error },
      hooks: {
        logMethod(parameters, method) {
          if (limit.admits()) method.apply(this, parameters);
        },
      },
    },
    { write: (line) => channel.send(messageOf(line)) },
  );
}

class LineLimit {
  readonly #channel: LogChannel;
  readonly #clock: Clock;
  #allowed = MAX_BURST_LINES;
  #filledMs: number;
  #dropped = 0;

  constructor(channel: LogChannel, clock: Clock) {
    this.#channel = channel;
    this.#clock = clock;
    this.#filledMs = clock.monotonicMs();
  }

  admits(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const gained = ((nowMs - this.#filledMs) * MAX_LINES_PER_SECOND) / 1000;
    this.#allowed = Math.min(MAX_BURST_LINES, this.#allowed + gained);
    this.#filledMs = nowMs;
    if (this.#allowed >= 1 && !this.#channel.isBehind()) {
      this.#allowed--;
      return true;
    }
    if (this.#dropped++ === 0) this.#clock.setTimer(REPORT_DELAY_MS, () => this.#report());
    return false;
  }

  #report(): void {
    const fields = { dropped: this.#dropped, maxLinesPerSecond: MAX_LINES_PER_SECOND };
    this.#dropped = 0;
    this.#channel.send({ type: 'log', level: 'warn', fields, message: 'the plugin logs too much; lines were dropped' });
  }
}

/** JSON has neither the message nor the stack of an error. */
function plainFields(fields: Record<string, unknown>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      OWN_FIELDS.has(name) ? `_${name}` : name,
      value instanceof Error ? stdSerializers.err(value) : value,
    ]),
  );
}

function messageOf(line: string): LogMessage {
  const { level, msg = '', ...fields } = parseJsonText(line) as Record<string, unknown>;
  const message = typeof msg === 'string' ? msg : JSON.stringify(msg);
  const head = { type: 'log', level: levelOf(Number(level)) } as const;
  if (line.length <= MAX_LINE_LENGTH) return { ...head, fields, message };
  const half = MAX_LINE_LENGTH / 2;
  const truncated = JSON.stringify(fields).slice(0, half);
  return { ...head, fields: { truncated, length: line.length }, message: message.slice(0, half) };
}

/** The node has no `trace` and no `fatal` for plugins. */
function levelOf(number: number): LogMessage['level'] {
  if (number >= 50) return 'error';
  if (number >= 40) return 'warn';
  return number >= 30 ? 'info' : 'debug';
}
