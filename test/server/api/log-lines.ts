import type { LogFields, Logger } from '../../../src/base/logger.ts';

export interface LogLine extends LogFields {
  readonly level: keyof Logger;
  readonly message: string;
}

/** A logger that keeps what it is told. */
export class LogLines implements Logger {
  readonly all: LogLine[] = [];
  readonly debug = this.#take('debug');
  readonly info = this.#take('info');
  readonly warn = this.#take('warn');
  readonly error = this.#take('error');

  /** The fields of the lines with this message. */
  of(message: string): LogFields[] {
    return this.all
      .filter((line) => line.message === message)
      .map((line) => {
        const { level: _, message: __, ...fields } = line;
        return fields;
      });
  }

  #take(level: keyof Logger): Logger['info'] {
    return (fields, message) => void this.all.push({ ...fields, level, message });
  }
}
