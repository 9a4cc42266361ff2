import { useState } from 'preact/hooks';
import { showError } from '../parts/toasts.tsx';
import { useIsMounted } from './use-is-mounted.ts';

/**
 * Runs the action of a form. After a success the form stays busy, because it is about to close.
 * If the user has left the form, a toast reports the error.
 */
export function useSubmit(action: () => Promise<void>) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>(null);
  const isMounted = useIsMounted();
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    setBusy(true);
    setError(null);
    action().catch((thrown: unknown) => {
      const wasStopped = thrown instanceof DOMException && thrown.name === 'AbortError';
      if (!isMounted() && !wasStopped) showError(thrown);
      setError(thrown);
      setBusy(false);
    });
  };
  return { isBusy, error, onSubmit };
}
