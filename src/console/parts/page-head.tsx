import type { ComponentChildren, JSX } from 'preact';

interface PageHeadProps {
  readonly title: string;
  readonly text: string;
  /** The color of the dot in front of the title. Without it there is no dot. */
  readonly level?: 'good' | 'moving' | 'warning' | 'bad' | 'stale';
  /** `status`: screen readers announce changes of the text too, not only of the title. */
  readonly role?: 'status';
  /** The buttons. */
  readonly children?: ComponentChildren;
}

export function PageHead({ title, text, level, role, children }: PageHeadProps): JSX.Element {
  return (
    <header class="page-head">
      <div class={`health ${level ?? ''}`} role={role}>
        {level !== undefined && <span class="health-dot" aria-hidden="true" />}
        <div>
          <h1 aria-live={role === undefined ? 'polite' : undefined}>{title}</h1>
          <p>{text}</p>
        </div>
      </div>
      {children && <div class="actions">{children}</div>}
    </header>
  );
}
