// The commands of `cairn`. Those that change keys use the client, and the others send management calls.
import type { TestContext } from 'node:test';
import type { RunningNode } from '../../src/main.ts';
import { changes } from '../cli/commands/etcd/keyspace-node.ts';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import {
  arrivesLate,
  fileWith,
  isSentOnce,
  KEY,
  KEYS,
  PASSWORD,
  RECEIVER,
  ROLE,
  SELECTION,
  startReady,
  RealStage,
  type RealTrial,
  type Step,
} from './real-stage.ts';
import { consisting, fenced, once, reads, type Rows } from './row.ts';

const FILTER = `--prefix a: --filter ${JSON.stringify(SELECTION.filter)} --yes`;
const LEASE = { ID: 7n };
const LINES = KEYS.map((key) => `${JSON.stringify({ key, value: 2 })}\n`).join('');

function late(line: string | readonly string[], input = ''): RealTrial {
  return arrivesLate((stage) => stage.cairn(line, input));
}

function sentOnce(line: string | ((stage: RealStage) => string), input = ''): RealTrial {
  return isSentOnce(
    async (stage) => (await stage.run(typeof line === 'string' ? line : line(stage), input)).code !== 0,
  );
}

function writeEtcdKeys({ current }: RunningNode, value: string): Promise<unknown> {
  return current.etcd.kv(null).write(changes({ kept: value, [`only-${value}`]: value }));
}

/** Gives the keys other values, and adds a key that a restore deletes. */
async function changeKeys(stage: RealStage): Promise<void> {
  await stage.writeKeys(2);
  await stage.client.put('a:new', 2);
}

function restoresHistory(selection: string, later: Step = changeKeys): RealTrial {
  let revision = 0;
  return arrivesLate((stage) => stage.cairn(`restore ${selection} --at ${revision}`), {
    async before(stage) {
      ({ revision } = await stage.client.put('now', 0));
      await changeKeys(stage);
    },
    later,
  });
}

/** Returns the folder with the backup of another node, which has the keys, an etcd key and a lease. */
async function backUp(t: TestContext): Promise<string> {
  const source = new RealStage(t, await startReady(t));
  const { etcd, backups } = source.node.current;
  await source.writeKeys(1);
  await etcd.keyspace.enable();
  await etcd.leases(null).grant({ ...LEASE, TTL: 3600 });
  await writeEtcdKeys(source.node, '1');
  const folder = temporaryDirectory(t);
  await source.cairn(['backup', 'start', folder]);
  await until('the backup has the keys', () => typeof backups!.progress?.restorableUntilMs === 'number');
  await source.cairn('backup stop');
  return folder;
}

function restoresBackup(before: Step, ...flags: string[]): RealTrial {
  return arrivesLate(async (stage) => stage.cairn(['restore', await backUp(stage.t), '--to', 'newest', ...flags]), {
    hasOwnNode: true,
    before,
    async later(stage) {
      await changeKeys(stage);
      await writeEtcdKeys(stage.node, '2');
      await stage.node.current.etcd.leases(null).revoke(LEASE);
    },
  });
}

/** Another node with an etcd port stands in for etcd. */
async function importEtcd(stage: RealStage): Promise<void> {
  const source = await startReady(stage.t, ['--etcd-port', '0']);
  await source.current.etcd.keyspace.enable();
  await writeEtcdKeys(source, '1');
  await stage.cairn(`etcd import --from http://127.0.0.1:${source.etcdPort} --finish`);
}

