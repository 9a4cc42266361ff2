import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { isInstalled, root } from './child.ts';
import { Unavailable } from './row.ts';

/**
 * Returns the path of a program or library of bench/load/, and compiles it if it is older than its source.
 * Throws Unavailable where there is no C compiler.
 */
export function compiled(
  name: 'cairn-load' | 'replay' | 'routed-load' | 'slow-clock',
  kind: 'program' | 'library' = 'program',
): string {
  const source = path.join(root, `bench/load/${name}.c`);
  const program = path.join(root, '.build/bench', name);
  if (fs.existsSync(program) && fs.statSync(program).mtimeMs >= fs.statSync(source).mtimeMs) return program;
  if (process.platform !== 'linux') throw new Unavailable('the load generator uses epoll, which only Linux has');
  if (!isInstalled('cc')) throw new Unavailable('the load generator needs a C compiler (cc), found none');
  fs.mkdirSync(path.dirname(program), { recursive: true });
  const flags = kind === 'library' ? ['-shared', '-fPIC', '-ldl'] : [];
  const { status, stderr } = spawnSync('cc', ['-O2', '-o', program, source, ...flags], { encoding: 'utf8' });
  if (status !== 0) throw new Error(`cc could not compile ${source}:\n${stderr}`);
  return program;
}
