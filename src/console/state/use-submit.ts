import { useState } from 'preact/hooks';

/** Runs the action of a form. After a success the form stays busy, because it is about to close. */
export function useSubmit(action: () => Promise<void>) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>(null);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    setBusy(true);
    setError(null);
    action().catch((thrown: unknown) => {
      setError(thrown);
      setBusy(false);
    });
  };
  return { isBusy, error, onSubmit };
}
