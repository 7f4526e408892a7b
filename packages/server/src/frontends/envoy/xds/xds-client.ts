// Follows the limits of a control plane, by the state-of-the-world variant of xDS. Each response replaces all limits.
// The limits stay in force while the client reconnects.

import { hash } from "node:crypto";
import { addAbortListener } from "node:events";
import { show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { inSlices, within } from "tidegate-control/base";
import type { FrontendContext } from "../../frontend.ts";
import type { ImportedLimits } from "../ratelimit/ratelimit-import.ts";
import type { XdsSettings } from "../xds-settings.ts";
import { importResources } from "./xds-import.ts";
import type { DiscoveryResponse } from "./xds-messages.ts";
import { openXdsStream, type XdsStream } from "./xds-stream.ts";

const FIRST_RETRY_MS = 250;
const MAX_RETRY_MS = 5_000;
/** The timeout of a connection, and the time after which a silent server is reported. */
const SILENCE_MS = 5_000;
/** go-control-plane resends a rejected configuration at once, so an immediate rejection would cause a busy loop. */
const REJECTION_DELAY_MS = 2_000;
const MAX_WARNINGS = 20;

export interface XdsContext extends Pick<FrontendContext, "logger" | "node" | "timers"> {
  /** Whether rules keep their settings for metrics and metadata, which only `tidegate ratelimit` uses. */
  readonly keepsExtras: boolean;
  /** Whether any limits from xDS are in force, possibly from an earlier server. */
  hasLimits(): boolean;
  /** Lets the node become ready. Called after each attempt, successful or not. */
  releaseReadiness(): void;
}

/** Puts limits in force, and returns warnings about them. If it rejects, nothing has changed. */
type ApplyLimits = (limits: ImportedLimits) => Promise<readonly string[]>;

interface StreamOutcome {
  readonly hasAcceptedLimits: boolean;
  readonly endReason: string;
}

export class XdsClient {
  readonly #context: XdsContext;
  readonly #xds: XdsSettings;
  readonly #signal: AbortSignal;
  readonly #apply: ApplyLimits;
  /** The last response that this client has put in force. */
  #applied: { readonly digest: string; readonly warnings: readonly string[] } | undefined;

  constructor(context: XdsContext, xds: XdsSettings, apply: ApplyLimits, signal: AbortSignal) {
    this.#context = context;
    this.#xds = xds;
    this.#apply = apply;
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
        this.#reportStatus(`cannot get limits from ${url} (${endReason.trim()})`);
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
      stream.send({});
      for await (const response of stream.responses) {
        cancelSilenceTimer();
        const error = await this.#acceptOrReject(response);
        if (error === undefined) acceptedVersion = response.version;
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
    this.#reportStatus(`${url} has sent no limits for the node id ${show(nodeId)}: ${causes}`);
  }

  /** Returns the reason if the response is rejected. */
  async #acceptOrReject(response: DiscoveryResponse): Promise<string | undefined> {
    try {
      // Envoy Gateway sends all limits again whenever the endpoints of any backend change.
      const digest = digestOf(response);
      if (digest !== this.#applied?.digest) {
        this.#applied = { digest, warnings: await this.#putInForce(response) };
      }
      this.#reportStatus();
      return undefined;
    } catch (error) {
      const reason = messageOf(error);
      this.#reportStatus(`version ${show(response.version)} of the limits is rejected (${reason})`);
      await this.#wait(REJECTION_DELAY_MS);
      return reason;
    }
  }

  /** Returns the warnings about the new limits. */
  async #putInForce(response: DiscoveryResponse): Promise<string[]> {
    const { keepsExtras, logger, timers } = this.#context;
    const limits = await inSlices(importResources(response, keepsExtras), timers);
    const warnings = [...limits.warnings, ...(await this.#apply(limits))];

    const sizes = { domains: limits.domains.size, policies: limits.policies.size };
    logger.info({ version: response.version, ...sizes }, "received limits over xDS");

    if (warnings.length <= MAX_WARNINGS) return warnings;
    return [
      ...warnings.slice(0, MAX_WARNINGS),
      `${warnings.length - MAX_WARNINGS} more rules have problems`,
    ];
  }

  /**
   * Replaces the node's problems with xDS: the failure, if there is one, and the warnings about the limits in force.
   */
  #reportStatus(failure?: string): void {
    if (this.#signal.aborted) return;

    const problems = [...(this.#applied?.warnings ?? [])];
    if (failure !== undefined) {
      const effect = this.#context.hasLimits()
        ? "The last limits from xDS still apply, and may be stale"
        : "No xDS limits are enforced";
      problems.unshift(`${effect}: ${failure}`);
    }
    this.#context.node.control.problems.set("xds", problems);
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

/** Identifies the content of a response. It is sorted, because go-control-plane sends the resources in any order. */
function digestOf({ resources }: DiscoveryResponse): string {
  const digests = resources.map(
    ({ type, value }) => `${type} ${hash("sha256", Buffer.from(value))}`,
  );
  return hash("sha256", digests.sort().join());
}
