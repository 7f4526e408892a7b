// A saver keeps a copy of a node's waiting webhooks outside the process, so that a restart loses none.

import type { Logger, Timers } from "tidegate-control/base";
import type { WebhookQueue } from "./webhook-queue.ts";

/** Unless Redis has them, a crash loses the messages of this span, unless they were delivered. */
export const SAVE_EVERY_MS = 1_000;
export const LAST_SAVE_TIMEOUT_MS = 1_000;

export interface SaverParts {
  readonly queue: WebhookQueue;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly report: (problems: readonly string[]) => void;
}

export interface Saver {
  /** Saves a new message without waiting for the next round. */
  saveSoon?(): void;
  /** Saves once more. Resolves to the number of messages that are not saved, and the reason. */
  stop(): Promise<{ count: number; reason: string }>;
}
