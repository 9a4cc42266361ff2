// Removes all that a Compose project has made, once its standard input ends. It is a process of its
// own and outlives the test's, so it also cleans up after a test that was interrupted or killed.
//   node remove-project.ts docker cairn-test-1234
import { spawnSync } from 'node:child_process';

const [engine = '', project = ''] = process.argv.slice(2);
const label = `label=com.docker.compose.project=${project}`;

process.stdin.resume().once('end', () => {
  removeAll('container', ['ls', '--all'], ['rm', '--force', '--volumes']);
  removeAll('network', ['ls'], ['rm']);
  removeAll('volume', ['ls'], ['rm']);
  run('image', 'rm', project);
});

function removeAll(kind: string, list: readonly string[], remove: readonly string[]): void {
  const found = run(kind, ...list, '--quiet', '--filter', label).split('\n');
  for (const id of found) if (id !== '') run(kind, ...remove, id);
}

function run(...args: readonly string[]): string {
  return spawnSync(engine, args, { encoding: 'utf8' }).stdout;
}
