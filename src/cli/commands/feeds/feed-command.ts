import { Option, type Command } from 'commander';
import { isoTime } from '../../../base/times.ts';
import { ConflictError } from '../../../client/errors.ts';
import type { FeedChange } from '../../../client/management/bodies.ts';
import * as calls from '../../../client/management/calls.ts';
import {
  addManagementOptions,
  callManagement,
  checkedName,
  fetchAnswer,
  fetchClockSteps,
  managementPort,
  type Answer,
  type ManagementOptions,
  type ManagementPort,
} from '../../connect/call-management.ts';
import { EXIT_CODES, ReportedError, UsageError } from '../../exit-code.ts';
import { filterArgument } from '../../input/filter-argument.ts';
import { momentOption, type Moment } from '../../input/moment-option.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { printable, timeOf, warn, write, writeOutcome, type Terminal } from '../../terminal/output.ts';
import { batchText, printFeed, printList, sinkText, type FeedAnswer } from './print-feeds.ts';
import { addSinkOptions, changesSink, mayHaveSecret, sinkOf, type SinkOptions } from './sink-options.ts';

type StartOptions = ManagementOptions & { readonly since?: Moment; readonly initial?: true };
type SkipOptions = ManagementOptions & { readonly batch?: string };
type UpdateOptions = ManagementOptions & SinkOptions & { readonly maxBytes?: number };
type CreateOptions = UpdateOptions &
  StartOptions & { readonly prefix: string; readonly filter?: string; readonly prev?: true; readonly keysOnly?: true };

/** A node has this long to reach a distant store, retries included. */
const PUT_MS = 30_000;

const CREATE_HELP = `
For a webhook, standard output has the secret that signs the batches, and nothing else. It is not
shown again. The exit code is 4 if the feed exists, or if the nodes' --feed-allow excludes the sink.
A webhook or NATS is first contacted with the first batch: \`cairn feed show\` then has any error.

Examples:
  cairn feed create orders --prefix orders/ --to https://hooks.example/cairn > orders.secret
  cairn feed create paid --prefix orders/ --filter '{"status":"paid"}' --initial --to https://hooks.example/paid
  cairn feed create users --prefix user: --to nats://bus:4222 --subject cairn.users
  cairn feed create lake --prefix '' --since 5m --to s3://lake/cairn`;

const UPDATE_HELP = `
The feed keeps its position, and all settings that you omit. After a change of the secret, the
old and the new one both sign each batch for a day.

Examples:
  cairn feed update orders --to https://hooks.example/cairn/v2
  cairn feed update orders --new-secret > orders.secret
  cairn feed update orders --max-bytes 1048576`;

const RESUME_HELP = `
--since and --initial also work on a running feed. They restart delivery from another point, which
repeats or skips changes. A feed in the state "lost" needs one of these options.
Without them, a feed that is retrying tries again at once.

Examples:
  cairn feed resume orders                   continue where delivery stopped
  cairn feed resume orders --since 5m        send the last 5 minutes again
  cairn feed resume orders --since now       skip what was not delivered
  cairn feed resume orders --initial         send all keys as they are, then their changes`;

const SKIP_HELP = `
The feed discards all changes of that batch. \`cairn feed show\` has its id, revisions and keys.
To skip only one revision, first run \`cairn feed update NAME --max-bytes 1\`.

Examples:
  cairn feed skip orders --batch 5f0c19ae`;