export const COMMAND_ROWS: Rows<RealTrial> = {
  ...reads('cairn ', [
    ...[
      'get',
      'range',
      'ls',
      'top',
      'slow',
      'du',
      'count',
      'query',
      'aggregate',
      'sql',
      'log',
      'diff',
      'watch',
      'export',
      'doctor',
    ],
    ...['schema get', 'schema check', 'schema types', 'index list', 'model list', 'model predict', 'plugin list'],
    ...['cluster status', 'node list', 'node verify', 'backup status', 'key status', 'etcd status', 'mirror status'],
    ...['auth status', 'auth login', 'auth can-i', 'user list', 'role list', 'role get', 'token list'],
    ...['feed list', 'feed show'],
  ]),
  // These commands send no change to a cluster. They work on files, or start nodes of their own.
  ...reads('cairn ', [
    ...['serve', 'playground', 'sim', 'salvage', 'completion', 'auth reset', 'key new', 'key list'],
    ...['backup list', 'backup verify', 'backup decrypt', 'backup prune'],
    ...['cert ca', 'cert node', 'cert client', 'cert renew'],
    ...['context set', 'context unset', 'context use', 'context list', 'context delete'],
  ]),

  'cairn put': once(late(`put ${KEY} 2`)),
  'cairn patch': once(late(`patch ${KEY} {"n":2}`)),
  'cairn patch (filter)': once(late(`patch {"n":2} ${FILTER}`)),
  'cairn update': once(late(`update ${KEY} {"$inc":{"n":1}}`)),
  'cairn update (filter)': once(late(`update {"$inc":{"n":1}} ${FILTER}`)),
  'cairn update (one)': once(late(`update {"$inc":{"n":1}} --one ${FILTER}`)),
  'cairn incr': once(late(`incr ${KEY} --path n`)),
  'cairn append': once(late('append {a}: 2 --counter {a}')),
  'cairn touch': once(late(`touch ${KEY} --ttl 1h`)),
  'cairn del': once(late(`del ${KEY}`)),
  'cairn del (prefix)': fenced(late('del --prefix a: --yes')),
  'cairn del (filter)': once(late(`del ${FILTER}`)),
  'cairn batch': once(late('batch', LINES)),
  'cairn batch (atomic)': once(late('batch --atomic', LINES)),
  'cairn txn': once(late('txn -', JSON.stringify({ success: [{ op: 'delete', key: KEY }] }))),
  'cairn lock': once(late(['lock', 'job', '--', process.execPath, '--eval', '0'])),
  'cairn bench': consisting('exactly once', 'client.putRaw', 'client.batch'),
  'cairn import': once(late('import', LINES)),
  'cairn restore (key)': once(restoresHistory(KEY)),
  'cairn restore (prefix)': once(restoresHistory('--prefix a: --yes')),
  'cairn restore (into another prefix)': once(
    restoresHistory('--prefix a: --into b: --yes', ({ client }) => client.deleteRange({ prefix: 'b:' })),
  ),
  'cairn restore (backup)': once(restoresBackup((stage) => stage.clear())),
  'cairn restore (backup over other keys)': once(restoresBackup(changeKeys, '--all')),
  'cairn restore (settings of a backup)': consisting(
    'fenced',
    ...['management.setSchema', 'management.deleteSchema', 'management.createIndex', 'management.putSetting'],
    ...['management.setUser', 'management.setRole'],
  ),
  'cairn etcd import': once(
    arrivesLate(importEtcd, { hasOwnNode: true, later: ({ node }) => writeEtcdKeys(node, '2') }),
  ),

  'cairn schema set': fenced(sentOnce('schema set a: -', 'true'), 'management.setSchema'),
  'cairn schema del': fenced(sentOnce('schema del a:'), 'management.deleteSchema'),
  'cairn index create': fenced(sentOnce('index create by-n a: n'), 'management.createIndex'),
  'cairn index del': fenced(sentOnce('index del by-n'), 'management.deleteIndex'),
  // The plugin makes these changes with the client.
  'cairn model push': consisting(
    'exactly once',
    'client.put',
    'client.putRaw',
    'client.delete',
    'client.transaction',
    'client.deleteRange',
  ),
  'cairn model use': once(sentOnce('model use churn 1'), 'client.transaction'),
  'cairn model del': once(sentOnce('model del churn 1'), 'client.transaction', 'client.deleteRange'),

  'cairn node drain': fenced(sentOnce('node drain n2'), 'management.changeNode'),
  'cairn node undrain': fenced(sentOnce('node undrain n2'), 'management.changeNode'),
  'cairn node weight': fenced(sentOnce('node weight n2 2'), 'management.changeNode'),
  'cairn node lead': fenced(sentOnce('node lead 0 n2'), 'management.setLeader'),
  'cairn node remove': fenced(sentOnce('node remove n2'), 'management.removeNode'),
  'cairn cluster accept-copies': fenced(sentOnce('cluster accept-copies 1'), 'management.acceptCopies'),
  'cairn cluster leader-zone': fenced(sentOnce('cluster leader-zone east'), 'management.setLeaderZone'),
  'cairn cluster split': fenced(sentOnce('cluster split --partitions 4 --yes'), 'management.beginSplit'),
  'cairn cluster split (cancel)': fenced(sentOnce('cluster split --cancel'), 'management.cancelSplit'),
  'cairn cluster split (automatic)': fenced(sentOnce('cluster split --automatic off'), 'management.setAutomaticSplits'),
  'cairn cluster upgrade': consisting('fenced', 'management.upgradeCluster'),

  'cairn init': fenced(
    sentOnce(({ t }) => `init --admin-token-file ${fileWith(t, 'secret')}`, PASSWORD),
    'management.createAdministrator',
  ),
  'cairn auth enable': fenced(sentOnce('auth enable'), 'management.setAuthentication'),
  'cairn auth disable': fenced(sentOnce('auth disable'), 'management.setAuthentication'),
  'cairn auth replace-keys': fenced(sentOnce('auth replace-keys --yes'), 'management.replaceSigningKeys'),
  'cairn user set': fenced(sentOnce('user set ann --password-file -', PASSWORD), 'management.setUser'),
  'cairn user password': fenced(sentOnce('user password ann', PASSWORD), 'management.setUser'),
  'cairn user delete': fenced(sentOnce('user delete ann'), 'management.deleteAccess'),
  'cairn role set': fenced(sentOnce('role set viewer -', ROLE), 'management.setRole'),
  'cairn role delete': fenced(sentOnce('role delete viewer'), 'management.deleteAccess'),
  'cairn token create': fenced(sentOnce('token create'), 'management.createToken'),
  'cairn token revoke': fenced(sentOnce('token revoke some-login'), 'management.deleteAccess'),

  'cairn backup start': fenced(
    sentOnce(({ t }) => `backup start ${temporaryDirectory(t)}`),
    'management.startBackup',
  ),
  'cairn backup stop': fenced(sentOnce('backup stop'), 'management.stopBackup'),
  'cairn feed create': fenced(
    sentOnce(`feed create users --prefix users/ --to ${RECEIVER}/users`),
    'management.putFeed',
  ),
  'cairn feed update': fenced(sentOnce('feed update orders --max-bytes 1000'), 'management.putFeed'),
  'cairn feed pause': fenced(sentOnce('feed pause orders'), 'management.pauseFeed'),
  'cairn feed resume': fenced(sentOnce('feed resume orders'), 'management.resumeFeed'),
  'cairn feed skip': consisting('exactly once', 'management.skipBatch'),
  'cairn feed delete': fenced(sentOnce('feed delete orders'), 'management.deleteFeed'),
  'cairn etcd enable': fenced(sentOnce('etcd enable'), 'management.enableEtcd'),
  'cairn mirror promote': consisting('fenced', 'management.promote'),
  'cairn mirror forget': fenced(sentOnce('mirror forget west'), 'management.forgetStandby'),
  'cairn mirror forget (former source)': fenced(
    sentOnce('mirror forget --former-source'),
    'management.forgetFormerSource',
  ),
};
