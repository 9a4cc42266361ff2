import type { ComponentChildren, JSX } from 'preact';
import { ApiError } from '../api/request.ts';
import { violationsOf, violationText } from '../api/schemas.ts';
import { Button } from './button.tsx';
import { Icon, type IconName } from './icons.tsx';

interface EmptyProps {
  readonly icon: IconName;
  readonly title: string;
  readonly children?: ComponentChildren;
}

/** What a view shows when there is nothing to show, and what to do about it. */
export function Empty({ icon, title, children }: EmptyProps): JSX.Element {
  return (
    <div class="state">
      <span class="state-icon">
        <Icon name={icon} size={22} />
      </span>
      <h2>{title}</h2>
      {children}
    </div>
  );
}

export function Loading({ what }: { readonly what: string }): JSX.Element {
  return (
    <div class="loading" role="status" aria-label={`Loading ${what}`}>
      <i />
      <i />
      <i />
      <i />
    </div>
  );
}

interface FailureProps {
  readonly error: unknown;
  readonly onRetry?: () => void;
  readonly retryLabel?: string;
  readonly isSmall?: boolean;
}

const TITLES: Readonly<Record<string, string>> = {
  forbidden: 'You lack the right to see this',
  no_answer: 'No connection',
  no_cookie: 'The browser did not keep your login',
  unauthenticated: 'Not logged in',
  history_gone: 'This time is no longer in the history',
  unavailable: 'Not available now',
  schema_violation: 'The value does not fit its schema',
  read_only: 'Read-only mode',
  not_mirrored: 'Not on this edge',
  precondition_failed: 'Somebody has changed the key, so it stays as it is',
  changed_meanwhile: 'Nothing was overwritten',
  expired: 'This value has expired',
};

export function Failure({ error, onRetry, retryLabel = 'Try again', isSmall = false }: FailureProps): JSX.Element {
  const { code, title, text } = describedError(error);
  const icon = code === 'forbidden' || code === 'read_only' ? 'lock' : 'warning';
  const violations = violationsOf(error).map(violationText);
  if (isSmall) {
    return (
      <div class="failure" role="alert">
        <Icon name={icon} />
        <div>
          <strong>{title}:</strong> {text}
          {violations.length > 0 && (
            <ul class="violations" tabIndex={0}>
              {violations.map((violation) => (
                <li key={violation}>{violation}</li>
              ))}
            </ul>
          )}
        </div>
      </div>
    );
  }
  return (
    <div role="alert">
      <Empty icon={icon} title={title}>
        <p>{text}</p>
        {onRetry !== undefined && code !== 'forbidden' && (
          <Button icon="refresh" onClick={onRetry}>
            {retryLabel}
          </Button>
        )}
      </Empty>
    </div>
  );
}

/** Stands in for something that is not loaded: because it is under way, or because of `error`. */
export function Pending({ what, ...failure }: FailureProps & { readonly what: string }): JSX.Element {
  return failure.error === null ? <Loading what={what} /> : <Failure {...failure} />;
}

export function describedError(error: unknown): { code: string; title: string; text: string } {
  if (!(error instanceof ApiError)) {
    return {
      code: 'internal',
      title: 'Something went wrong',
      text: error instanceof Error ? error.message : String(error),
    };
  }
  const { code, message, details } = error;
  const title = TITLES[code] ?? (typeof details['title'] === 'string' ? details['title'] : 'That did not work');
  const user = typeof details['user'] === 'string' ? details['user'] : null;
  const right = typeof details['right'] === 'string' ? details['right'] : null;
  const isMissingRight = code === 'forbidden' && user !== null && right !== null;
  const text = isMissingRight
    ? `${user} lacks the right "${right}" here. An administrator can add it to a role of ${user}.`
    : sentence(message);
  return { code, title, text };
}

/** The first letter stays as it is, because a message may begin with a name, in which case matters. */
function sentence(text: string): string {
  return /[.!?]$/.test(text) ? text : `${text}.`;
}

export function PendingPage(props: Parameters<typeof Pending>[0]): JSX.Element {
  return (
    <main class="page">
      <Pending {...props} />
    </main>
  );
}
