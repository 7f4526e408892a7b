// GitHub has a *secondary* rate limit, which applies to all quotas of an account. It may deny a call with a 403 that
// only the body tells from a missing permission, and without a time. It then demands a minute's pause, and may ban a
// client that goes on: https://docs.github.com/rest/using-the-rest-api/rate-limits-for-the-rest-api

import { waitAtMost } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";

export const SECONDARY_BACKOFF_MS = 60_000;

/** Older versions of GitHub Enterprise use the second name. */
const SECONDARY_MESSAGE = /secondary rate limit|abuse detection/i;
/** The message is short, and arrives with the headers. */
const BODY_TIMEOUT_MS = 2_000;

/** Whether the secondary limit has denied a call. The response's body stays unread. */
export async function isSecondaryLimit(response: Response): Promise<boolean> {
  const { status, headers } = response;
  const isFromGitHub = headers.has("x-ratelimit-resource") || headers.has("x-github-request-id");
  if (!isFromGitHub || (status !== 403 && status !== 429)) return false;

  const asksForWait = status === 429 || headers.has("retry-after");
  if (asksForWait && headers.get("x-ratelimit-remaining") !== "0") return true;

  const body = response.clone().text();
  const message = await waitAtMost(BODY_TIMEOUT_MS, systemTimer, body).catch(() => "");
  return SECONDARY_MESSAGE.test(`${message}`);
}
