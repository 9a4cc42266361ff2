import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { OPTIONS, type OptionName } from '../../../src/server/config/options.ts';
import { configWarnings, loadConfig } from '../../../src/server/config/load.ts';

function refusal(flags: Record<string, string>, environment: Record<string, string> = {}): string {
  try {
    loadConfig({ flags, environment });
  } catch (error) {
    assert.ok(error instanceof CairnError);
    assert.equal(error.code, 'configuration');
    assert.ok(!error.message.includes('\n'));
    return error.message;
  }
  return assert.fail('not refused');
}

test('the defaults are those of the contract', () => {
  const config = loadConfig({ flags: {}, environment: {} });
  assert.equal(config.nodeId, 'n1');
  assert.equal(config.dataDir, resolve('data'));
  assert.equal(config.host, '127.0.0.1');
  assert.equal(config.advertiseHost, '');
  assert.deepEqual(
    [config.httpPort, config.managementPort, config.clientPort, config.peerPort],
    [8080, 8081, 9090, 9091],
  );
  assert.equal(config.memtableSizeBytes, 100 << 20);
  assert.equal(config.blockCacheSizeBytes, 256 << 20);
  assert.equal(config.historyWindowMs, 600_000);
  assert.equal(config.logLevel, 'info');
  assert.equal(config.slowRequestMs, 1000);
});

