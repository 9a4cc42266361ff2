import type { JSX } from 'preact';
import { Field, Select } from './fields.js';

interface SseFieldsProps {
  readonly field: (name: 'sse' | 'sseKmsKeyId') => {
    readonly value: string;
    readonly onInput: (value: string) => void;
  };
}

const ALGORITHMS: Readonly<Record<string, string>> = {
  '': "The bucket's default",
  AES256: 'AES256',
  'aws:kms': 'aws:kms',
};

/** The server-side encryption of a backup or a feed in S3. */
export function SseFields({ field }: SseFieldsProps): JSX.Element {
  const [sse, key] = [field('sse'), field('sseKmsKeyId')];
  const choose = (algorithm: string): void => {
    sse.onInput(algorithm);
    key.onInput('');
  };
  return (
    <>
      <Select label="Server-side encryption" value={sse.value} options={ALGORITHMS} onChange={choose} />
      {sse.value === 'aws:kms' && (
        <Field label="KMS key" {...key} hint="Its id, alias or ARN. Empty: the default key." />
      )}
    </>
  );
}
