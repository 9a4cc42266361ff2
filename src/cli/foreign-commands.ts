/** Cairn's equivalents of commands of redis-cli, etcdctl and the shell. They are not aliases: the arguments differ. */
export const INSTEAD: Readonly<Record<string, string>> = {
  'set create write add': 'put KEY VALUE',
  'setex psetex': 'put KEY VALUE --ttl SECONDS',
  setnx: 'put KEY VALUE --if-absent',
  'mset msetnx pipe': 'batch FILE',
  'cat read exists hget hgetall json.get': 'get KEY',
  mget: 'get KEY KEY...',
  values: 'range PREFIX',
  'ttl pttl': 'get KEY --ttl',
  'expire pexpire lease': 'touch KEY --ttl SECONDS',
  persist: 'touch KEY --ttl 0',
  'hset hmset hdel json.set json.merge': 'patch KEY PATCH',
  updateone: 'update KEY UPDATE',
  findoneandupdate: 'update --one --prefix PREFIX --filter FILTER --sort PATH UPDATE',
  updatemany: 'update --prefix PREFIX --filter FILTER UPDATE',
  sadd: `update KEY '{"$addToSet":{"members":VALUE}}' --upsert`,
  'srem lrem': `update KEY '{"$pull":{"members":VALUE}}'`,
  'rpush json.arrappend': `update KEY '{"$push":{"items":VALUE}}' --upsert`,
  xadd: 'append PREFIX VALUE --counter KEY',
  'delete rm remove unlink': 'del KEY',
  'flushall flushdb': 'del --all',
  'keys scan': 'range PREFIX --keys-only',
  'list dir': 'ls PREFIX',
  'find search ft.search': 'query PREFIX FILTER',
  'createindex ft.create': 'index create NAME PREFIX FIELD',
  indexes: 'index list',
  dbsize: 'count',
  'subscribe psubscribe monitor': 'watch PREFIX',
  'multi exec transaction': 'txn FILE',
  'incrby increment': 'incr KEY AMOUNT',
  'decr decrby decrement': 'incr KEY -1',
  'hincrby json.numincrby': 'incr KEY AMOUNT --path MEMBER',
  history: 'log KEY',
  'info ping status health endpoint alarm': 'cluster status',
  'member members nodes': 'node list',
  'move-leader': 'node lead NODE PARTITION',
  elect: 'lock NAME -- COMMAND',
  'snapshot save bgsave': 'backup start TARGET',
  dump: 'export',
  load: 'import FILE',
  acl: 'role list',
  login: 'auth login --user NAME',
  'server start': 'serve',
  version: '--version',
};

/** Subcommands that users expect. The console calls a resume with a new run "Replay". */
export const SUBCOMMAND_INSTEAD: ReadonlyMap<string, string> = new Map([
  ['feed replay', 'feed resume NAME --since WHEN'],
  ['feed status', 'feed list'],
  ['plugin status', 'plugin list'],
  ['plugin install', 'serve --plugin NAME=MODULE'],
  ['plugin add', 'serve --plugin NAME=MODULE'],
]);

/** Subcommands that cannot exist, with the reason. The most similar name would be their opposite. */
export const IMPOSSIBLE_SUBCOMMANDS: ReadonlyMap<string, string> = new Map([
  ['etcd disable', 'the etcd keyspace cannot be disabled; to stop serving it, restart the nodes without --etcd-port'],
]);

/** Returns the `cairn` subcommand that does what `word` does in other tools, or null. */
export function commandInsteadOf(word: string): string | null {
  return Object.entries(INSTEAD).find(([words]) => words.split(' ').includes(word.toLowerCase()))?.[1] ?? null;
}
