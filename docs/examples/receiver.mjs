// A webhook receiver for a feed. It verifies the signature, skips duplicates, detects a rewind, and prints each change.
// Run it with `node receiver.mjs SECRET_FILE [PORT]`. docs/guides/feeds.md explains the checks.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';

const [secretFile, port = '3000'] = process.argv.slice(2);
const webhook = new Webhook(readFileSync(secretFile, 'utf8').trim());
// A real receiver stores its position in the transaction that applies the changes.
const positions = {};

function handle({ feedId, run, after, revision, changes }) {
  if (run > (positions[feedId]?.run ?? 0)) positions[feedId] = { run, handled: 0, lastWrite: 0 };
  const position = positions[feedId];
  const { handled, lastWrite } = position;
  if (run < position.run) throw new Error('a batch of an earlier run');
  if (after < lastWrite && lastWrite <= revision && !changes.some((change) => change.revision === lastWrite)) {
    throw new Error('the cluster has lost a change that it had sent');
  }
  for (const change of changes.filter((each) => each.revision > handled)) {
    console.log(change.type, change.key, change.value);
    if (change.type !== 'state' && change.type !== 'expire') position.lastWrite = change.revision;
  }
  position.handled = Math.max(handled, revision);
}

async function respond(request, response) {
  try {
    handle(webhook.verify(await text(request), request.headers).data);
    response.writeHead(204).end();
  } catch (error) {
    console.error(error.message);
    response.writeHead(400).end();
  }
}

createServer((request, response) => void respond(request, response)).listen(Number(port), '127.0.0.1');
