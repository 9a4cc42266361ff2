// The JSON schemas of the calls for feeds in /openapi.json. base/feed-json.ts has the same as types.

import { FEED_STATES } from '../../../../base/feed-json.ts';
import { DEFAULT_BATCH_BYTES, FEED_NAME, MAX_BATCH_BYTES } from '../../../../streams/feeds/definition.ts';
import { array, boolean, inPath, integer, object, revision, string, type Schema } from '../openapi-parts.ts';
import { SSE_MEMBERS } from './backup.ts';

export const FEED_NAME_PARAMETER = inPath('name', { ...string, pattern: FEED_NAME.source });

const secret: Schema = { type: ['string', 'null'], writeOnly: true };
const headers: Schema = {
  type: ['object', 'null'],
  additionalProperties: string,
  description: 'headers to send with each webhook request; their values are hidden in responses',
};

const SINK: Schema = {
  description:
    "the destination of the feed's changes; in responses, " +
    'the signing secret and any credentials, path or query string in the URL are hidden',
  examples: [{ type: 'webhook', url: 'https://hooks.example/cairn' }],
  oneOf: [
    object({ type: { const: 'webhook' }, url: string, secret: { ...string, writeOnly: true }, headers }, [
      'type',
      'url',
    ]),
    object({ type: { const: 'nats' }, url: string, subject: string, token: secret }, ['type', 'url', 'subject']),
    object(
      {
        type: { const: 'files' },
        address: {
          ...string,
          description: 'where the files are written: s3://bucket/prefix, or a folder that all nodes mount',
        },
        endpoint: string,
        region: string,
        addressing: { enum: ['path', 'virtual'] },
        ...SSE_MEMBERS,
        accessKeyId: secret,
        secretAccessKey: secret,
        sessionToken: secret,
      },
      ['type', 'address'],
    ),
  ],
};

const START = {
  since: {
    type: ['integer', 'string'],
    description: 'deliver the changes made after this revision or RFC 3339 time',
    examples: ['2026-12-26T04:00:00Z'],
  },
  initial: {
    ...boolean,
    description: 'deliver the current values of the keys before their changes',
    examples: [false],
  },
};

const DEFINITION = {
  prefix: { ...string, description: 'the key prefix; empty for all keys' },
  filter: {
    type: 'object',
    description: 'deliver only matching values; the syntax is that of a query filter',
    examples: [{ status: 'paid' }],
  },
  sink: SINK,
  prev: { ...boolean, description: 'with each change, include the value that the key had before', examples: [false] },
  keysOnly: { ...boolean, description: 'deliver the changes without their values', examples: [false] },
  maxBytes: {
    ...integer,
    minimum: 1,
    maximum: MAX_BATCH_BYTES,
    description:
      'the maximum size of a batch in bytes; a larger transaction is still delivered in one batch. ' +
      `The default is ${DEFAULT_BATCH_BYTES}, which is also the maximum for a sink of type "files"`,
  },
};

const STATUS = {
  name: string,
  state: { enum: FEED_STATES },
  revision: {
    ...revision,
    description:
      "the revision up to which the sink (the feed's destination) has confirmed all changes; " +
      '0 while a feed with `initial` is still delivering the existing values',
  },
  lagSeconds: {
    type: 'number',
    minimum: 0,
    description:
      'how far the feed is behind, in seconds: ' +
      'an upper bound on the age of the oldest change that the sink has not confirmed',
  },
  error: {
    ...string,
    description:
      'the error that keeps the feed from delivering; absent if there is none, or if a user has paused the feed',
  },
  warning: { ...string, description: 'a pattern or a bound in the filter that would be refused in a new feed' },
  failedBatch: {
    ...object({
      id: string,
      firstRevision: revision,
      lastRevision: revision,
      changes: integer,
      bytes: integer,
      keys: array(string),
    }),
    description:
      'the batch of changes that the feed has failed to deliver and is retrying; ' +
      'lists its first 10 keys if the caller has the right to read them',
  },
  run: {
    ...integer,
    description:
      'a counter that lets a receiver recognise a replay: it starts at 1, ' +
      'and increases each time the feed is restarted from another point with `since` or `initial`',
  },
  ...DEFINITION,
  user: { type: ['string', 'null'], description: 'the user whose rights the feed uses to read its keys' },
  node: {
    type: ['string', 'null'],
    description: "the id of the node that currently sends the feed's changes to the sink",
  },
};
const ALWAYS = Object.keys(STATUS).filter((name) => !['error', 'warning', 'failedBatch', 'filter'].includes(name));

export const FEED_START = object(START, []);
export const FEED_SKIP = object({
  batch: { ...string, description: "the id of the batch to skip, from failedBatch in the feed's status" },
});
export const FEED_DEFINITION = {
  ...object({ ...DEFINITION, ...START }, []),
  description: 'a new feed needs prefix and sink; in an update, omitted members are unchanged',
};
export const FEED = object(STATUS, ALWAYS);
export const STORED_FEED = object(
  {
    ...STATUS,
    secret: {
      ...string,
      description:
        'the secret for verifying the signatures of webhook requests, if this call generated one; shown only once',
    },
  },
  ALWAYS,
);
export const FEED_LIST = object(
  {
    items: array(FEED),
    allowed: {
      ...array(string),
      description:
        "the URLs, S3 prefixes and folders to which feeds may deliver, from this node's --feed-allow; " +
        'only administrators see the paths of URLs',
    },
  },
  ['items', 'allowed'],
);
