// Requests to the admin API, with the token of this browser tab.

const TOKEN_STORAGE_KEY = "tidegate-token";
const TIMEOUT_MS = 15_000;

/** The reason why a request has failed. */
export interface Problem {
  /** The HTTP status. Absent if no response arrived. */
  status?: number;
  detail: string;
  /** The field of the request that the service rejected. */
  field?: string;
}

/** A single request has either data or a problem. A polled resource may have both: its last data, and a new problem. */
export interface ApiResult<T> {
  data?: T;
  problem?: Problem;
}

interface RequestOptions {
  method?: string;
  body?: object;
  /** Set if a request with a body changes nothing. */
  onlyReads?: boolean;
  responseType?: "json" | "blob";
}

/** Sends a request to a path below /admin/v1/. Never rejects. */
export async function callApi<T>(
  path: string,
  { method = "GET", body, onlyReads, responseType = "json" }: RequestOptions = {},
): Promise<ApiResult<T>> {
  try {
    const headers = new Headers();
    if (hasToken()) headers.set("Authorization", `Bearer ${readToken()}`);
    if (body) headers.set("Content-Type", "application/json");

    const response = await fetch(`admin/v1/${path}`, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (!response.ok) return { problem: await readProblem(response) };
    return { data: await response[responseType]() };
  } catch {
    // The service may have applied a change although its response was lost.
    const caveat =
      body && !onlyReads ? " The change may have been made: see Changes before you retry." : "";
    return { problem: { detail: `The service does not answer.${caveat}` } };
  }
}

async function readProblem(response: Response): Promise<Problem> {
  const { status } = response;
  // The error page of a proxy is not JSON.
  const { detail, field } = await response.json().catch(() => ({}));
  return { status, field, detail: detail ?? `The request failed with status ${status}.` };
}

export const isAccessProblem = (problem: Problem | undefined) =>
  problem?.status === 401 || problem?.status === 403;

const readToken = () => sessionStorage.getItem(TOKEN_STORAGE_KEY);

export const hasToken = () => readToken() !== null;

/** Like signOut(), it clears the storage and reloads the page, so that no data of the previous caller remains. */
export function signIn(token: string) {
  sessionStorage.clear();
  sessionStorage.setItem(TOKEN_STORAGE_KEY, token);
  location.reload();
}

/** Signs in if the URL is a link from the service's banner. The token leaves the address bar and the tab's history. */
export function signInByLink(): boolean {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!location.hash.startsWith("#token=") || !token) return false;

  history.replaceState(null, "", "#/");
  signIn(token);
  return true;
}

export function signOut() {
  sessionStorage.clear();
  location.reload();
}
