import type { ComponentChildren, JSX } from 'preact';
import { Field, Select } from './fields.tsx';

type FieldName = 'endpoint' | 'region' | 'sse' | 'sseKmsKeyId' | 'accessKeyId' | 'secretAccessKey';

interface S3FieldsProps {
  readonly field: (name: FieldName) => { readonly value: string; readonly onInput: (value: string) => void };
  readonly secretHint: string;
  /** Further fields, which follow the region. */
  readonly children?: ComponentChildren;
}

const ALGORITHMS: Readonly<Record<string, string>> = {
  '': "The bucket's default",
  AES256: 'AES256',
  'aws:kms': 'aws:kms',
};

/** The location, server-side encryption and credentials of a backup or a feed in S3. */
export function S3Fields({ field, secretHint, children }: S3FieldsProps): JSX.Element {
  const [sse, key] = [field('sse'), field('sseKmsKeyId')];
  const choose = (algorithm: string): void => {
    sse.onInput(algorithm);
    key.onInput('');
  };
  return (
    <>
      <Field
        label="Endpoint"
        {...field('endpoint')}
        hint="The URL of an S3-compatible service. If you leave it empty, the nodes use the endpoint in their own AWS settings, or else Amazon S3."
      />
      <Field label="Region" {...field('region')} />
      {children}
      <Select label="Server-side encryption" value={sse.value} options={ALGORITHMS} onChange={choose} />
      {sse.value === 'aws:kms' && (
        <Field label="KMS key" {...key} hint="The id, alias or ARN of the KMS key. Leave empty for the default key." />
      )}
      <Field
        label="Access key ID"
        {...field('accessKeyId')}
        hint="Leave empty to let each node use its own AWS environment variables, ~/.aws files or IAM role."
      />
      <Field label="Secret access key" type="password" {...field('secretAccessKey')} hint={secretHint} />
    </>
  );
}
