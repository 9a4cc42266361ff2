import type { JSX } from 'preact';
import type { NodeAnswers } from '../../base/cluster-json.ts';

export function MissingNodes({
  answers,
}: {
  readonly answers: Pick<NodeAnswers<never>, 'unreachable'> | null;
}): JSX.Element {
  return (
    <>
      {answers?.unreachable.map(({ id, reason }) => (
        <p key={id} class="note">
          Node {id} is missing: {reason}.
        </p>
      ))}
    </>
  );
}
