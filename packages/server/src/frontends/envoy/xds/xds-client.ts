// Follows the limits of a control plane, such as Envoy Gateway, by the discovery protocol xDS. Each response has all
// limits, and the client acknowledges or rejects it. The limits stay in force while the client reconnects.

import { addAbortListener } from "node:events";
import { show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { within } from "tidegate-control/base";
import type { FrontendContext } from "../../frontend.ts";
import { AppliedResponse, type ApplyLimits } from "./applied-response.ts";
import type { DiscoveryResponse } from "./xds-messages.ts";
import type { XdsSettings } from "./xds-settings.ts";
import { openXdsStream, type XdsStream } from "./xds-stream.ts";

const FIRST_RETRY_MS = 250;
const MAX_RETRY_MS = 5_000;
/** The timeout of a connection, and the time after which a silent server is reported. */
const SILENCE_MS = 5_000;
/** go-control-plane resends a rejected configuration at once, so an immediate rejection would cause a busy loop. */
const REJECTION_DELAY_MS = 2_000;

export interface XdsContext extends Pick<FrontendContext, "logger" | "node" | "timers"> {
  /** Whether rules keep their settings for metrics and metadata, which only `tidegate ratelimit` uses. */
  readonly keepsExtras: boolean;
  /** Whether any limits from xDS are in force, possibly from an earlier server. */
  hasLimits(): boolean;
  /** Lets the node become ready. Called after each attempt, successful or not. */
  releaseReadiness(): void;
}

type Verdict =
  { readonly isAccepted: true } | { readonly isAccepted: false; readonly reason: string };

interface StreamOutcome {
  readonly hasAcceptedLimits: boolean;
  readonly endReason: string;
}

export class XdsClient {
  readonly #context: XdsContext;
  readonly #xds: XdsSettings;
  readonly #signal: AbortSignal;
  readonly #applied: AppliedResponse;

  constructor(context: XdsContext, xds: XdsSettings, apply: ApplyLimits, signal: AbortSignal) {
    this.#context = context;
    this.#xds = xds;
    this.#applied = new AppliedResponse(context, apply);
    this.#signal = signal;
  }

  /** Opens one stream after another, with exponential backoff, until the signal aborts. */
  async run(): Promise<void> {
    const { logger } = this.#context;
    const { url, nodeId } = this.#xds;
    logger.info({ url, nodeId }, "waiting for limits over xDS");

    let retryMs = FIRST_RETRY_MS;
    while (!this.#signal.aborted) {
      const { hasAcceptedLimits, endReason } = await this.#followStream();
      if (this.#signal.aborted) return;

      if (hasAcceptedLimits) {
        logger.info({ reason: endReason }, "the xDS stream has ended; keeping the current limits");
        retryMs = FIRST_RETRY_MS;
      } else {
        this.#reportFailure(`cannot get limits from ${url} (${endReason.trim()})`);
      }

      await this.#wait(retryMs);
      retryMs = Math.min(2 * retryMs, MAX_RETRY_MS);
    }
  }

  /** Opens a stream, and acknowledges or rejects each response until the stream ends. */
  async #followStream(): Promise<StreamOutcome> {
    const { timers } = this.#context;
    let stream: XdsStream;
    try {
      stream = openXdsStream(this.#xds, timers, this.#signal);
    } catch (error) {
      return { hasAcceptedLimits: false, endReason: describeError(error) };
    }

    const cancelSilenceTimer = timers.after(SILENCE_MS, () => this.#handleSilence(stream));
    // A server counts its versions anew after each start, so a new stream names none.
    let acceptedVersion: string | undefined;
    let endReason = "";
    try {
      // The first request subscribes.
      stream.send({});
      for await (const response of stream.responses) {
        cancelSilenceTimer();
        const verdict = await this.#judge(response);
        if (verdict.isAccepted) acceptedVersion = response.version;

        const error = verdict.isAccepted ? undefined : verdict.reason;
        stream.send({ version: acceptedVersion, nonce: response.nonce, error });
      }
    } catch (error) {
      endReason = describeError(error);
    }

    cancelSilenceTimer();
    stream.close();
    return { hasAcceptedLimits: acceptedVersion !== undefined, endReason };
  }

  #handleSilence(stream: XdsStream): void {
    if (!stream.isConnected) {
      stream.close(`no connection within ${SILENCE_MS} ms`);
      return;
    }

    const { url, nodeId } = this.#xds;
    const causes = "it has none yet, or the node id is wrong";
    this.#reportFailure(`${url} has sent no limits for the node id ${show(nodeId)}: ${causes}`);
  }

  /** Puts a response in force or rejects it, and reports the outcome as the status of the node. */
  async #judge(response: DiscoveryResponse): Promise<Verdict> {
    try {
      await this.#applied.update(response);
      this.#reportProblems(this.#applied.warnings);
      return { isAccepted: true };
    } catch (error) {
      const reason = messageOf(error);
      this.#reportFailure(
        `version ${show(response.version)} of the limits is rejected (${reason})`,
      );
      await this.#wait(REJECTION_DELAY_MS);
      return { isAccepted: false, reason };
    }
  }

  #reportFailure(failure: string): void {
    const effect = this.#context.hasLimits()
      ? "The last limits from xDS still apply, and may be stale"
      : "No xDS limits are enforced";
    this.#reportProblems([`${effect}: ${failure}`, ...this.#applied.warnings]);
  }

  /** Replaces the node's problems with xDS. An attempt has now been made, so the node may become ready. */
  #reportProblems(problems: readonly string[]): void {
    if (this.#signal.aborted) return;
    this.#context.node.control.problems.set("xds", [...problems]);
    this.#context.releaseReadiness();
  }

  /** Resolves early if the signal aborts. */
  async #wait(ms: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const listener = addAbortListener(this.#signal, () => resolve());
    await within(ms, this.#context.timers, promise);
    listener[Symbol.dispose]();
  }
}

/** If all addresses of a host fail, Node's error has a code but no message. */
function describeError(error: unknown): string {
  return messageOf(error) || String((error as NodeJS.ErrnoException).code);
}
