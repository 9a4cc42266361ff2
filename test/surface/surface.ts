/**
 * The public surface of Cairn: all that a program can depend on by its name, one fact on each line. The lines come
 * from the built code and from a running node. public-surface.txt lists them, so that a commit shows each change.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { statusOf } from '../../src/server/api/problem.ts';
import type { ErrorCode } from '../../src/base/errors.ts';
import { EXIT_CODES } from '../../src/cli/exit-code.ts';
import { buildProgram } from '../../src/cli/program.ts';
import { OPTIONS } from '../../src/server/config/options.ts';
import { environmentName } from '../../src/server/config/option-names.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { commandLines } from './command-lines.ts';
import { entryPoints, exportLines, unionMembers, withDeclarations } from './declarations.ts';
import { httpLines, type OpenApi } from './http-lines.ts';
import { protobufLines } from './protobuf-lines.ts';
import { describeNode } from './running-node.ts';

const root = projectRoot();

export const SURFACE_FILE = 'test/surface/public-surface.txt';

/** Has each line once, sorted by UTF-16 code units, which no locale changes. */
export async function builtSurface(): Promise<string[]> {
  const lines = new Set([
    ...(await ofCommand()),
    ...Object.values(OPTIONS).flatMap(({ flag }) => [`config ${flag}`, `variable ${environmentName(flag)}`]),
    ...Object.entries(EXIT_CODES).map(([meaning, code]) => `exit ${code} ${meaning}`),
    ...(await ofRunningNode()),
    ...ofDeclarations(),
    ...protobufLines(readFileSync(join(root, 'proto/client.proto'), 'utf8')),
  ]);
  return [...lines].toSorted();
}

async function ofCommand(): Promise<string[]> {
  const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough(), environment: {} };
  // A program loads only the commands that its command line names.
  const { commands } = await buildProgram([], terminal);
  const names = commands.map((command) => command.name());
  return [...commandLines(await buildProgram(names, terminal))];
}

async function ofRunningNode(): Promise<string[]> {
  const { metrics, openApi } = await describeNode();
  const metricLines = metrics.flatMap(({ name, type, labels }) => [
    `metric ${name} ${type}`,
    ...labels.map((label) => `metric ${name} label ${label}`),
  ]);
  return [...metricLines, ...httpLines(openApi as OpenApi)];
}

function ofDeclarations(): string[] {
  const entries = entryPoints(root);
  const errors = join(root, 'dist/src/base/errors.d.ts');
  return withDeclarations(root, [...entries.values(), errors], (project) => [
    ...exportLines(project, entries),
    ...unionMembers(project, errors, 'ErrorCode').map((code) => `error ${code} ${statusOf(code as ErrorCode)}`),
  ]);
}
