import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { createFeedCall, readFeeds, type FeedList } from '../api/feeds.ts';
import { createFeedSnippets } from '../code/admin-snippets.ts';
import { Code } from '../code/code-block.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Notice } from '../parts/dialog.tsx';
import { Field, Select } from '../parts/fields.tsx';
import { S3Fields } from '../parts/s3-fields.tsx';
import { visible } from '../parts/text.ts';
import { showToast, showWarning } from '../parts/toasts.tsx';
import { useIsMounted } from '../state/use-is-mounted.ts';
import { ApiError, send } from '../api/request.ts';
import {
  asShown,
  definitionOf,
  EMPTY_FORM,
  hasSecret,
  isFiles,
  sinkKindOf,
  whyNotCreated,
  type FeedForm,
  type SinkKind,
} from './feed-form.ts';
import { StartFields } from './start-fields.tsx';

interface NewFeedDialogProps {
  readonly list: FeedList;
  readonly onCreated: () => void;
  readonly onClose: () => void;
}

type Bind = (name: keyof FeedForm) => { readonly value: string; readonly onInput: (value: string) => void };

const CONTENTS = { values: 'The value', prev: 'The value and the previous value', keysOnly: 'Only the key' };

/** Creates a feed and shows its secret, which is only in the state of this dialog. */
export function NewFeedDialog({ list, onCreated, onClose }: NewFeedDialogProps): JSX.Element {
  const [typed, setTyped] = useState(EMPTY_FORM);
  const [secret, setSecret] = useState<string | null>(null);
  const isSent = useRef(false);
  const isMounted = useIsMounted();
  const form = asShown(typed);
  if (secret !== null) return <ShownOnce name={form.name} secret={secret} onClose={onClose} />;

  const change = (members: Partial<FeedForm>): void => setTyped((last) => ({ ...last, ...members }));
  const field: Bind = (name) => ({ value: form[name], onInput: (value) => change({ [name]: value }) });
  const kind = sinkKindOf(form.to);
  const definition = definitionOf(form);
  const taken = list.items.map(({ name }) => name);
  const blocked = whyNotCreated(form, taken);
  const create = async (): Promise<void> => {
    isSent.current = true;
    let made: string | undefined;
    try {
      await refuseExisting(form.name);
      made = (await send(createFeedCall(form.name, definition))).secret;
    } catch (error) {
      isSent.current = false;
      throw error;
    }
    onCreated();
    if (made === undefined) {
      showToast(`Created the feed ${form.name}`);
      onClose();
    } else if (isMounted()) setSecret(made);
    else showWarning(`You left before the secret of ${form.name} was shown. Delete the feed, and create it again.`);
  };
  return (
    <Confirm
      title="New feed"
      action="Create the feed"
      blocked={blocked}
      {...(blocked === null && !hasSecret(definition.sink) && { snippets: createFeedSnippets(form.name, definition) })}
      // Once the request is sent the dialog stays, or there would be a secret that nobody has seen.
      onClose={() => isSent.current || onClose()}
      onConfirm={create}
    >
      <div class="field-row">
        <Field label="Name" {...field('name')} placeholder="orders" isFirst />
        <Field label="Prefix" {...field('prefix')} placeholder="Empty: all keys" />
      </div>
      <Field
        label="Filter"
        {...field('filter')}
        placeholder='{"status":"paid"}'
        hint="Optional. Deliver only values that match this JSON filter, written as in a query."
      />
      <Field
        label="Sink"
        {...field('to')}
        suggestions={list.allowed}
        hint={visible(`This node allows ${list.allowed.join(', ')}, and paths under them.`)}
      />
      <SinkFields kind={kind} field={field} />
      <StartFields form={form} isFiles={isFiles(kind)} onChange={change} />
      {!isFiles(kind) && (
        <Select
          label="Each change has"
          value={form.content}
          options={CONTENTS}
          onChange={(content) => change({ content })}
        />
      )}
    </Confirm>
  );
}

/** The PUT would move a feed that somebody has just created to this sink. */
async function refuseExisting(name: string): Promise<void> {
  const { items } = await readFeeds(new AbortController().signal);
  if (items.some((feed) => feed.name === name))
    throw new ApiError(0, 'changed_meanwhile', `Somebody has created the feed ${name} meanwhile.`);
}

function SinkFields({ kind, field }: { readonly kind: SinkKind | null; readonly field: Bind }): JSX.Element | null {
  const stored = 'Optional. All nodes store this secret, unencrypted unless they encrypt their data.';
  if (kind === 'webhook') {
    return (
      <>
        <Field label="Header" {...field('headerName')} />
        <Field label="Header value" type="password" {...field('headerValue')} placeholder="Bearer …" hint={stored} />
      </>
    );
  }
  if (kind === 'nats') {
    return (
      <>
        <Field
          label="Subject"
          {...field('subject')}
          hint="The NATS subject to publish to. A JetStream stream must be configured to store it."
        />
        <Field label="Token" type="password" {...field('token')} hint={stored} />
      </>
    );
  }
  return kind === 's3' ? <S3Fields field={field} secretHint={stored} /> : null;
}

interface ShownOnceProps {
  readonly name: string;
  readonly secret: string;
  readonly onClose: () => void;
}

function ShownOnce({ name, secret, onClose }: ShownOnceProps): JSX.Element {
  return (
    <Notice title={`The secret of the feed ${name}`} onClose={onClose}>
      <p>
        <strong>Copy it now: it is not shown again.</strong> Your webhook uses this secret to verify the signature of
        each batch, with any Standard Webhooks library.
      </p>
      <Code text={secret} label="Copy the secret" />
      <p class="note">
        <code>cairn feed update {name} --new-secret</code> generates a new secret.
      </p>
    </Notice>
  );
}
