// Updates and appends on one node, beside MongoDB. Both stores sync their log before they respond. MongoDB has no
// append, so it gets a findAndModify with $inc, and then an insert under the new number.
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { post } from '../../runner/data-set.ts';
import { MONGO_PROTOCOL, mongoAnswer, mongoRequest, startMongo, type Mongo } from '../../runner/mongodb.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { HTTP_PROTOCOL, httpPost, socketLoad, type Protocol, type SocketLoad } from '../../runner/socket-load.ts';
import { interleave, ratioFigure } from '../../runner/statistics.ts';
import { MESSAGE, roomDocument } from './room.ts';

const CONNECTIONS = 64;
const ROOM_COUNTS = [1, 1000];
const BAR: Bar = { reach: 0.8, aim: 1.5, better: 'higher' };
const UPDATE = { $addToSet: { members: 'ann' }, $inc: { 'stats.joins': 1 } };
const SYNCED = { writeConcern: { w: 1, j: true } };

const MONGO_WRITES: Protocol = {
  answerBytes: MONGO_PROTOCOL.answerBytes,
  isSuccess(answer) {
    const { ok, n, writeErrors } = mongoAnswer(answer);
    return ok === 1 && n !== 0 && writeErrors === undefined;
  },
};

interface Kind {
  readonly name: string;
  readonly title: string;
  readonly cairn: (room: string) => Buffer;
  readonly mongo: (room: string) => Buffer;
  readonly followUp?: SocketLoad['followUp'];
}

const KINDS: readonly Kind[] = [
  {
    name: 'update',
    title: 'update of a 2 KB document',
    cairn: (room) => httpPost(`/api/v1/kv/${encodeURIComponent(room)}`, UPDATE, 'PATCH'),
    mongo: (room) => mongoRequest({ update: 'rooms', updates: [{ q: { _id: room }, u: UPDATE }], ...SYNCED }),
  },
  {
    name: 'append',
    title: 'append',
    cairn: (room) =>
      httpPost('/api/v1/kv/txn', {
        success: [{ op: 'append', prefix: `${room}:message:`, counter: `${room}:last`, value: MESSAGE }],
      }),
    // The sync of the insert also covers the increment.
    mongo: (_id) =>
      mongoRequest({ findAndModify: 'counters', query: { _id }, update: { $inc: { last: 1 } }, new: true }),
    followUp: insertAfterIncrement,
  },
];

function insertAfterIncrement(answer: Buffer): Buffer | null {
  const { value } = mongoAnswer(answer) as { value?: { _id: string; last: number } };
  if (value === undefined) return null;
  const _id = `${value._id}:message:${String(value.last).padStart(16, '0')}`;
  return mongoRequest({ insert: 'messages', documents: [{ _id, ...MESSAGE }], ...SYNCED });
}

function roomsOf(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `room:{${i}}`);
}

async function fill(node: CairnNode, { database }: Mongo): Promise<void> {
  const rooms = roomsOf(Math.max(...ROOM_COUNTS));
  await post(`${node.httpUrl}/api/v1/kv/batch`, Object.fromEntries(rooms.map((room) => [room, roomDocument()])));
  await database.collection<{ _id: string }>('rooms').insertMany(rooms.map((_id) => ({ _id, ...roomDocument() })));
  await database.collection<{ _id: string }>('counters').insertMany(rooms.map((_id) => ({ _id, last: 0 })));
}

async function measure(bench: Bench, node: CairnNode, mongo: Mongo, kind: Kind, count: number): Promise<Figure> {
  const rooms = roomsOf(count);
  const { followUp } = kind;
  const title = `${kind.title}, ${count === 1 ? 'one room' : `${count.toLocaleString('en')} rooms`}`;
  const loads = {
    Cairn: { port: Number(new URL(node.httpUrl).port), protocol: HTTP_PROTOCOL, requests: rooms.map(kind.cairn) },
    MongoDB: {
      port: mongo.port,
      protocol: MONGO_WRITES,
      requests: rooms.map(kind.mongo),
      ...(followUp && { followUp }),
    },
  };
  const contestants = Object.entries(loads).map(([name, load]) => ({
    name: `${title}, ${name}`,
    run: (seconds: number) => socketLoad({ ...load, connections: CONNECTIONS }, seconds),
  }));
  const [ours = [], theirs = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
  return ratioFigure(
    `mongodb-${kind.name}-${count}`,
    `${title}, ${CONNECTIONS} in progress`,
    BAR,
    { name: 'Cairn', unit: '/s', rounds: ours },
    { name: 'MongoDB', unit: '/s', rounds: theirs },
  );
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const mongo = await startMongo(bench.folder);
  try {
    const node = await startCairn(bench.folder);
    await fill(node, mongo);
    for (const kind of KINDS) {
      for (const count of ROOM_COUNTS)
        if (bench.wants(`mongodb-${kind.name}-${count}`)) bench.report(await measure(bench, node, mongo, kind, count));
    }
    return [];
  } finally {
    await mongo.stop();
  }
}

export const updatesAgainstMongo: Row = { name: 'updates-mongodb', title: 'updates and appends beside MongoDB', run };
