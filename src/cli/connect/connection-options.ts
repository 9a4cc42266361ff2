import { Option, type Command } from 'commander';
import { connectionOption } from './fetch-node.ts';
import { addClientTlsOptions, type ClientTlsOptions } from './client-tls.ts';
import { OUTPUT_FORMATS, type OutputFormat } from '../terminal/output.ts';
import { milliseconds } from '../input/numbers.ts';
import { addAccessOptions, type AccessOptions } from './token-option.ts';

export interface ConnectionOptions extends AccessOptions, ClientTlsOptions {
  readonly endpoints: string;
  readonly timeoutMs: number;
}

export interface OutputOptions {
  readonly output: OutputFormat;
}

export function addConnectionOptions(command: Command): Command {
  return addAccessOptions(command, addClientTlsOptions)
    .addOption(
      connectionOption('--endpoints <list>', 'client ports of one or more nodes, as host:port,host:port')
        .env('CAIRN_ENDPOINTS')
        .default('127.0.0.1:9090'),
    )
    .addOption(timeoutOption());
}

export function httpOption(description = 'HTTP port of any node, as host:port'): Option {
  return connectionOption('--http <address>', description).env('CAIRN_HTTP').default('127.0.0.1:8080');
}

export function managementOption(description = 'management port of any node, as host:port'): Option {
  return connectionOption('--management <address>', description).env('CAIRN_MANAGEMENT').default('127.0.0.1:8081');
}

export function dataDirOption(description: string): Option {
  return new Option('--data-dir <path>', description).env('CAIRN_DATA_DIR').default('./data');
}

/**
 * The default is longer than a node's --request-timeout (10 s), so that the node can tell the
 * outcome.
 */
export function timeoutOption(defaultMs = 15_000): Option {
  return connectionOption('--timeout-ms <duration>', 'how long to wait for an answer: 500 (ms), 30s, 2m')
    .default(defaultMs)
    .argParser(milliseconds);
}

export function addOutputOption(command: Command, format: OutputFormat = 'json'): Command {
  return command.addOption(
    new Option('-o, --output <format>', 'output format').choices(OUTPUT_FORMATS).default(format),
  );
}
