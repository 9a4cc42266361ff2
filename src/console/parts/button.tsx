import type { ComponentChildren, JSX } from 'preact';
import { Icon, type IconName } from './icons.js';

interface ButtonProps {
  readonly onClick?: (event: MouseEvent) => void;
  readonly icon?: IconName;
  /** Default: `quiet` for an icon alone, else `plain`. */
  readonly kind?: 'plain' | 'primary' | 'danger' | 'quiet';
  /** Why the button is disabled. It stays focusable, so that keyboard users can read the reason too. */
  readonly blocked?: string | null;
  readonly isBusy?: boolean;
  readonly title?: string;
  readonly type?: 'button' | 'submit';
  /** The accessible name if there is only an icon. */
  readonly label?: string;
  readonly isPressed?: boolean;
  readonly children?: ComponentChildren;
}

export function Button(props: ButtonProps): JSX.Element {
  const { onClick, icon, blocked = null, isBusy = false, title, type = 'button', label, isPressed } = props;
  const { children, kind = children === undefined ? 'quiet' : 'plain' } = props;
  const isOff = blocked !== null || isBusy;
  const hint = blocked ?? title ?? label;
  return (
    <button
      type={type}
      class={`button ${kind}${children === undefined ? ' only-icon' : ''}`}
      aria-disabled={isOff || undefined}
      aria-pressed={isPressed}
      aria-label={label}
      aria-busy={isBusy || undefined}
      aria-description={blocked ?? undefined}
      title={hint}
      onClick={(event) => {
        if (!isOff) onClick?.(event);
        else event.preventDefault();
      }}
    >
      {icon !== undefined && <Icon name={icon} />}
      {children !== undefined && <span>{children}</span>}
    </button>
  );
}
