import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BSON, MongoClient, type Db, type Document } from 'mongodb';
import { Child, isInstalled } from './child.ts';
import { localPort } from './loopback.ts';
import { Unavailable } from './row.ts';
import type { Protocol } from './socket-load.ts';

export interface Mongo {
  readonly child: Child;
  readonly port: number;
  readonly database: Db;
  stop(): Promise<void>;
}

const DATABASE = 'cairn';
const ELECTION_LIMIT_MS = 60_000;
const POLL_MS = 200;

export async function startMongo(folder: string, settings: readonly string[] = []): Promise<Mongo> {
  if (!isInstalled('mongod')) throw new Unavailable('mongod is not installed (conda-forge: mongodb)');
  const directory = path.join(folder, 'mongodb');
  fs.mkdirSync(directory, { recursive: true });
  const port = await localPort();
  const flags = ['--port', String(port), '--bind_ip', '127.0.0.1', '--nounixsocket', '--dbpath', directory];
  const child = new Child('mongod', 'mongod', [...flags, ...settings]);
  await child.line((line) => (line.includes('Waiting for connections') ? true : null));
  const client = await MongoClient.connect(`mongodb://127.0.0.1:${port}`, { directConnection: true });
  return {
    child,
    port,
    database: client.db(DATABASE),
    async stop() {
      await client.close();
      await child.stop('SIGKILL');
    },
  };
}

/** Starts three members, and returns the primary. Its `stop` ends all members. */
export async function startReplicaSet(folder: string, settings: readonly string[] = []): Promise<Mongo> {
  const members: Mongo[] = [];
  for (const name of ['m1', 'm2', 'm3']) {
    members.push(await startMongo(path.join(folder, name), [`--replSet=${DATABASE}`, ...settings]));
  }
  const primary = members[0]!;
  // Only the first member can be elected, so its direct connection stays the one to the primary.
  const hosts = members.map(({ port }, _id) => ({ _id, host: `127.0.0.1:${port}`, priority: _id === 0 ? 1 : 0 }));
  const admin = primary.database.admin();
  await admin.command({ replSetInitiate: { _id: DATABASE, members: hosts } });
  const endMs = performance.now() + ELECTION_LIMIT_MS;
  while ((await admin.command({ hello: 1 }))['isWritablePrimary'] !== true) {
    if (performance.now() > endMs) throw new Error(`expected a primary within ${ELECTION_LIMIT_MS / 1000} s`);
    await sleep(POLL_MS);
  }
  return {
    ...primary,
    async stop() {
      for (const member of members) await member.stop();
    },
  };
}

const OP_MSG = 2013;
/** The length, two ids, the operation, flags, and the kind of the only section. */
const HEAD_BYTES = 21;

/** A command as it goes over the wire. The driver would cost more CPU than the server does. */
export function mongoRequest(command: Document): Buffer {
  const message = Buffer.concat([Buffer.alloc(HEAD_BYTES), BSON.serialize({ ...command, $db: DATABASE })]);
  message.writeInt32LE(message.length, 0);
  message.writeInt32LE(OP_MSG, 12);
  return message;
}

export function mongoAnswer(answer: Buffer): Document {
  return BSON.deserialize(answer.subarray(HEAD_BYTES));
}

export const MONGO_PROTOCOL: Protocol = {
  answerBytes: (begin) => (begin.length < 4 ? null : begin.readInt32LE(0)),
  // Only an answer with results has `cursor` as its first member. Its name follows a length and a type.
  isSuccess: (answer) => answer.toString('latin1', HEAD_BYTES + 5, HEAD_BYTES + 11) === 'cursor',
};
