import type { ComponentChildren, JSX } from 'preact';

interface CardProps {
  /** The heading gets the id `NAME-title`. */
  readonly name: string;
  readonly title: string;
  readonly children: ComponentChildren;
}

export function Card({ name, title, children }: CardProps): JSX.Element {
  return (
    <section class="card" aria-labelledby={`${name}-title`}>
      <h2 id={`${name}-title`}>{title}</h2>
      {children}
    </section>
  );
}
