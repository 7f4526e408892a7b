// Calls of the admin API, with the token of this browser tab.

import { useEffect, useState } from "preact/hooks";

const TOKEN = "tidegate-token";
const TIMEOUT_MS = 15_000;

/** The status is 0 if no answer arrived. */
export interface Problem {
  status: number;
  detail: string;
  field?: string;
}

/** The result of a request. While a resource is polled, it may have both its last data and a problem. */
interface Answer<T> {
  data?: T;
  problem?: Problem;
}

interface CallOptions {
  method?: string;
  body?: object;
  read?: "json" | "blob";
}

export const hasToken = () => sessionStorage.getItem(TOKEN) !== null;

/** Stores or deletes the token. The reload removes all data of the previous caller. */
export function setToken(token?: string) {
  if (token === undefined) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
  location.reload();
}

/** Sends a request to a path below /admin/v1/. Never rejects. */
export async function call<T>(
  path: string,
  { method = "GET", body, read = "json" }: CallOptions = {},
): Promise<Answer<T>> {
  try {
    const response = await fetch(`admin/v1/${path}`, {
      method,
      headers: {
        ...(hasToken() && { Authorization: `Bearer ${sessionStorage.getItem(TOKEN)}` }),
        ...(body && { "Content-Type": "application/json" }),
      },
      body: body ? JSON.stringify(body) : null,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (response.ok) return { data: await response[read]() };
    const { status } = response;
    // The error page of a proxy is not JSON.
    const { detail, field } = await response.json().catch(() => ({}));
    return {
      problem: { status, field, detail: detail ?? `The request failed with status ${status}.` },
    };
  } catch {
    const doubt = body ? " The change may have been made: see Changes before you retry." : "";
    return { problem: { status: 0, detail: `The service does not answer.${doubt}` } };
  }
}

export const isAccessProblem = (problem: Problem | undefined) =>
  problem?.status === 401 || problem?.status === 403;

/**
 * Polls a resource while the tab is visible, until the service rejects the caller. Keeps the last data if a request
 * fails. A new value of `version` causes a request at once.
 */
export function useResource<T>(path: string, version: unknown, everyMs = 2_000): Answer<T> {
  const [state, setState] = useState<Answer<T>>({});
  useEffect(() => {
    let isActive = true;
    let timer = 0;
    const poll = async () => {
      const answer = await call<T>(path);
      if (!isActive) return;
      setState((last) => (answer.problem ? { ...last, ...answer } : answer));
      if (!isAccessProblem(answer.problem)) timer = window.setTimeout(pollIfVisible, everyMs);
    };
    const pollIfVisible = () => {
      if (document.hidden) document.addEventListener("visibilitychange", poll, { once: true });
      else poll();
    };
    poll();
    return () => {
      isActive = false;
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", poll);
    };
  }, [path, version, everyMs]);
  return state;
}
