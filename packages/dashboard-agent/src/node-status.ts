// What an application tells the dashboard about itself: its traffic, and whether it reaches Redis.

import {
  type ControlState,
  MINUTE_MS,
  ServiceTelemetry,
  type StoreHealth,
  writeReport,
} from "tidegate-control";
import { systemTimers as timers } from "tidegate-control/base";
import type { WatchedRedis } from "./watched-redis.ts";

export class NodeStatus {
  /** Receives the events of all limiters of the node. */
  readonly telemetry = new ServiceTelemetry({}, { overload: { shed: () => this.#recordShed() } });
  readonly #redis: WatchedRedis;
  /** When a limiter last denied a request because of overload. */
  #shedAtMs = Number.NEGATIVE_INFINITY;

  constructor(redis: WatchedRedis) {
    this.#redis = redis;
  }

  /** Returns the report for the dashboard, as JSON. */
  async report(identity: object, control: ControlState): Promise<string> {
    const status = { ...identity, readiness: { ...this.health(), ready: true, draining: false } };
    const isOverloaded = timers.now() - this.#shedAtMs < MINUTE_MS;
    const node = { control, telemetry: this.telemetry, timers };
    return JSON.stringify(await writeReport(node, status, isOverloaded));
  }

  health(): StoreHealth {
    const { circuits } = this.telemetry;
    const { failure } = this.#redis;
    const isDown = failure !== undefined || circuits.stateOf("") !== "closed";
    return {
      store: isDown ? "unavailable" : "reachable",
      reason: circuits.reason ?? failure,
      circuits: circuits.list(),
    };
  }

  #recordShed(): void {
    this.#shedAtMs = timers.now();
  }
}
