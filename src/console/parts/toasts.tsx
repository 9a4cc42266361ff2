import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { Button } from './button.tsx';
import { describedError } from './states.tsx';

interface Toast {
  readonly id: number;
  readonly text: string;
  readonly action?: { readonly label: string; readonly run: () => Promise<void> | void };
  readonly isError: boolean;
}

const toasts = signal<readonly Toast[]>([]);
const SHOWN_MS = 6_000;
/** Gives the user time to notice a mistake and undo it. */
const WITH_ACTION_MS = 20_000;
let lastId = 0;

export function showToast(text: string, action?: Toast['action']): void {
  add({ text, isError: false, ...(action === undefined ? {} : { action }) });
}

export function showError(error: unknown): void {
  const { title, text } = describedError(error);
  showWarning(`${title}: ${text}`);
}

export function showWarning(text: string): void {
  add({ text, isError: true });
}

function add(toast: Omit<Toast, 'id'>): void {
  const id = ++lastId;
  toasts.value = [...toasts.value.slice(-2), { ...toast, id }];
  setTimeout(() => remove(id), toast.action === undefined && !toast.isError ? SHOWN_MS : WITH_ACTION_MS);
}

function remove(id: number): void {
  toasts.value = toasts.value.filter((toast) => toast.id !== id);
}

export function Toasts(): JSX.Element {
  return (
    <div class="toasts" role="status" aria-live="polite">
      {toasts.value.map(({ id, text, action, isError }) => (
        <div key={id} class={`toast${isError ? ' error' : ''}`}>
          <span>{text}</span>
          {action !== undefined && (
            <Button
              kind="quiet"
              onClick={({ detail: clicks }) => {
                // The second click of a double click lands on the message that has moved to this place.
                if (clicks > 1) return;
                remove(id);
                void (async () => action.run())().catch(showError);
              }}
            >
              {action.label}
            </Button>
          )}
          <Button icon="close" label="Dismiss" onClick={() => remove(id)} />
        </div>
      ))}
    </div>
  );
}