test('a flag beats the environment, which beats the file, which beats the default', () => {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-config-'));
  try {
    const file = join(directory, 'cairn.yaml');
    writeFileSync(file, 'node-id: from-file\nhttp-port: 1\nclient-port: 3\n');
    const environment = { CAIRN_NODE_ID: 'from-environment', CAIRN_HTTP_PORT: '2' };
    const config = loadConfig({ flags: { 'node-id': 'from-flag' }, environment, file });
    assert.equal(config.nodeId, 'from-flag');
    assert.equal(config.httpPort, 2);
    assert.equal(config.clientPort, 3);
    assert.equal(config.managementPort, 8081);
    writeFileSync(file, 'http-prot: 1\n');
    assert.throws(() => loadConfig({ flags: {}, environment: {}, file }), {
      code: 'configuration',
      message: `${file}: unknown option "http-prot"; did you mean "http-port"?`,
    });
    writeFileSync(file, '- a\n- b\n');
    assert.throws(() => loadConfig({ flags: {}, environment: {}, file }), /expected "option: value" lines/);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('a wrong value is refused with its source, what was expected and what was found', () => {
  assert.match(refusal({ 'http-port': '70000' }), /^--http-port: expected an integer from 0 to 65535, found "70000"/);
  assert.match(
    refusal({}, { CAIRN_HISTORY_WINDOW: 'soon' }),
    /^CAIRN_HISTORY_WINDOW: expected a duration .* found "soon"/,
  );
  assert.match(refusal({ partitions: '65' }), /^--partitions: expected a power of two/);
  assert.match(refusal({ 'log-level': 'loud' }), /^--log-level: expected one of trace, .* found "loud"/);
  assert.match(refusal({ 'no-such': 'x' }), /^unknown option "no-such"$/);
});

test('variables of other programs and of Kubernetes do not stop a start', () => {
  const others = { CAIRN_PORT: '1', CAIRN_HTTP_SERVER: 'http://cairn:8080' };
  const config = loadConfig({ flags: {}, environment: others });
  assert.deepEqual(config, loadConfig({ flags: {}, environment: {} }));
  assert.match(configWarnings(config, others).join(), /^CAIRN_HTTP_SERVER is ignored/);
  assert.equal(loadConfig({ flags: {}, environment: { CAIRN_HTTP_SERVER: 'node' } }).httpServer, 'node');
  const environment = { CAIRN_HTTP_PORT: 'tcp://10.0.0.1:8080', CAIRN_PORT: 'tcp://10.0.0.1:8080' };
  assert.equal(loadConfig({ flags: {}, environment }).httpPort, 8080);
});

test('a variable that is a near miss of an option stops the start, and its value is not shown', () => {
  const meant = {
    ENCRYPTION_KEYFILE: 'ENCRYPTION_KEY_FILE',
    ENCRYPTION_KEY: 'ENCRYPTION_KEY_FILE',
    ENCRYPTION_KEYS: 'ENCRYPTION_KEY_FILE',
    TLS_CERT_FILE: 'TLS_CERT',
    MEMTABLE_SIZE: 'MEMTABLE_SIZE_MB',
    ENCRIPTION_KEY_FILE: 'ENCRYPTION_KEY_FILE',
    ADMIN_PASSWORD: 'ADMIN_PASSWORD_FILE',
    AUDIT_LOG_PATH: 'AUDIT_LOG',
    CONFIG_FILE: 'CONFIG',
    DATA_DIRECTORY: 'DATA_DIR',
    HTP_PORT: 'HTTP_PORT',
    MIRROR_PREFIXES: 'MIRROR_PREFIX',
    STANBDY: 'STANDBY',
  };
  for (const [written, option] of Object.entries(meant)) {
    const message = refusal({}, { [`CAIRN_${written}`]: 'unshown' });
    assert.match(message, new RegExp(`^unknown variable CAIRN_${written}; did you mean CAIRN_${option}\\b`));
    assert.doesNotMatch(message, /unshown/);
  }
  assert.match(refusal({}, { CAIRN_DATADIR: '/mnt', CAIRN_DATA_DIR: '/data' }), /CAIRN_DATADIR/);
});

test('a variable that only resembles an option, or that serves one, does not stop the start', () => {
  const names = `PORT HOME VERSION IMAGE NAME NODE DATE PASSWORD USER TLS SERVER CLUSTER_ID CLIENT_ID HOST_PORT GRPC_PORT
    CONFIG_DIR PLUGIN_DIR LOG_FILE ENDPOINT SERVICE_HOST ENCRYPTION_SERVICE_PORT ENV_CAIRN_ENCRYPTION_KEY_FILE
    NODE_IP HOST_IP LETSENCRYPT_EMAIL LETS_ENCRYPT_HOST HOST_PATH BCRYPT_ROUNDS BACKUP_ENCRYPTION_KEY_ID ENCRYPTION_KEY_ID
    CRYPTO_KEY ZONE_FILE PLUGIN_PATH WORKER_PATH HTTPS_PORT CLIENT_HOST HOSTS ZONES POST NONE`;
  for (const name of names.split(/\s+/)) loadConfig({ flags: {}, environment: { [`CAIRN_${name}`]: '1' } });
  const command = { CAIRN_ENCRYPTION_KEY: 'k', CAIRN_ENCRYPTION_KEY_COMMAND: 'printenv CAIRN_ENCRYPTION_KEY' };
  loadConfig({ flags: {}, environment: { ...command, CAIRN_NODE_IP: '10.0.0.1', CAIRN_NODE_ID: 'n1' } });
  loadConfig({ flags: { 'data-dir': '/mnt' }, environment: { CAIRN_DATADIR: '/mnt' } });
});

test('every path is resolved against the working directory, and a URL is left alone', () => {
  const paths = Object.entries(OPTIONS).filter(([, option]) => 'isPath' in option);
  for (const [name, { parse }] of paths) assert.equal(parse('a/b'), resolve('a/b'), name);
  assert.equal(OPTIONS.jwtKeys.parse('https://id.example/keys'), 'https://id.example/keys');
  assert.equal(OPTIONS.tlsCa.parse(''), '');
});

test('a resolved path keeps its symbolic links, and names the same file after a link and `..`', (t) => {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'cairn-config-')));
  t.after(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, 'releases/1'), { recursive: true });
  symlinkSync('releases/1', join(directory, 'current'));
  for (const [written, resolved] of [
    ['current/..data/tls.crt', 'current/..data/tls.crt'],
    ['current/../data', 'releases/data'],
    ['current/../../current/data', 'current/data'],
    ['current/..', 'releases'],
  ] as const) {
    assert.equal(OPTIONS.dataDir.parse(`${directory}/${written}`), join(directory, resolved));
  }
});

test('the management port may have the number of another port if it has another address', () => {
  const flags = { 'management-host': '127.0.0.2', 'management-port': '8080' };
  assert.equal(loadConfig({ flags, environment: {} }).managementPort, 8080);
  assert.match(refusal({ ...flags, host: '0.0.0.0', insecure: 'true' }), /--http-port has the same port/);
});

