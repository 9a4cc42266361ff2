// What the user has typed into the dialogs of feeds, and the requests that follow from it.
import type { FeedStartJson, SinkJson } from '../../base/feed-json.ts';
import type { FeedDefinition } from '../../client/management/bodies.ts';
import { fromRelaxedJson } from '../../encoding/text/relaxed-json.ts';
import { syntaxProblem } from '../json/syntax.ts';

export interface StartForm {
  readonly start: 'now' | 'since' | 'initial';
  /** A revision or an RFC 3339 time. */
  readonly since: string;
}

export interface FeedForm extends StartForm {
  readonly name: string;
  readonly prefix: string;
  readonly filter: string;
  readonly content: 'values' | 'prev' | 'keysOnly';
  readonly to: string;
  readonly headerName: string;
  readonly headerValue: string;
  readonly subject: string;
  readonly token: string;
  readonly endpoint: string;
  readonly region: string;
  readonly sse: string;
  readonly sseKmsKeyId: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

export const EMPTY_FORM: FeedForm = {
  name: '',
  prefix: '',
  filter: '',
  content: 'values',
  start: 'now',
  since: '',
  to: '',
  headerName: 'Authorization',
  headerValue: '',
  subject: '',
  token: '',
  endpoint: '',
  region: '',
  sse: '',
  sseKmsKeyId: '',
  accessKeyId: '',
  secretAccessKey: '',
};

export type SinkKind = 'webhook' | 'nats' | 's3' | 'folder';

const KINDS: readonly (readonly [RegExp, SinkKind])[] = [
  [/^https?:\/\/./i, 'webhook'],
  [/^(?:nats|tls):\/\/./i, 'nats'],
  [/^s3:\/\/./i, 's3'],
  [/^(?:file:\/\/)?\//i, 'folder'],
];

export function sinkKindOf(address: string): SinkKind | null {
  return KINDS.find(([pattern]) => pattern.test(address.trim()))?.[1] ?? null;
}

export function isFiles(kind: SinkKind | null): boolean {
  return kind === 's3' || kind === 'folder';
}

/** A file sink supports neither the initial state nor a choice of content, so the dialog hides these fields. */
export function asShown(form: FeedForm): FeedForm {
  if (!isFiles(sinkKindOf(form.to))) return form;
  return { ...form, content: 'values', start: form.start === 'initial' ? 'now' : form.start };
}

/** Why the form is not ready to be sent, or null. The node checks the rest. */
export function whyNotCreated(form: FeedForm, taken: readonly string[]): string | null {
  const { name, filter, to, subject, accessKeyId, secretAccessKey } = form;
  const kind = sinkKindOf(to);
  if (!/^[A-Za-z0-9][\w.-]{0,63}$/.test(name)) return 'Type a name of up to 64 letters, digits and . _ -';
  if (taken.includes(name)) return `There is a feed ${name} already`;
  if (filter.trim() !== '' && syntaxProblem(fromRelaxedJson(filter).json) !== null)
    return 'The filter is not valid JSON';
  if (kind === null) return 'Type a sink: https://hooks.example/path, nats://host:4222, s3://bucket/prefix or /folder';
  if (kind === 'nats' && subject.trim() === '') return 'Type a subject first';
  if (kind === 's3' && (accessKeyId === '') !== (secretAccessKey === ''))
    return 'Enter both the access key ID and the secret, or neither';
  return whyNoStart(form);
}

export function whyNoStart({ start, since }: StartForm): string | null {
  return start === 'since' && since.trim() === '' ? 'Type a time or a revision first' : null;
}

export function feedStartOf({ start, since }: StartForm): FeedStartJson {
  if (start !== 'since') return start === 'initial' ? { initial: true } : {};
  return { since: /^\s*\d+\s*$/.test(since) ? Number(since) : since.trim() };
}

export function definitionOf(form: FeedForm): FeedDefinition {
  const { prefix, filter, content } = form;
  return {
    prefix,
    filter: fromRelaxedJson(filter).json.trim() || undefined,
    sink: sinkOf(form),
    ...feedStartOf(form),
    ...(content !== 'values' && { [content]: true }),
  };
}

/** A URL may have a secret in front of its host or in its query. */
export function hasSecret(sink: SinkJson): boolean {
  if (sink.type === 'files') return sink.secretAccessKey !== undefined || /[@?]/.test(sink.address + sink.endpoint);
  return 'token' in sink || 'headers' in sink || /[@?]/.test(sink.url);
}

function sinkOf(form: FeedForm): SinkJson {
  const { to, headerName, headerValue, subject, token, endpoint, region, accessKeyId, secretAccessKey } = form;
  const [address, kind] = [to.trim(), sinkKindOf(to)];
  const headers = filled({ [headerName.trim()]: headerValue });
  if (kind === 'webhook') return { type: 'webhook', url: address, ...(headerValue !== '' && { headers }) };
  if (kind === 'nats') return { type: 'nats', url: address, subject: subject.trim(), ...filled({ token }) };
  const store = { endpoint, region, sse: form.sse, sseKmsKeyId: form.sseKmsKeyId, accessKeyId, secretAccessKey };
  return { type: 'files', address, ...(kind === 's3' && filled(store)) };
}

function filled(fields: Readonly<Record<string, string>>): Record<string, string> {
  const trimmed = Object.entries(fields).map(([name, text]) => [name, text.trim()] as const);
  return Object.fromEntries(trimmed.filter(([, text]) => text !== ''));
}
