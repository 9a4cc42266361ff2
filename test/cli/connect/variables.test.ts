import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCli } from '../run-cli.js';

/** Nobody listens there, so a command that runs says so and ends with exit code 6. */
const NOBODY = '127.0.0.1:1';
const COMMANDS = [
  ['get', 'a', '--endpoints', NOBODY],
  ['batch', '--endpoints', NOBODY],
  ['cluster', 'status', '--management', NOBODY],
  ['node', 'list', '--management', NOBODY],
  ['bench', '--endpoints', NOBODY],
];

test('a variable that is nearly an option, also of another command, gets a hint, and the command runs', async () => {
  for (const [written, meant] of [
    ['CAIRN_ENDPOINT', 'CAIRN_ENDPOINTS'],
    ['CAIRN_MANAGMENT', 'CAIRN_MANAGEMENT'],
    ['CAIRN_HTP_PORT', 'CAIRN_HTTP_PORT'],
  ] as const) {
    const { code, err } = await runCli(COMMANDS[0]!, '', { [written]: '127.0.0.1:2' });
    assert.equal(code, 6, err);
    assert.ok(
      err.startsWith(`warning: unknown variables are ignored: ${written}\n  ${written}: did you mean ${meant}?\n`),
      err,
    );
  }
});

test('a variable that is like no option is named in a warning, and the command runs', async () => {
  for (const commandLine of COMMANDS) {
    const { code, err } = await runCli(commandLine, '', { CAIRN_FLAVOUR: 'a', CAIRN_HOME: '/opt' });
    assert.equal(code, 6, err);
    assert.match(err, /^warning: unknown variables are ignored: CAIRN_FLAVOUR, CAIRN_HOME\n/);
  }
});

test('variables of nodes, tools and Kubernetes are nothing to say a word about', async () => {
  const environment = {
    CAIRN_HTTP_PORT: '8180',
    CAIRN_URL: 'anything, as --endpoints goes before it',
    CAIRN_CONTEXT: 'prod',
    CAIRN_TEST_SEEDS: '5',
    CAIRN_PORT: 'tcp://10.0.0.1:8080',
    CAIRN_SERVICE_HOST: '10.0.0.1',
  };
  const { err } = await runCli(COMMANDS[0]!, '', environment);
  assert.doesNotMatch(err, /CAIRN_/);
});
