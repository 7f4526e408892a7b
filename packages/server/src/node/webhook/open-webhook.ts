// Connects the thresholds of a node to its queue of webhooks, and saves that queue in the node's database, so that a
// restart loses none.

import { messageOf } from "tidegate/internal/platform";
import type { ServiceTelemetry } from "tidegate-control";
import { within, withoutOverlap } from "tidegate-control/base";
import { by, type Metric } from "../../telemetry/exposition.ts";
import type { Infrastructure } from "../../telemetry/infrastructure.ts";
import type { Control } from "../changes/control.ts";
import { type Database, setMeta } from "../database/database.ts";
import { createMessage, type WebhookMessage } from "./webhook-message.ts";
import { WebhookQueue } from "./webhook-queue.ts";
import type { WebhookSettings } from "./webhook-settings.ts";

/** The row of the table `meta` with the waiting messages. Version 0.1 ignores it. */
const ROW = "webhooks";
/** A crash loses the messages of this span, unless they were delivered. */
const SAVE_EVERY_MS = 1_000;
const LAST_SAVE_TIMEOUT_MS = 1_000;

interface WebhookParts extends Pick<Infrastructure, "timers" | "logger" | "metrics"> {
  readonly configuration: WebhookSettings;
  readonly control: Control;
  readonly telemetry: ServiceTelemetry;
  readonly database: Database | undefined;
}

export interface Webhook {
  /** Call it after the limiter has closed, because that may still report thresholds. */
  close(): Promise<void>;
}

/** Returns undefined if no webhook is configured. */
export async function openWebhook(parts: WebhookParts): Promise<Webhook | undefined> {
  const { configuration, control, telemetry, database, timers, logger, metrics } = parts;
  const { url, secret: secrets } = configuration.webhook ?? {};
  if (url === undefined || secrets === undefined) return undefined;

  const saved = await database?.readMeta<WebhookMessage[]>(ROW).catch((error) => {
    logger.error({ reason: messageOf(error) }, "the saved webhooks cannot be read");
    return undefined;
  });

  const report = (problems: readonly string[]) => control.problems.set("webhook", problems);
  const queue = new WebhookQueue({ receiver: { url, secrets }, timers, logger, report });
  for (const message of saved ?? []) queue.add(message);
  telemetry.webhook = {
    send: (crossing) => queue.add(createMessage(crossing, timers.timestamp())),
  };
  metrics.add(() => webhookMetrics(queue));

  const saver = database && startSaving(queue, database, parts);
  return {
    async close() {
      await queue.close();
      const isSaved = await saver?.stop();
      if (isSaved || queue.size === 0) return;

      const reason = database ? "the database cannot be written" : "data.directory is not set";
      logger.error({ count: queue.size, reason }, "webhooks were lost at the stop");
    },
  };
}

/** `stop` saves once more, and resolves to whether the database then has the whole queue. */
function startSaving(queue: WebhookQueue, database: Database, { timers }: WebhookParts) {
  // The generation rises if the file was lost, and an empty one has taken its place.
  const currentState = () => `${queue.version} ${database.generation}`;
  let savedState = currentState();

  const save = withoutOverlap(async () => {
    const state = currentState();
    if (state === savedState) return;
    try {
      await database.write(setMeta(ROW, queue.listWaiting()));
      savedState = state;
    } catch {
      // The next round tries again. The writers of counts and changes report a failing disk.
    }
  });
  const stopTimer = timers.every(SAVE_EVERY_MS, save);

  return {
    async stop(): Promise<boolean> {
      stopTimer();
      // The first call may only join a write in flight.
      await within(LAST_SAVE_TIMEOUT_MS, timers, save().then(save));
      return savedState === currentState();
    },
  };
}

function* webhookMetrics({ counts, size }: WebhookQueue): Generator<Metric> {
  yield {
    name: "rate_limiter_webhooks_total",
    help: "Webhooks that were delivered or dropped, and attempts that failed.",
    samples: by("outcome", counts),
  };
  yield {
    name: "rate_limiter_webhooks_waiting",
    help: "Webhooks that are not delivered yet.",
    samples: size,
  };
}
