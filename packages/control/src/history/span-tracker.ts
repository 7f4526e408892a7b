// Tracks the events of this node for the history, as spans of time: its lifetime, outages, reloads and losses of data.

import type { ServiceTelemetry } from "../traffic/service-telemetry.ts";
import { hasOutage, type StoreHealth } from "../traffic/store-circuits.ts";
import type { Span } from "./step.ts";

const MAX_REASON_LENGTH = 200;

/** It updates spans in place, so that intervals which still wait to be written show their latest state. */
export class SpanTracker {
  readonly #node: string;
  readonly #nowMs: () => number;
  /** The spans that are still open, or have ended in the current interval. */
  #spans: Span[] = [];
  #lastLoss: ServiceTelemetry["loss"];

  constructor(node: string, nowMs: () => number) {
    this.#node = node;
    this.#nowMs = nowMs;
    this.#begin("node");
  }

  get isInOutage(): boolean {
    return this.#findOutage() !== undefined;
  }

  recordReload(): void {
    this.#begin("reload").isOver = true;
  }

  /** Records the node's latest loss of counts, unless it is recorded already. */
  recordLoss(loss: ServiceTelemetry["loss"]): void {
    if (loss === this.#lastLoss) return;
    this.#lastLoss = loss;
    this.#begin("loss", loss?.reason).isOver = true;
  }

  /** Begins, extends or ends an outage. */
  recordHealth(health: StoreHealth): void {
    const isDown = hasOutage(health);
    const outage = this.#findOutage();
    if (outage !== undefined) {
      outage.seenMs = this.#nowMs();
      outage.isOver = !isDown;
    } else if (isDown) {
      this.#begin("outage", health.reason?.slice(0, MAX_REASON_LENGTH));
    }
  }

  /** Extends the open spans to the present, and returns all spans of the current interval. */
  extendToNow(): Span[] {
    for (const span of this.#openSpans()) span.seenMs = this.#nowMs();
    return [...this.#spans];
  }

  /** Starts the next interval. */
  dropEnded(): void {
    this.#spans = this.#openSpans();
  }

  endAll(): void {
    for (const span of this.#openSpans()) {
      span.seenMs = this.#nowMs();
      span.isOver = true;
    }
  }

  #openSpans(): Span[] {
    return this.#spans.filter(({ isOver }) => !isOver);
  }

  #findOutage(): Span | undefined {
    return this.#openSpans().find(({ kind }) => kind === "outage");
  }

  #begin(kind: Span["kind"], reason?: string): Span {
    const atMs = this.#nowMs();
    const span = { kind, node: this.#node, atMs, reason, seenMs: atMs, isOver: false };
    this.#spans.push(span);
    return span;
  }
}
