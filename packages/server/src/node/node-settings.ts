import type { TelemetrySettings } from "../telemetry/telemetry-settings.ts";
import type { PeersSettings } from "./peers/peers-settings.ts";
import type { LimiterSettings } from "./policy-settings.ts";
import type { WebhookSettings } from "./webhook/webhook-settings.ts";

/** The settings that a node uses. */
export type NodeSettings = LimiterSettings & PeersSettings & TelemetrySettings & WebhookSettings;
