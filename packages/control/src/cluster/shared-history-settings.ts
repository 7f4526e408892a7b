// The settings of the history that the dashboard stores in Redis, and that applications follow.

import { createHmac } from "node:crypto";

/** The dashboard's settings of the history, without the secret. */
export interface SharedHistorySettings {
  readonly enabled: boolean;
  /** How long the history is kept, in milliseconds. */
  readonly keep: number;
  /** How the keys of requests are recorded. */
  readonly keys: "plain" | "hashed" | "off";
  /** See fingerprintOf(). */
  readonly fingerprint?: string | undefined;
}

export const HISTORY_DEFAULTS: SharedHistorySettings = {
  enabled: true,
  keep: 7 * 86_400_000,
  keys: "plain",
};

/** Tells two secrets of the history apart. It reveals no more than a hashed key does. */
export function fingerprintOf(secret: string | undefined): string | undefined {
  if (!secret) return secret;
  return createHmac("sha256", secret).update("").digest("hex").slice(0, 8);
}
