// Keeps a resource of the admin API up to date by polling.

import { useEffect, useState } from "preact/hooks";
import { type ApiResult, callApi, isAccessProblem } from "./api.ts";

export const SLOW_POLL_MS = 10_000;

interface PollOptions {
  /** A new value causes a request at once. */
  refreshKey?: string;
  intervalMs?: number;
}

/** Polls while the tab is visible, until the service rejects the caller. Keeps the last data if a request fails. */
export function useResource<T>(
  path: string,
  { refreshKey, intervalMs = 2_000 }: PollOptions = {},
): ApiResult<T> {
  const [state, setState] = useState<ApiResult<T>>({});

  useEffect(() => {
    let isCancelled = false;
    let timer: number | undefined;

    async function poll() {
      const result = await callApi<T>(path);
      if (isCancelled) return;

      setState((previous) => (result.problem ? { ...previous, ...result } : result));
      if (!isAccessProblem(result.problem)) timer = window.setTimeout(pollWhenVisible, intervalMs);
    }

    function pollWhenVisible() {
      if (document.hidden) document.addEventListener("visibilitychange", poll, { once: true });
      else poll();
    }

    poll();
    return () => {
      isCancelled = true;
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", poll);
    };
  }, [path, refreshKey, intervalMs]);

  return state;
}
