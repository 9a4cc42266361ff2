/**
 * The public surface of Cairn: all that a program can depend on by its name. Each line is one fact that a
 * later release must keep, so a compatible change only ever adds lines. They come from the built code
 * and from a running node. public-surface.txt has the lines of all releases.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { mock } from 'node:test';
import { Durations } from '../../src/observability/durations.js';
import { Metrics } from '../../src/observability/metrics.js';
import { statusOf } from '../../src/api/problem.js';
import type { ErrorCode } from '../../src/base/errors.js';
import { EXIT_CODES } from '../../src/cli/exit-code.js';
import { buildProgram } from '../../src/cli/program.js';
import { OPTIONS } from '../../src/config/options.js';
import { environmentName } from '../../src/config/option-names.js';
import { startInProcess } from '../integration/node-in-process.js';
import { projectRoot } from '../tidy/source-tree.js';
import { commandLines } from './command-lines.js';
import { entryPoints, exportLines, unionMembers, withDeclarations } from './declarations.js';
import { httpLines, type OpenApi } from './http-lines.js';
import { metricLines } from './metric-lines.js';
import { protobufLines } from './protobuf-lines.js';

const root = projectRoot();

export const SURFACE_FILE = 'test/surface/public-surface.txt';

export function listedSurface(): string[] {
  return readFileSync(join(root, SURFACE_FILE), 'utf8').match(/[^\r\n]+/g) ?? [];
}

/** Each line once, by UTF-16 code units, which no locale changes. */
export function sorted(lines: Iterable<string>): string[] {
  return [...new Set(lines)].toSorted();
}

/** The lines of `these` that `those` lack. */
export function without(these: readonly string[], those: readonly string[]): string[] {
  const known = new Set(those);
  return these.filter((line) => !known.has(line));
}

export async function builtSurface(): Promise<string[]> {
  return sorted([
    ...(await ofCommand()),
    ...Object.values(OPTIONS).flatMap(({ flag }) => [`config ${flag}`, `variable ${environmentName(flag)}`]),
    ...Object.entries(EXIT_CODES).map(([meaning, code]) => `exit ${code} ${meaning}`),
    ...(await ofRunningNode()),
    ...ofDeclarations(),
    ...protobufLines(readFileSync(join(root, 'proto/client.proto'), 'utf8')),
  ]);
}

async function ofCommand(): Promise<string[]> {
  const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough(), environment: {} };
  // A program loads only the commands that its command line names.
  const { commands } = await buildProgram([], terminal);
  const names = commands.map((command) => command.name());
  return [...commandLines(await buildProgram(names, terminal))];
}

async function ofRunningNode(): Promise<string[]> {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-surface-'));
  // The text of a scrape has no labels for a metric without samples, so the spy finds the registry behind it.
  const scrape = mock.method(Metrics.prototype, 'text');
  // A histogram has no samples until it has observed something, which depends on timing.
  const observed = new Durations();
  observed.observe(1);
  const samples = mock.method(Durations.prototype, 'samples', observed.samples.bind(observed));
  try {
    const node = await startInProcess(directory, ['--partitions', '1']);
    try {
      const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${node.managementPort}${path}`);
      await (await get('/metrics')).text();
      const { registry } = scrape.mock.calls[0]!.this as Metrics;
      const description = (await (await get('/openapi.json')).json()) as OpenApi;
      return [...(await metricLines(registry)), ...httpLines(description)];
    } finally {
      await node.stop();
    }
  } finally {
    scrape.mock.restore();
    samples.mock.restore();
    rmSync(directory, { recursive: true, force: true });
  }
}

function ofDeclarations(): string[] {
  const entries = entryPoints(root);
  const errors = join(root, 'dist/src/base/errors.d.ts');
  return withDeclarations(root, [...entries.values(), errors], (project) => [
    ...exportLines(project, entries),
    ...unionMembers(project, errors, 'ErrorCode').map((code) => `error ${code} ${statusOf(code as ErrorCode)}`),
  ]);
}