export function defineFeed(feed: Command, terminal: Terminal): void {
  feed.addHelpText(
    'after',
    `
A feed delivers every change of a prefix to a sink: at least once, in order, with transactions whole.
A sink is a webhook, NATS, S3 or a folder. The nodes deliver only to sinks listed in their --feed-allow.

Examples:
  cairn feed create orders --prefix orders/ --to https://hooks.example/cairn > orders.secret
  cairn feed list                            state and lag of each
  cairn feed show orders
  cairn feed update orders --new-secret
  cairn feed pause orders
  cairn feed resume orders --since 5m        send the last 5 minutes again
  cairn feed delete orders`,
  );
  const add = (name: string, description: string, timeoutMs?: number): Command =>
    addManagementOptions(feed.command(name).description(description), { timeoutMs });
  defineCreate(
    add(
      'create <name>',
      'create a feed, which delivers the changes of a key prefix to a webhook, NATS, S3 or a folder',
      PUT_MS,
    ),
    terminal,
  );
  add('list', 'list the feeds, with state and lag').action(async (options: ManagementOptions) =>
    printList(terminal, options.output, await fetchAnswer(managementPort(options), calls.listFeeds)),
  );
  add('show <name>', 'show a feed; exit code 1 while the feed has an error, 3 if the feed does not exist').action(
    show.bind(null, terminal),
  );
  addSinkOptions(add('update <name>', "change a feed's sink (destination), secret or batch size", PUT_MS))
    .addOption(
      new Option('--new-secret', "generate and print a new secret for signing the webhook's requests").conflicts(
        'secretFile',
      ),
    )
    .addOption(
      new Option('--remove-headers', 'stop sending the webhook headers that were set with --headers-file').conflicts(
        'headersFile',
      ),
    )
    .addOption(maxBytesOption())
    .addHelpText('after', UPDATE_HELP)
    .action(update.bind(null, terminal));
  add('pause <name>', 'deliver nothing until the feed is resumed').action(pause.bind(null, terminal));
  addStartOptions(
    add('resume <name>', 'resume a paused feed, or restart a feed from another point to replay or skip changes'),
  )
    .addHelpText('after', RESUME_HELP)
    .action(resume.bind(null, terminal));
  add(
    'skip <name>',
    'discard the batch of changes that the feed is failing to deliver; exit code 4 if no batch is failing',
  )
    .option('--batch <id>', 'skip the failing batch only if it has this id, as printed by `cairn feed show`')
    .addHelpText('after', SKIP_HELP)
    .action(skip.bind(null, terminal));
  add('delete <name>', 'delete a feed; exit code 3 if there is none').action(
    async (name: string, options: ManagementOptions) => {
      const { text } = await callFeed(options, name, calls.deleteFeed(name));
      await writeOutcome(terminal, options.output, text, `deleted the feed ${name}`);
    },
  );
}

function defineCreate(command: Command, terminal: Terminal): void {
  command
    .requiredOption('--prefix <prefix>', "deliver the changes of keys with this prefix; '' for all keys")
    .option('--filter <json>', 'deliver only changes of values that match this JSON filter (see `cairn query`)')
    .option('--previous, --prev', 'with each change, also send the value that the key had before')
    .addOption(new Option('--keys-only', 'send only the keys of the changes, without their values').conflicts('prev'))
    .addOption(maxBytesOption());
  addSinkOptions(addStartOptions(command)).addHelpText('after', CREATE_HELP).action(create.bind(null, terminal));
}

function addStartOptions(command: Command): Command {
  return command
    .addOption(momentOption('--since', 'deliver the changes after this time'))
    .addOption(
      new Option('--initial', "first deliver the current values of the feed's keys, then their changes").conflicts(
        'since',
      ),
    );
}

function maxBytesOption(): Option {
  const description =
    'maximum size of a delivered batch, in bytes; a transaction that is larger is still sent in one batch';
  return new Option('--max-bytes <bytes>', description).argParser(wholeNumber(1));
}

async function create(terminal: Terminal, name: string, options: CreateOptions): Promise<void> {
  const { prefix, prev, keysOnly, maxBytes } = options;
  const filter = options.filter === undefined ? undefined : filterArgument(options.filter).toString();
  const sink = sinkOf(terminal, options);
  // A second PUT would move the feed to this sink, and a script would get no secret.
  if ((await callManagement(options, calls.listFeeds)).items.some((feed) => feed.name === name)) {
    // With `> FILE`, the shell has just emptied the file that had the secret.
    const secret = sink.type === 'webhook' ? ', and with --new-secret it replaces a lost secret' : '';
    const text = `the feed ${name} exists; \`cairn feed update\` changes its sink${secret}`;
    throw new ConflictError('feed_refused', text, 'refused');
  }
  const answer = await put(options, name, { prefix, sink, prev, keysOnly, maxBytes, ...startOf(options), filter });
  await reportStored(terminal, options, answer, answer.json.secret);
}

