// One webhook: its id, its body, and an attempt to deliver it. These follow the Standard Webhooks specification,
// https://www.standardwebhooks.com.

import { createHmac, hash } from "node:crypto";
import type { Crossing } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import { type Timers, toMs } from "tidegate-control/base";

const TIMEOUT_MS = 15_000;
const SECRET_PREFIX = "whsec_";

/** It is also the form in which a node saves a waiting webhook. */
export interface WebhookMessage {
  readonly id: string;
  /** The time of the event, in ISO 8601. */
  readonly at: string;
  readonly body: string;
}

export interface Receiver {
  readonly url: string;
  /** While a secret is being replaced, there are two. Each adds a signature. */
  readonly secrets: readonly string[];
}

export interface DeliveryFailure {
  readonly reason: string;
  /** Undefined if there was no response. */
  readonly status?: number;
  readonly retryAfterMs?: number;
}

/**
 * The id follows from the event, and is not random. So it is the same if several nodes report one crossing, as under
 * gossip, or if a key crosses again after a refund. A raised limit makes a new event.
 */
export function createMessage(crossing: Crossing, at: string): WebhookMessage {
  const { policy, key, limitName, threshold, limit, periodStart } = crossing;
  const identity = JSON.stringify([policy, key, limitName, threshold, limit, periodStart]);
  return {
    id: `msg_${hash("sha256", identity).slice(0, 32)}`,
    at,
    body: JSON.stringify({ type: "threshold.reached", timestamp: at, data: crossing }),
  };
}

/** Makes one attempt. Resolves to undefined if it succeeds, and never rejects. */
export async function deliver(
  message: WebhookMessage,
  { url, secrets }: Receiver,
  { timers, signal }: { timers: Timers; signal: AbortSignal },
): Promise<DeliveryFailure | undefined> {
  const timeout = new AbortController();
  const cancelTimeout = timers.after(TIMEOUT_MS, () => timeout.abort());
  try {
    const response = await fetch(url, {
      method: "POST",
      headers: createHeaders(message, secrets, toMs(timers.timestamp())),
      body: message.body,
      // A redirect counts as a failure. Only the configuration may choose where keys are sent.
      redirect: "manual",
      signal: AbortSignal.any([signal, timeout.signal]),
    });
    await response.body?.cancel().catch(() => undefined);
    if (response.ok) return undefined;

    const { status, headers } = response;
    const retryAfterMs = parseRetryAfter(headers.get("retry-after") ?? "", timers);
    return { reason: `it answered ${status}`, status, retryAfterMs };
  } catch (error) {
    if (timeout.signal.aborted) return { reason: `no answer within ${TIMEOUT_MS / 1_000} s` };
    // The message of fetch() itself is only "fetch failed".
    const { cause = error } = error as Error;
    return { reason: messageOf(cause) || `${(cause as NodeJS.ErrnoException).code}` };
  } finally {
    cancelTimeout();
  }
}

function createHeaders({ id, body }: WebhookMessage, secrets: readonly string[], nowMs: number) {
  const timestamp = `${Math.floor(nowMs / 1_000)}`;
  const signatures = secrets.map((secret) => {
    const key = Buffer.from(secret.slice(SECRET_PREFIX.length), "base64");
    return `v1,${createHmac("sha256", key).update(`${id}.${timestamp}.${body}`).digest("base64")}`;
  });
  return {
    "content-type": "application/json",
    "user-agent": "tidegate",
    "webhook-id": id,
    "webhook-timestamp": timestamp,
    "webhook-signature": signatures.join(" "),
  };
}

/** The header has seconds or a date. Returns 0 for anything else. */
function parseRetryAfter(header: string, timers: Timers): number {
  if (/^\d+$/.test(header)) return 1_000 * Number(header);
  return toMs(header) - toMs(timers.timestamp()) || 0;
}
