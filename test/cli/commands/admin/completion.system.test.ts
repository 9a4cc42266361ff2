import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { CAIRN } from '../../built-command.ts';
import { runCli } from '../../run-cli.ts';

/** A home with the context `prod`, the file `value.json` and a `cairn` for the PATH. */
async function homeOf(t: TestContext): Promise<string> {
  const HOME = temporaryDirectory(t);
  await runCli(['context', 'set', 'prod', '--url', 'http://127.0.0.1:1'], '', { HOME });
  writeFileSync(path.join(HOME, 'value.json'), '1');
  mkdirSync(path.join(HOME, 'bin'));
  writeFileSync(path.join(HOME, 'bin/cairn'), `#!/bin/sh\nexec '${process.execPath}' '${CAIRN}' "$@"\n`, {
    mode: 0o755,
  });
  return HOME;
}

test('commands, flags, choices, files and contexts are completed from the commands themselves', async (t) => {
  const HOME = await homeOf(t);
  for (const [line, expected] of Object.entries({
    cl: 'words cluster',
    'cluster ': 'words status accept-copies leader-zone split upgrade help',
    'cluster status --pa': 'words --partitions',
    'get a -o ': 'words json table raw',
    'get "a b" --output=t': 'words table',
    'get ': 'words',
    'get --tls-ca ': 'files',
    'get -- --': 'words',
    'batch --timeout-ms 5 ': 'files',
    'schema set user: ': 'files',
    'serve --data-dir ': 'folders',
    'completion ': 'words bash zsh fish',
    'completion bash --l': 'words',
    'context use ': 'words prod',
    'user list --context p': 'words prod',
    '--context ': 'words prod',
    '--context backup cou': 'words count',
  })) {
    const { out } = await runCli(['completion', 'bash', `--line=cairn ${line}`], '', { HOME });
    assert.equal(out.replaceAll(/\t.*/g, '').trim().replaceAll('\n', ' '), expected, line);
  }
  assert.equal((await runCli(['completion', 'csh'])).code, 2);
});

/** Each prints what its shell makes of the lines in its arguments. */
const DRIVERS = {
  bash: `source <(cairn completion bash)
    compopt() { [[ $2 == default ]] && compgen -f -- v; }
    for COMP_LINE in "$@"; do COMP_POINT=\${#COMP_LINE}; _cairn; echo "\${COMPREPLY[@]}"; done`,
  // Zsh completes only in its line editor, which needs a terminal.
  zsh: `zmodload zsh/zpty
    zpty shell zsh -f -i
    zpty -w shell 'autoload compinit; compinit -u -D; source <(cairn completion zsh); bindkey -e; echo "REA"DY'
    zpty -r shell output '*READY*'
    for line in "$@"; do
      zpty -w shell "$line"$'\\t\\C-a''print -r -- >>lines '$'\\C-e''; echo "DO"NE'
      zpty -r shell output '*DONE*'
    done
    zpty -d shell
    cat lines`,
  fish: `cairn completion fish | source
    for line in $argv; complete -C $line | cut -f 1; end`,
};

for (const [shell, driver] of Object.entries(DRIVERS)) {
  const probe = spawnSync(shell, ['-c', shell === 'bash' ? 'type compopt' : 'true']);
  const skip = probe.status === 0 ? false : `${shell} is not installed, or too old`;
  test(`${shell} completes with the script`, { skip }, async (t) => {
    const HOME = await homeOf(t);
    const lines = ['cairn cluster st', 'cairn get --context=p', 'cairn put a --file v'];
    const env = { HOME, PATH: `${HOME}/bin:${process.env['PATH']}`, TERM: 'dumb' };
    const words = ['-c', driver, ...(shell === 'fish' ? [] : [shell]), ...lines];
    const { stdout } = await promisify(execFile)(shell, words, { cwd: HOME, env, timeout: 120_000 });
    assert.deepEqual(stdout.match(/[\w.]+$/gm), ['status', 'prod', 'value.json']);
  });
}
