import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Icon, type IconName } from './icons.tsx';

interface ButtonProps {
  readonly onClick?: (event: MouseEvent) => void;
  readonly icon?: IconName;
  /** Default: `quiet` for an icon alone, else `plain`. */
  readonly kind?: 'plain' | 'primary' | 'danger' | 'quiet';
  /**
   * Why the button is disabled. A phone has no tooltips, so the reason stands beside a submit button,
   * and any other button shows it when it is pressed.
   */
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
  const [isAsked, setAsked] = useState(false);
  const hint = blocked ?? title ?? label;
  return (
    <>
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
          setAsked(blocked !== null && type !== 'submit');
        }}
      >
        {icon !== undefined && <Icon name={icon} />}
        {children !== undefined && <span>{children}</span>}
      </button>
      {blocked !== null && type === 'submit' && <small class="reason">{blocked}</small>}
      {blocked !== null && isAsked && (
        <span
          class="toast"
          role="alert"
          popover="auto"
          ref={showPopover}
          onToggle={({ newState }) => setAsked(newState === 'open')}
        >
          {blocked}
        </span>
      )}
    </>
  );
}

/** A popover lies above an open dialog, and closes at the next click. */
function showPopover(element: HTMLElement | null): void {
  element?.showPopover();
}
