// Sends one HTTP request to a running service, for `tidegate check` and `tidegate ready`.

import { redactText } from "../config/redact.ts";
import { sayDuration } from "../words.ts";

const DEADLINE_MS = 10_000;

/** A response of a server, which may be another program's. */
export interface ServiceResponse {
  readonly url: string;
  readonly status: number;
  readonly ok: boolean;
  readonly text: string;
  /** The text parsed as JSON; undefined if it is not valid JSON. */
  readonly body: unknown;
}

/** Sends the request; returns the response, or the reason why there is none. */
export async function askService(
  url: string,
  path: string,
  request: RequestInit = {},
): Promise<ServiceResponse | { readonly problem: string }> {
  const base = readUrl(url);
  if (base === undefined) {
    const right = "an address without user or password, such as http://127.0.0.1:8080";
    return { problem: `--url must be ${right}, got "${redactText(url)}"` };
  }
  try {
    const signal = AbortSignal.timeout(DEADLINE_MS);
    const response = await fetch(`${base}${path}`, { ...request, signal });
    const text = await response.text();
    return { url: base, status: response.status, ok: response.ok, text, body: parse(text) };
  } catch (error) {
    return { problem: describeFailure(base, error) };
  }
}

/** Describes a response that is not the expected one. */
export function describeRefusal({ url, status, body }: ServiceResponse): string {
  const problem = body as { detail?: unknown } | null | undefined;
  if (typeof problem?.detail === "string") return problem.detail;
  return `${url} returned ${status}, but no answer of Tidegate. Is this the address of another service?`;
}

function readUrl(text: string): string | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const http = url?.protocol === "http:" || url?.protocol === "https:";
  return http && url.username === "" && url.password === ""
    ? url.href.replace(/\/+$/, "")
    : undefined;
}

function describeFailure(base: string, error: unknown): string {
  const { name, message, cause } = error as Error & { cause?: { code?: string; message?: string } };
  if (name === "TimeoutError") return `${base} did not answer within ${sayDuration(DEADLINE_MS)}`;
  if (cause?.message === "bad port") {
    const why = "web clients block its port (fetch.spec.whatwg.org, port blocking)";
    return `cannot send a request to ${base}: ${why}.\nChoose another port for the service.`;
  }
  const detail = cause?.code?.startsWith("ERR_SSL_") ? cause.code : (cause?.message ?? message);
  const reason = cause?.code === "ECONNREFUSED" ? "" : ` (${detail})`;
  return (
    `nothing answers at ${base}${reason}.\n` +
    "Start the service with `tidegate serve`, or pass its address with --url."
  );
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
