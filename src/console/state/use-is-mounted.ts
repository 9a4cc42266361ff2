import { useLayoutEffect, useRef } from 'preact/hooks';

/** Returns a check for code that runs after a response, when the user may have left the component. */
export function useIsMounted(): () => boolean {
  const isMounted = useRef(true);
  useLayoutEffect(() => () => void (isMounted.current = false), []);
  return () => isMounted.current;
}
