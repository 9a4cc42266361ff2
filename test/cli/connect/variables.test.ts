import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCli } from '../run-cli.ts';

/** Nobody listens there, so a command that runs says so and ends with exit code 6. */
const NOBODY = '127.0.0.1:1';
const ELSEWHERE = { CAIRN_URL: `http://${NOBODY}` };
const COMMANDS = [
  ['get', 'a', '--endpoints', NOBODY],
  ['batch', '--endpoints', NOBODY],
  ['cluster', 'status', '--management', NOBODY],
  ['node', 'list', '--management', NOBODY],
  ['bench', '--endpoints', NOBODY],
];

test('a variable that is nearly an option, also of another command, gets a hint, and a command with flags runs', async () => {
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

test('a near miss of a variable that chooses the cluster stops the command, and its value is not shown', async () => {
  for (const [written, meant] of [
    ['CAIRN_ENDPOINT', 'CAIRN_ENDPOINTS'],
    ['CAIRN_MANAGMENT', 'CAIRN_MANAGEMENT'],
    ['CAIRN_HTP', 'CAIRN_HTTP'],
    ['CAIRN_URI', 'CAIRN_URL'],
    ['CAIRN_URLS', 'CAIRN_URL'],
    ['CAIRN_CONTXT', 'CAIRN_CONTEXT'],
  ] as const) {
    const { code, err } = await runCli(['del', 'a'], '', { ...ELSEWHERE, [written]: 'tcp://unshown' });
    assert.equal(code, 2, err);
    assert.ok(err.startsWith(`error: unknown variable ${written}; did you mean ${meant}? `), err);
    assert.doesNotMatch(err, /unshown/);
  }
});

test('a command runs beside a near miss that cannot change its cluster, and beside foreign variables', async () => {
  const names = 'HTP_PORT HOST_PATH CONTEXT_PATH DB_URL MANAGEMENT_IP HTTPS CURL'.split(' ');
  const foreign = Object.fromEntries(names.map((name) => [`CAIRN_${name}`, 'a']));
  for (const [flags, environment] of [
    [['--url', ELSEWHERE.CAIRN_URL], { CAIRN_ENDPOINT: 'a' }],
    [[], { CAIRN_URI: ELSEWHERE.CAIRN_URL }],
    [[], foreign],
  ] as const) {
    const { code, err } = await runCli(['get', 'a', ...flags], '', { ...ELSEWHERE, ...environment });
    assert.equal(code, 6, err);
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
