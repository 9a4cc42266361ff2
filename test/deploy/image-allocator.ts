import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../bench/runner/child.ts';

/** The environment variables with which a file of the repository selects and configures the allocator. */
export function allocatorVariables(file = 'Dockerfile'): Record<string, string> {
  const settings = readFileSync(join(root, file), 'utf8').matchAll(/\b(LD_PRELOAD|MALLOC_\w+)=([\w.:,]+)/g);
  return Object.fromEntries(Array.from(settings, ([, name, value]) => [name!, value!]));
}
