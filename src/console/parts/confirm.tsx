import type { ComponentChildren, JSX } from 'preact';
import { useRef } from 'preact/hooks';
import type { Snippets } from '../code/snippets.ts';
import { SameAsCode } from '../code/code-block.tsx';
import { useSubmit } from '../state/use-submit.ts';
import { Button } from './button.tsx';
import { Dialog } from './dialog.tsx';
import { Failure } from './states.tsx';

interface ConfirmProps {
  readonly title: string;
  /** What will happen. */
  readonly children: ComponentChildren;
  readonly action: string;
  readonly isDangerous?: boolean;
  readonly blocked?: string | null;
  /** The same action for a terminal or a program. */
  readonly snippets?: Snippets;
  readonly onConfirm: () => Promise<void>;
  readonly onClose: () => void;
}

/** Asks for confirmation before an action. If the action fails, the dialog stays open and shows the error. */
export function Confirm(props: ConfirmProps): JSX.Element {
  const { title, children, action, isDangerous = false, blocked = null, snippets, onConfirm, onClose } = props;
  const wasCancelled = useRef(false);
  const cancel = (): void => {
    wasCancelled.current = true;
    onClose();
  };
  const { isBusy, error, onSubmit } = useSubmit(async () => {
    await onConfirm();
    // A second call would close the dialog that the user has opened while waiting.
    if (!wasCancelled.current) onClose();
  });
  return (
    <Dialog title={title} onClose={cancel}>
      <form onSubmit={onSubmit}>
        <div class="prose">{children}</div>
        {error !== null && <Failure error={error} isSmall />}
        {snippets !== undefined && <SameAsCode snippets={snippets} />}
        <footer class="dialog-actions">
          <Button onClick={cancel}>Cancel</Button>
          <Button type="submit" kind={isDangerous ? 'danger' : 'primary'} isBusy={isBusy} blocked={blocked}>
            {action}
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}
