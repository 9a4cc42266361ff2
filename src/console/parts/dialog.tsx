import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useId, useRef } from 'preact/hooks';
import { Button } from './button.tsx';

interface DialogProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
  readonly isWide?: boolean;
}

/** A modal dialog that traps the focus and restores it on closing. Esc or a click outside closes the dialog. */
export function Dialog({ title, onClose, children, isWide = false }: DialogProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useEffect(() => {
    const { current } = dialog;
    current?.showModal();
    return () => current?.close();
  }, []);
  return (
    <dialog
      ref={dialog}
      class={isWide ? 'wide' : ''}
      aria-labelledby={titleId}
      onCancel={(event) => {
        event.preventDefault();
        onClose();
      }}
      // Chromium closes a dialog at the second Esc, even if `onClose` has refused.
      onClose={() => dialog.current?.isConnected === true && dialog.current.showModal()}
      onPointerDown={(event) => {
        if (event.target === dialog.current) onClose();
      }}
    >
      <div class="dialog-body">
        <header>
          <h2 id={titleId}>{title}</h2>
          <Button icon="close" label="Close" onClick={onClose} />
        </header>
        {children}
      </div>
    </dialog>
  );
}

/** A dialog that only shows information. */
export function Notice({ children, ...dialog }: DialogProps): JSX.Element {
  return (
    <Dialog {...dialog}>
      <div class="prose">{children}</div>
      <footer class="dialog-actions">
        <Button kind="primary" onClick={dialog.onClose}>
          Done
        </Button>
      </footer>
    </Dialog>
  );
}
