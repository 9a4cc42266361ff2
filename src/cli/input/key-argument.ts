import { Option, type Command } from 'commander';
import { fromBase64 } from '../../encoding/codec/base64.ts';
import {
  addConnectionOptions,
  addOutputOption,
  type ConnectionOptions,
  type OutputOptions,
} from '../connect/connection-options.ts';
import { UsageError } from '../exit-code.ts';
import type { OutputFormat } from '../terminal/output.ts';
import { ttlOrNever } from './numbers.ts';

/** The options of every command for one key. */
export type KeyOptions = ConnectionOptions & { readonly keyBase64?: true };
export type PrintedKeyOptions = KeyOptions & OutputOptions;

export function addKeyOptions(command: Command): Command {
  return addConnectionOptions(
    command.option(
      '--key-base64',
      'treat the key argument as base64, the form in which `cairn range` prints binary keys',
    ),
  );
}

/** `format`: how the command prints data by default. */
export function addPrintedKeyOptions(command: Command, format?: OutputFormat): void {
  addOutputOption(addKeyOptions(command), format);
}

export function keyArgument(text: string, { keyBase64 }: KeyOptions): Buffer {
  const key = keyBase64 === true ? fromBase64(text) : Buffer.from(text, 'utf8');
  if (key === null) throw new UsageError(`expected a key in base64, found ${JSON.stringify(text)}`);
  return key;
}

/** The option of the commands that can also remove an expiry. */
export function ttlOption(): Option {
  const description = 'the key expires after this time: 90 (seconds), 10m, 30d; 0: never';
  return new Option('--ttl <duration>', description).argParser(ttlOrNever);
}