test('the members of a cluster are read in any order, and malformed ones are refused', () => {
  const { cluster } = loadConfig({ flags: { 'node-id': 'n2', cluster: 'n2=b:9191, n1=[::1]:9091' }, environment: {} });
  assert.deepEqual(cluster, [
    { nodeId: 'n1', host: '::1', port: 9091 },
    { nodeId: 'n2', host: 'b', port: 9191 },
  ]);
  assert.match(refusal({ cluster: 'n1=a:9091,n2' }), /^--cluster: expected members as n1=host:9091.*found "n2"/);
  assert.match(refusal({ cluster: 'n1=a:9091,n2=b:70000' }), /^--cluster: .*found "n2=b:70000"/);
  assert.match(refusal({ cluster: 'n1=a:9091,n1=b:9091' }), /^--cluster: node "n1" is listed twice/);
  assert.match(refusal({ cluster: 'n1=a:9091,n2=a:9091' }), /^--cluster: two nodes have the address a:9091/);
  assert.match(
    refusal({ cluster: 'n2=a:9091,n3=b:9091' }),
    /^--cluster must list this node, "n1" .* lists only n2, n3/,
  );
});

test('a node begins a cluster or joins one', () => {
  assert.match(refusal({ join: 'a' }), /^--join: expected peer addresses as host:9091,host:9091, found "a"/);
  assert.match(refusal({ join: 'a:9091', cluster: 'n1=a:9091' }), /^--join and --cluster cannot be combined/);
});

test('origins and hosts are lists; what a browser would never send is refused', () => {
  const read = (environment: Record<string, string>): readonly string[][] => {
    const { corsOrigins, allowedHosts } = loadConfig({ flags: {}, environment });
    return [[...corsOrigins], [...allowedHosts]];
  };
  assert.deepEqual(read({}), [[], []]);
  assert.deepEqual(
    read({
      CAIRN_CORS_ORIGIN: 'https://App.example:443/, http://localhost:3000,*',
      CAIRN_ALLOW_HOST: 'db.example, n1,',
    }),
    [
      ['https://app.example', 'http://localhost:3000', '*'],
      ['db.example', 'n1'],
    ],
  );
  const doubtful = ['app.example', 'null', 'https://app.example/path', 'https://*.example', 'file:///x'];
  for (const origin of ['capacitor://localhost', 'chrome-extension://abc', 'file://', ...doubtful]) {
    const config = loadConfig({ flags: { 'cors-origin': origin }, environment: {} });
    assert.deepEqual(config.corsOrigins, [origin]);
    assert.equal(configWarnings(config, {}).length, doubtful.includes(origin) ? 1 : 0, origin);
  }
  for (const host of ['http://db.example', 'db.example:8080', '[::1]:80', 'a b', '*']) {
    assert.match(refusal({ 'allow-host': host }), /^--allow-host: expected names of hosts without a port/, host);
  }
});

test('keys come from a file or from a command, and an empty flag does not turn encryption off', () => {
  const environment = { CAIRN_ENCRYPTION_KEY_COMMAND: './fetch-keys' };
  assert.equal(loadConfig({ flags: {}, environment }).encryptionKeyCommand, './fetch-keys');
  assert.match(refusal({ 'encryption-key-file': 'keys' }, environment), /set only one of them /);
  assert.match(refusal({ 'encryption-key-file': '' }), /expected a path, found ""/);
  assert.match(refusal({ 'encryption-key-command': ' ' }), /expected a command, found " "/);
});

test('every option has a help text', () => {
  for (const name of Object.keys(OPTIONS) as OptionName[]) assert.ok(OPTIONS[name].help.length > 10, name);
});

test('--cluster and --join take precedence over CAIRN_DISCOVER, which the Compose files set', () => {
  const members = 'n1=n1:9091,n2=n2:9091,n3=n3:9091';
  for (const [flags, variables] of [
    [{}, { CAIRN_CLUSTER: `${members},n4=n4:9091` }],
    [{ cluster: members }, {}],
    [{}, { CAIRN_NODE_ID: 'n4', CAIRN_CLUSTER: '', CAIRN_JOIN: 'n1:9091', CAIRN_ADVERTISE_HOST: 'n4' }],
  ] as const) {
    const warnings: string[] = [];
    const environment = { ...variables, CAIRN_DISCOVER: members };
    const config = loadConfig({ flags, environment, warn: (text) => warnings.push(text) });
    assert.deepEqual(config, loadConfig({ flags, environment: variables }));
    assert.match(warnings.join(), /^CAIRN_DISCOVER is ignored/);
  }
});

test('CAIRN_DISCOVER still applies beside an empty CAIRN_CLUSTER, and beside CAIRN_ADVERTISE_HOST', () => {
  const environment = { CAIRN_DISCOVER: 'n1=n1:9091,n2=n2:9091', CAIRN_CLUSTER: '', CAIRN_ADVERTISE_HOST: 'n1' };
  assert.equal(loadConfig({ flags: {}, environment }).discover.length, 2);
});
