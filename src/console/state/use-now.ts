import { useEffect, useState } from 'preact/hooks';
import { clusterNow } from '../api/cluster-time.ts';

/** The cluster's time, once a second. */
export function useNow(): number {
  const [now, setNow] = useState(clusterNow);
  useEffect(() => {
    const timer = setInterval(() => setNow(clusterNow()), 1_000);
    return () => clearInterval(timer);
  }, []);
  return now;
}
