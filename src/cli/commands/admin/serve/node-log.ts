import type { Logger } from 'pino';
import type { LogLevel } from '../../../../server/config/options.ts';
import { neverBlock, openLineOutput, type LineOutput } from '../../../../platform/process/line-output.ts';
import { harmless } from '../../../terminal/terminal-guard.ts';

const JSON_STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/g;

export interface NodeLog {
  readonly logger: Logger;
  readonly output: LineOutput;
}

/**
 * The log of a node on standard output: JSON, or text on a terminal. Writing to it never holds up
 * the node.
 */
export async function openNodeLog(level: LogLevel): Promise<NodeLog> {
  const { pino } = await import('pino');
  const format = process.stdout.isTTY ? await textFormat() : (line: string): string => line;
  const output = openLineOutput(process.stdout, (lostLines) => {
    logger.warn({ lostLines }, 'log lines were dropped: standard output did not accept them fast enough');
  });
  // Node.js writes its warnings there.
  neverBlock(process.stderr);
  const options = { level, base: null, timestamp: pino.stdTimeFunctions.isoTime };
  const logger = pino(options, { write: (line) => output.write(format(line)) });
  return { logger, output };
}

async function textFormat(): Promise<(line: string) => string> {
  const { default: pretty } = await import('pino-pretty');
  const format = pretty.prettyFactory({ colorize: !process.env['NO_COLOR'], singleLine: true });
  // Log lines can contain text from clients. Control characters are escaped before the colours are added.
  const clean = (text: string): string => JSON.stringify(harmless(JSON.parse(text) as string));
  return (line) => format(line.replaceAll(JSON_STRING, clean));
}