async function update(terminal: Terminal, name: string, options: UpdateOptions): Promise<void> {
  if (!changesSink(options) && options.maxBytes === undefined) {
    throw new UsageError('nothing to change; pass an option such as --to, --new-secret or --max-bytes');
  }
  const stored = await callFeed(options, name, calls.getFeed(name));
  const sink = changesSink(options) ? sinkOf(terminal, options, stored.json.sink) : undefined;
  const answer = await put(options, name, { sink, maxBytes: options.maxBytes });
  if ('headers' in stored.json.sink && !('headers' in answer.json.sink) && !options.removeHeaders) {
    warn(terminal, 'the new address does not get the headers of the old one; --headers-file sets them again');
  }
  const made = options.newSecret && sink?.type === 'webhook' ? sink.secret : undefined;
  if (made === undefined) return reportStored(terminal, options, answer, answer.json.secret);
  const text = `${answer.text.slice(0, -1)},"secret":${JSON.stringify(made)}}`;
  return reportStored(terminal, options, { ...answer, text }, made);
}

function put(options: ManagementOptions, name: string, change: FeedChange): Promise<FeedAnswer> {
  const port = { ...options, ...(change.sink && mayHaveSecret(change.sink) && { hasPassword: true as const }) };
  return callFeed(port, name, calls.putFeed(name, change));
}

function callFeed<Json>(port: ManagementPort, name: string, call: calls.Call<Json>): Promise<Answer<Json>> {
  checkedName(name, 'a feed');
  return fetchAnswer(managementPort(port), call);
}

async function show(terminal: Terminal, name: string, options: ManagementOptions): Promise<void> {
  const answer = await callFeed(options, name, calls.getFeed(name));
  await fetchClockSteps(options);
  await printFeed(terminal, options.output, answer);
  if (answer.json.error !== undefined) throw new ReportedError(EXIT_CODES.error);
}

async function pause(terminal: Terminal, name: string, options: ManagementOptions): Promise<void> {
  const answer = await callFeed(options, name, calls.pauseFeed(name));
  const cost = 'the nodes keep the old versions of all keys for it, for at most 24 hours';
  const isLost = answer.json.state === 'lost';
  await writeOutcome(
    terminal,
    options.output,
    answer.text,
    `the feed ${name} is ${isLost ? 'lost' : `paused; ${cost}`}`,
  );
}

async function resume(terminal: Terminal, name: string, options: StartOptions): Promise<void> {
  const answer = await callFeed(options, name, calls.resumeFeed(name, startOf(options)));
  const { run, revision } = answer.json;
  await fetchClockSteps(options);
  const begin = options.initial || revision === 0 ? 'with the current values of its keys' : `after ${timeOf(revision)}`;
  await writeOutcome(terminal, options.output, answer.text, `the feed ${name} continues ${begin}, in run ${run}`);
}

async function skip(terminal: Terminal, name: string, options: SkipOptions): Promise<void> {
  const { state, failedBatch } = (await callFeed(options, name, calls.getFeed(name))).json;
  if (failedBatch === undefined) {
    const text = `the feed ${name} has no failed batch to skip; it is ${state}`;
    throw new ConflictError('feed_refused', text, 'refused');
  }
  const answer = await callFeed(options, name, calls.skipBatch(name, options.batch ?? failedBatch.id));
  await writeOutcome(
    terminal,
    options.output,
    answer.text,
    `the feed ${name} has skipped the batch ${batchText(failedBatch)}`,
  );
}

/** Sends a time as a time. A time before the creation of the store is valid, but its revision would be rejected. */
function startOf({ since, initial }: StartOptions): object {
  return { since: since && ('timeMs' in since ? isoTime(since.timeMs) : since.revision), initial };
}

async function reportStored(
  terminal: Terminal,
  options: ManagementOptions,
  answer: FeedAnswer,
  secret: string | undefined,
): Promise<void> {
  const { name, state, sink } = answer.json;
  if (secret !== undefined && options.output !== 'json') await write(terminal, `${secret}\n`);
  const next = state === 'paused' || state === 'lost' ? `; it is ${state} until \`cairn feed resume\`` : '';
  const once = secret === undefined ? '' : '\nThe secret signs its batches. It is not shown again.';
  const message = `the feed ${name} delivers to ${printable(sinkText(sink))}${next}${once}`;
  await writeOutcome(terminal, options.output, answer.text, message);
}
